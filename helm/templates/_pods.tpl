{{/*
The pod template of a workload. Takes a dict: root, role, command, own (the values of the role), and what only some roles need:
env, graceSeconds, ports, files (sources of /etc/vedette), ownFiles (the name under which the Secret `files` of the role is mounted), volumes and mounts.
*/}}
{{- define "vedette.pod" -}}
{{- /* The checksum omits the settings that the pods reload, and those that only other roles use. With http.managers each role serves the API. */}}
{{- $ignored := .root.Files.Lines "files/reloadable.txt" }}
{{- $servesApi := (.root.Values.config.http | default dict).managers }}
{{- range $key, $roles := .root.Files.Get "files/roles.yaml" | fromYaml }}
{{- if not (or (has $.command $roles) (and $servesApi (has "http" $roles))) }}{{ $ignored = append $ignored $key }}{{ end }}
{{- end }}
{{- $fixed := include "vedette.fixedSettings" (list (include "vedette.settings" .root | fromYaml) "" $ignored) }}
{{- $annotations := dict "checksum/config" (sha256sum $fixed) }}
{{- include "vedette.template" (dict "root" .root "role" .role "own" .own "annotations" $annotations "spec" (include "vedette.podSpec" .)) }}
{{- end }}

{{- define "vedette.podSpec" -}}
{{- $values := .root.Values }}
{{- $files := list (dict "configMap" (dict "name" (include "vedette.name" (list .root "config")) "items" (list (dict "key" "vedette.yaml" "path" "vedette.yaml")))) }}
{{- if has .role (list "manager" "dispatcher") }}
{{- $files = append $files (dict "secret" (dict "name" (include "vedette.secretName" .root) "items" (list (dict "key" "secret" "path" "secret")))) }}
{{- end }}
{{- if ne $values.tls.source "none" }}
{{- $files = append $files (dict "secret" (dict "name" (include "vedette.tlsName" .root))) }}
{{- end }}
{{- $env := deepCopy (.env | default dict) }}
{{- if include "vedette.guardsMetrics" (list .root .role) }}
{{- $files = append $files (dict "secret" (dict "name" (include "vedette.secretName" .root) "items" (list (dict "key" "metrics" "path" "metrics-token")))) }}
{{- $_ := set $env "VEDETTE_HTTP__METRICS_TOKEN_FILE" "/etc/vedette/metrics-token" }}
{{- end }}
{{- range list $values .own }}
{{- range $name, $value := .env }}
{{- if not (kindIs "invalid" $value) }}{{ $_ := set $env $name $value }}{{ end }}
{{- end }}
{{- end }}
{{- $volumes := concat (.volumes | default list) (.own.volumes | default list) }}
{{- $mounts := concat (.mounts | default list) (.own.volumeMounts | default list) }}
{{- if .own.files }}
{{- $volumes = append $volumes (dict "name" .ownFiles "secret" (dict "secretName" .own.files "defaultMode" 0440)) }}
{{- $mounts = append $mounts (dict "name" .ownFiles "mountPath" (printf "/etc/vedette-%s" .ownFiles) "readOnly" true) }}
{{- end }}
{{ include "vedette.everyPod" . }}
{{- if .hostNetwork }}
hostNetwork: true
dnsPolicy: ClusterFirstWithHostNet
{{- else }}
topologySpreadConstraints:
  {{- /* A cordoned or full node counts as a node without managers, so with DoNotSchedule a manager waits for it. In a cluster of one node, all managers run there. */}}
  {{- $nodes := ternary "DoNotSchedule" "ScheduleAnyway" (and (eq .role "manager") (eq (include "vedette.spread" .root) "true")) }}
  {{- $selector := include "vedette.selector" (list .root .role) }}
  - {maxSkew: 1, topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: ScheduleAnyway, labelSelector: {matchLabels: {{ $selector }}}}
  - {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: {{ $nodes }}, labelSelector: {matchLabels: {{ $selector }}}}
{{- end }}
terminationGracePeriodSeconds: {{ .graceSeconds | default 90 }}
containers:
  - name: {{ .role }}
    {{- include "vedette.container" . | nindent 4 }}
    args: [{{ .command }}{{ if and (eq .command "manager") .root.Values.pbx }}, --pbx, {{ quote .root.Values.pbx }}{{ end }}]
    env:
      - {name: VEDETTE_CONFIG, value: /etc/vedette/vedette.yaml}
      - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
      - {name: VEDETTE_ADVERTISE, value: $(POD_IP)}
      {{- range $name, $value := $env }}
      - {name: {{ quote $name }}, {{ if kindIs "map" $value }}valueFrom: {{ toJson $value }}{{ else }}value: {{ ternary $value (toJson $value) (kindIs "string" $value) | quote }}{{ end }}}
      {{- end }}
    {{- with $values.envFromSecrets }}
    envFrom:
      {{- range . }}
      - secretRef: {name: {{ . }}}
      {{- end }}
    {{- end }}
    ports:
      {{- range .ports }}
      - {{ toJson . }}
      {{- end }}
    readinessProbe: {httpGet: {path: /readyz, port: http}, periodSeconds: 2, timeoutSeconds: 2}
    livenessProbe: {httpGet: {path: /healthz, port: http}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
    resources: {{ toJson .own.resources }}
    volumeMounts:
      - {name: settings, mountPath: /etc/vedette, readOnly: true}
      {{- range $mounts }}
      - {{ toJson . }}
      {{- end }}
volumes:
  - name: settings
    projected:
      defaultMode: 0440
      sources:
        {{- range concat $files (.files | default list) }}
        - {{ toJson . }}
        {{- end }}
  {{- range $volumes }}
  - {{ toJson . }}
  {{- end }}
{{- end }}

{{/*
The pod template of a job. Takes a dict: root, role, args, and what only some jobs need: api (true for the address and the token of the
API), image, serviceAccount, volumes, mounts and near (the name of a pod whose node and zone the job prefers). A job with several commands has
`steps` in place of args, api, image and mounts. Each step is a dict for "vedette.step", and runs only if the steps before it have succeeded.
*/}}
{{- define "vedette.job" -}}
{{- include "vedette.template" (dict "root" .root "role" .role "own" (.root.Values.jobs | default dict) "spec" (include "vedette.jobSpec" .)) }}
{{- end }}

{{- define "vedette.jobSpec" -}}
{{- $only := dict "name" (ternary "ctl" .role (not (empty .api))) "args" .args "image" .image "mounts" .mounts }}
{{- if .api }}{{ $_ := set $only "env" (include "vedette.apiVariables" (list .root "api") | fromYamlArray) }}{{ end }}
{{- $containers := list }}
{{- range .steps | default (list $only) }}
{{- $containers = append $containers (include "vedette.step" (set . "root" $.root) | fromYaml) }}
{{- end -}}
restartPolicy: Never
{{ include "vedette.everyPod" . }}
{{- with .near }}
{{- $pod := dict "matchLabels" (dict "statefulset.kubernetes.io/pod-name" .) | toJson }}
affinity:
  podAffinity:
    preferredDuringSchedulingIgnoredDuringExecution:
      {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
      - {weight: 100, podAffinityTerm: {topologyKey: {{ . }}, labelSelector: {{ $pod }}}}
      {{- end }}
{{- end }}
{{- with initial $containers }}
initContainers: {{ toJson . }}
{{- end }}
containers: [{{ last $containers | toJson }}]
{{- with .volumes }}
volumes: {{ toJson . }}
{{- end }}
{{- end }}

{{/* A container of a job. Takes a dict: root, name, args, and perhaps image, env and mounts. */}}
{{- define "vedette.step" -}}
{{- $values := .root.Values }}
{{- $resources := dict "requests" (dict "cpu" "10m" "memory" "32Mi") "limits" ($values.managers.resources.limits | default dict) -}}
name: {{ .name }}
{{ include "vedette.container" . }}
args: {{ toJson .args }}
resources: {{ ($values.jobs | default dict).resources | default $resources | toJson }}
{{- with .env }}
env: {{ toJson . }}
{{- end }}
{{- with .mounts }}
volumeMounts: {{ toJson . }}
{{- end }}
{{- end }}

{{/* The variables with which `vedette ctl` uses a Service of the API: (list $ "api"). */}}
{{- define "vedette.apiVariables" -}}
- {name: VEDETTE_API, value: "http://{{ include "vedette.host" . }}"}
- {name: VEDETTE_TOKEN, valueFrom: {secretKeyRef: {name: {{ include "vedette.secretName" (first .) }}, key: token}}}
{{- end }}

{{/* Adds the values for all pods, then those of the role, to a pod: a dict with root, role, own, spec and perhaps annotations. */}}
{{- define "vedette.template" -}}
{{- $labels := include "vedette.commonLabels" .root | fromJson }}
{{- $annotations := include "vedette.mesh" . | fromYaml }}
{{- $spec := fromYaml .spec }}
{{- range list .root.Values .own }}
{{- range $key, $value := .podLabels }}{{ $_ := set $labels $key (toString $value) }}{{ end }}
{{- range $key, $value := .podAnnotations }}{{ $_ := set $annotations $key (toString $value) }}{{ end }}
{{- $spec = mergeOverwrite $spec (deepCopy (.pod | default dict)) }}
{{- end -}}
metadata:
  labels: {{ merge (include "vedette.selector" (list .root .role) | fromJson) $labels | toJson }}
  {{- with merge (.annotations | default dict) $annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- toYaml $spec | nindent 2 }}
{{- end }}

{{/*
The annotations for a service mesh. The inner ports have their own mutual TLS and are reached at the addresses of pods, and the ports for
phones need the phone's address, so both bypass the proxy. A native sidecar starts before the container, and ends with that of a job.
*/}}
{{- define "vedette.mesh" -}}
{{- $inner := printf "%v,7101,7201,7300" (ternary .root.Values.dispatchers.hostPorts.inner 7000 (eq .root.Values.dispatchers.mode "host")) }}
{{- $mesh := toString .root.Values.mesh }}
{{- $ports := include "vedette.phonePorts" .root | fromJson }}
{{- $dialled := list "5060" "5061" (toString $ports.sip) (toString $ports.tls) | uniq | join "," }}
{{- if eq $mesh "istio" }}
sidecar.istio.io/nativeSidecar: "true"
traffic.sidecar.istio.io/excludeInboundPorts: "5060,5061,8443,{{ $inner }}"
traffic.sidecar.istio.io/excludeOutboundPorts: "{{ $dialled }},{{ $inner }}"
{{- else if eq $mesh "linkerd" }}
config.alpha.linkerd.io/proxy-enable-native-sidecar: "true"
config.linkerd.io/skip-inbound-ports: "5060,5061,8443,{{ $inner }}"
config.linkerd.io/skip-outbound-ports: "{{ $dialled }},{{ $inner }}"
{{- end }}
{{- end }}

{{/* The fields of the spec that workloads and jobs share. OpenShift refuses ids that are not of the namespace, and sets them itself. */}}
{{- define "vedette.everyPod" -}}
{{- $fixed := toString .root.Values.fixedUser }}
{{- $isFixed := or (eq $fixed "true") (and (ne $fixed "false") (not (.root.Capabilities.APIVersions.Has "security.openshift.io/v1"))) -}}
enableServiceLinks: false
{{- with .serviceAccount }}
serviceAccountName: {{ . }}
{{- else }}
automountServiceAccountToken: false
{{- end }}
securityContext: {runAsNonRoot: true, {{ if $isFixed }}runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532, {{ end }}fsGroupChangePolicy: OnRootMismatch, seccompProfile: {type: RuntimeDefault}}
{{- with .root.Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ . }}
  {{- end }}
{{- end }}
{{- end }}

{{- define "vedette.container" -}}
image: {{ .image | default (include "vedette.image" .root) }}
imagePullPolicy: {{ .root.Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
{{- end }}
