{{- /*
Runs `vedette check` on the new settings before any pod changes. Each role has a container with the variables and files of its workload.
The hook runs before Helm applies the objects of the chart, so a Secret of the hook replaces them: it has the new settings, and substitutes
for the secret, the token and the certificate that the chart would create. The check must not prevent stopping the managers for a recovery.
*/}}
{{- if and (ne (toString .Values.settingsCheck) "false") (include "vedette.managers" . | int) }}
{{- $name := include "vedette.name" (list . "settings-check") }}
{{- $labels := include "vedette.labels" (list . "settings-check") }}
{{- $hook := dict "helm.sh/hook" "pre-install,pre-upgrade" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}

{{- $config := include (print .Template.BasePath "/config.yaml") . | fromYaml }}
{{- $files := pick $config.data "vedette.yaml" }}
{{- /* For each replaced Secret, the files that a pod gets if it mounts the whole Secret. */}}
{{- $replaced := dict }}
{{- if not .Values.secret.existing }}
{{- $files = merge $files (dict "secret" "a-secret-only-for-checking-the-settings" "token" "a-token-only-for-checking-the-settings" "metrics" "a-token-only-for-checking-the-metrics") }}
{{- $_ := set $replaced (include "vedette.secretName" .) (list "secret" "token") }}
{{- end }}
{{- if has .Values.tls.source (list "generated" "cert-manager") }}
{{- $ca := genCA $name 3650 }}
{{- $cert := genSignedCert .Values.tls.name nil (list .Values.tls.name) 3650 $ca }}
{{- $files = merge $files (dict "tls.crt" $cert.Cert "tls.key" $cert.Key "ca.crt" $ca.Cert) }}
{{- $_ := set $replaced (include "vedette.name" (list . "tls")) (list "tls.crt" "tls.key" "ca.crt") }}
{{- end }}

{{- $pods := list }}
{{- range $template := list "managers" "dispatchers" "auth" "api" }}
{{- range regexSplit "(?m)^---$" (include (printf "%s/%s.yaml" $.Template.BasePath $template) $) -1 }}
{{- $object := fromYaml . }}
{{- if has $object.kind (list "StatefulSet" "Deployment" "DaemonSet") }}
{{- $pods = append $pods $object.spec.template.spec }}
{{- else if $object.stringData }}
{{- $files = merge $files $object.stringData }}
{{- $_ := set $replaced $object.metadata.name (keys $object.stringData | sortAlpha) }}
{{- end }}
{{- end }}
{{- end }}

{{- $job := include "vedette.job" (dict "root" . "role" "settings-check" "args" list) | fromYaml }}
{{- $containers := list }}
{{- $volumes := list }}
{{- range $pod := $pods }}
{{- $container := first $pod.containers }}
{{- range $variable := $container.env }}
{{- $reference := dig "valueFrom" "configMapKeyRef" dict $variable }}
{{- if eq (toString $reference.name) $config.metadata.name }}
{{- $_ := set (unset $variable "valueFrom") "value" (get $config.data $reference.key) }}
{{- end }}
{{- if eq $variable.name "VEDETTE_MANAGER__NAME" }}
{{- $_ := set (unset $variable "valueFrom") "value" (include "vedette.name" (list $ "manager-0")) }}
{{- end }}
{{- end }}

{{- range $source := dig "projected" "sources" list (first $pod.volumes) }}
{{- $original := $source.configMap | default $source.secret }}
{{- if or $source.configMap (hasKey $replaced $original.name) }}
{{- $items := list }}
{{- range get $replaced $original.name | default list }}{{ $items = append $items (dict "key" . "path" .) }}{{ end }}
{{- $_ := set (unset $source "configMap") "secret" (dict "name" $name "items" ($original.items | default $items)) }}
{{- end }}
{{- end }}

{{- /* The check does not need a manager's disk. Roles may use the same name for different volumes, so the volumes are renamed. */}}
{{- $mounts := list }}
{{- $volumeNames := dict }}
{{- range $volume := $pod.volumes }}
{{- if not (and (eq $container.name "manager") (eq $volume.name "data")) }}
{{- $_ := set $volumeNames $volume.name (printf "%s-%d" $container.name (len $volumeNames)) }}
{{- $volumes = append $volumes (set $volume "name" (get $volumeNames $volume.name)) }}
{{- end }}
{{- end }}
{{- range $mount := $container.volumeMounts }}
{{- with get $volumeNames $mount.name }}{{ $mounts = append $mounts (set $mount "name" .) }}{{ end }}
{{- end }}

{{- $check := merge (pick $container "name" "env" "envFrom") (dict "args" (concat (list "check" "--role") $container.args) "volumeMounts" $mounts) }}
{{- $containers = append $containers (merge $check (first $job.spec.containers)) }}
{{- end }}
apiVersion: v1
kind: Secret
metadata: {name: {{ $name }}, labels: {{ $labels }}, annotations: {{ merge (dict "helm.sh/hook-weight" "-2") $hook | toJson }}}
data:
  {{- range $file, $content := $files }}
  {{ $file }}: {{ b64enc $content }}
  {{- end }}
---
# Stops an installation or upgrade if a role would refuse the new settings. settingsCheck=false skips this check.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}
  labels: {{ $labels }}
  annotations: {{ merge (dict "helm.sh/hook-weight" "-1" "helm.sh/hook-output-log-policy" "hook-failed") $hook | toJson }}
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 240
  template:
    {{- $_ := set (set $job.spec "containers" $containers) "volumes" $volumes }}
    {{- toYaml $job | nindent 4 }}
{{- end }}
