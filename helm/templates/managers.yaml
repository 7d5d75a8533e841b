{{/* The pod template of the managers. */}}
{{- define "vedette.managerPod" -}}
{{- $config := include "vedette.name" (list . "config") }}
{{- $pod := dict "root" . "role" "manager" "command" "manager" "own" .Values.managers "ownFiles" "pbx"
  "serviceAccount" (include "vedette.name" (list . "manager")) "graceSeconds" 900
  "env" (dict
    "VEDETTE_MANAGER__NAME" (dict "fieldRef" (dict "fieldPath" "metadata.name"))
    "VEDETTE_MANAGER__INITIAL_COPIES" "3"
    "VEDETTE_MANAGER__ZONE" (dict "fieldRef" (dict "fieldPath" "metadata.labels['topology.kubernetes.io/zone']"))
    "VEDETTE_MANAGER__MEMBERS" (dict "configMapKeyRef" (dict "name" $config "key" "members")))
  "ports" (list (dict "name" "grpc" "containerPort" 7201 "protocol" "TCP") (dict "name" "sip" "containerPort" 7101 "protocol" "TCP") (dict "name" "http" "containerPort" 8080 "protocol" "TCP"))
  "mounts" (list (dict "name" "data" "mountPath" "/var/lib/vedette")) }}
{{- with .Values.managers.copies }}{{ $_ := set $pod.env "VEDETTE_MANAGER__COPIES" (toString .) }}{{ end }}
{{- if not (or (include "vedette.hasAccounts" .) (.Values.config.manager | default dict).auth) }}{{ $_ := set $pod.env "VEDETTE_MANAGER__DEMO_ACCOUNTS" "true" }}{{ end }}
{{- if not .Values.managers.persistence.enabled }}{{ $_ := set $pod "volumes" (list (dict "name" "data" "emptyDir" dict)) }}{{ end }}
{{- include "vedette.pod" $pod }}
{{- end }}

{{- $name := include "vedette.name" (list . "manager") }}
{{- $labels := include "vedette.labels" (list . "manager") }}
{{- $selector := include "vedette.selector" (list . "manager") }}
{{- $persistence := .Values.managers.persistence }}
{{- $pod := include "vedette.managerPod" . }}
{{- /* Kubernetes refuses a change of volumeClaimTemplates, but only after Helm has applied the other objects. */}}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- range dig "spec" "volumeClaimTemplates" list $live }}
{{- $size := toString .spec.resources.requests.storage }}
{{- if and $persistence.enabled (ne (include "vedette.bytes" $size) (include "vedette.bytes" $persistence.size)) }}
{{- $kubectl := printf "kubectl -n %s" $.Release.Namespace }}
{{- $steps := list
  (printf "managers.persistence.size is %s, but Kubernetes cannot change the %s in the StatefulSet %s. Keep %s, or enlarge the disks; the pods go on running:" $persistence.size $size $name $size)
  (printf `%s get pvc -l app.kubernetes.io/instance=%s,app.kubernetes.io/component=manager -o name | xargs %s patch -p '{"spec":{"resources":{"requests":{"storage":"%s"}}}}'` $kubectl $.Release.Name $kubectl $persistence.size)
  (printf "%s delete statefulset %s --cascade=orphan" $kubectl $name)
  (printf "helm -n %s upgrade %s CHART --reuse-values --set managers.persistence.size=%s,managers.replicas=%v" $.Release.Namespace $.Release.Name $persistence.size $live.spec.replicas) }}
{{- fail (join "\n  " $steps) }}
{{- end }}
{{- end }}
{{- if and .Release.IsUpgrade (not $live) }}
{{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items }}
{{- if eq (toJson .spec.selector.matchLabels) $selector }}
{{- fail (printf "fullnameOverride renames %s to %s, whose managers would start with empty disks: set it to %s" .metadata.name $name (trimSuffix "-manager" .metadata.name)) }}
{{- end }}
{{- end }}
{{- end }}
apiVersion: v1
kind: Service
metadata: {name: {{ $name }}, labels: {{ $labels }}}
spec:
  clusterIP: None
  publishNotReadyAddresses: true        # managers must find each other before they are ready
  selector: {{ $selector }}
  ports: [{name: grpc, port: 7201, protocol: TCP}, {name: sip, port: 7101, protocol: TCP}]
{{- range $i := until (include "vedette.founders" . | int) }}
---
# An address that exists before its pod does: a name server may cache for 30 s that a name has no address yet.
apiVersion: v1
kind: Service
metadata: {name: {{ $name }}-{{ $i }}, labels: {{ $labels }}}
spec:
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: {{ $name }}-{{ $i }}}
  ports: [{name: grpc, port: 7201, protocol: TCP}]
{{- end }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: {{ $name }}, labels: {{ $labels }}, annotations: {vedette/replicas: {{ quote .Values.managers.replicas }}, vedette/pods: {{ sha256sum $pod | quote }}}}
spec:
  serviceName: {{ $name }}
  replicas: {{ include "vedette.managers" . }}
  podManagementPolicy: Parallel         # a new cluster starts only when all managers run
  selector: {matchLabels: {{ $selector }}}
  template:
    {{- $pod | nindent 4 }}
  {{- if $persistence.enabled }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {{ include "vedette.claim" $persistence }}
  {{- end }}
---
# A manager that shuts down reads the replica count of the StatefulSet. If its pod is being removed, it leaves the cluster.
apiVersion: v1
kind: ServiceAccount
metadata: {name: {{ $name }}, labels: {{ $labels }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: {{ $name }}, labels: {{ $labels }}}
rules: [{apiGroups: [apps], resources: [statefulsets], resourceNames: [{{ $name }}], verbs: [get]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: {{ $name }}, labels: {{ $labels }}}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects: [{kind: ServiceAccount, name: {{ $name }}, namespace: {{ .Release.Namespace }}}]
