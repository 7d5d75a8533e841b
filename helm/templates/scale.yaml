{{/*
Helm 4 refuses to change a number of pods that `kubectl scale` has set, after it has applied other objects. So if such a value has changed,
a job scales the workload first, and Helm finds the number that it applies.
*/}}
{{- $name := include "vedette.name" (list . "scale") }}
{{- $labels := include "vedette.labels" (list . "scale") }}
{{- $hook := dict "helm.sh/hook" "pre-upgrade" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
{{- $workloads := list }}
{{- range $role, $scalable := include "vedette.scalable" . | fromJson }}
{{- $question := list $ (first $scalable) $role (last $scalable) }}
{{- $live := include "vedette.live" $question | fromJson }}
{{- $wanted := include "vedette.replicas" $question | int }}
{{- if and $live.isScaled (semverCompare ">=4.0.0-0" $.Capabilities.HelmVersion.Version) (ne (int $live.replicas) $wanted) }}
{{- $workload := include "vedette.name" (list $ $role) }}
{{- $workloads = append $workloads $workload }}
{{- /* Pods are removed first, because new pods may take the room that the next job needs. */}}
{{- $weight := ternary "2" "3" (lt $wanted (int $live.replicas)) }}
---
apiVersion: batch/v1
kind: Job
metadata: {name: {{ $name }}-{{ $role }}, labels: {{ $labels }}, annotations: {{ merge (dict "helm.sh/hook-weight" $weight) $hook | toJson }}}
spec:
  backoffLimit: 3
  activeDeadlineSeconds: 120
  template:
    {{- include "vedette.job" (dict "root" $ "role" "scale" "serviceAccount" $name
      "image" (($.Values.jobs | default dict).kubectlImage | default "registry.k8s.io/kubectl:v1.34.3")
      "args" (list "scale" (first $scalable | lower) $workload (printf "--replicas=%d" $wanted))) | nindent 4 }}
{{- end }}
{{- end }}
{{- if $workloads }}
{{- $metadata := dict "name" $name "labels" (fromJson $labels) "annotations" (merge (dict "helm.sh/hook-weight" "1") $hook) | toJson }}
---
apiVersion: v1
kind: ServiceAccount
metadata: {{ $metadata }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{ $metadata }}
rules:
  - {apiGroups: [apps], resources: [statefulsets, deployments], resourceNames: {{ toJson $workloads }}, verbs: [get]}
  - {apiGroups: [apps], resources: [statefulsets/scale, deployments/scale], resourceNames: {{ toJson $workloads }}, verbs: [patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{ $metadata }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects: [{kind: ServiceAccount, name: {{ $name }}, namespace: {{ .Release.Namespace }}}]
{{- end }}
