{{/*
YAML of what the jobs of backup and restore share: `mounts`, `volumes`, and with S3 the `remote` folder in the notation of rclone.
With S3 the folder /backup lasts only as long as the pod.
*/}}
{{- define "vedette.backupStorage" -}}
{{- $own := .Values.backup }}
{{- $s3 := $own.s3 | default dict }}
{{- with $s3.bucket }}
remote: {{ printf ":s3:%s" (trimSuffix "/" .) | quote }}
{{- end }}
mounts: [{name: backup, mountPath: /backup}]
volumes:
  {{- if $s3.bucket }}
  - {name: backup, emptyDir: {sizeLimit: {{ quote $own.size }}}}
  {{- with $s3.ca }}
  - {name: s3-ca, secret: {secretName: {{ quote . }}, items: [{key: ca.crt, path: ca.crt}]}}
  {{- end }}
  {{- else }}
  - {name: backup, persistentVolumeClaim: {claimName: {{ $own.existingClaim | default (include "vedette.name" (list . "backup")) | quote }}}}
  {{- end }}
{{- end }}

{{/* YAML of a step that runs rclone, and fails unless it copies a file: (list $ "upload" $args). */}}
{{- define "vedette.s3Step" -}}
{{- $s3 := (index . 0).Values.backup.s3 }}
{{- $options := dict "provider" (ternary "AWS" "Other" (empty $s3.endpoint)) "endpoint" $s3.endpoint "region" $s3.region "no_check_bucket" "true" }}
{{- range $name, $value := $s3.options }}{{ $_ := set $options $name (toString $value) }}{{ end }}
{{- if not (or $s3.secret (eq (toString $options.env_auth) "true")) }}
{{- fail "backup.s3.secret is empty, so the job has no credentials: name a Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY" }}
{{- end }}
name: {{ index . 1 }}
image: {{ $s3.image | default "docker.io/rclone/rclone:1.73.3" | quote }}
args: {{ concat (index . 2) (list "--error-on-no-transfer" "--config=/dev/null" "--verbose" "--stats=0") | toJson }}
env:
  {{- range $name, $value := $options }}
  {{- if $value }}
  - {name: RCLONE_S3_{{ upper $name }}, value: {{ quote $value }}}
  {{- end }}
  {{- end }}
  {{- with $s3.secret }}
  - {name: RCLONE_S3_ACCESS_KEY_ID, valueFrom: {secretKeyRef: {name: {{ quote . }}, key: AWS_ACCESS_KEY_ID}}}
  - {name: RCLONE_S3_SECRET_ACCESS_KEY, valueFrom: {secretKeyRef: {name: {{ quote . }}, key: AWS_SECRET_ACCESS_KEY}}}
  {{- end }}
  {{- if $s3.ca }}
  - {name: RCLONE_CA_CERT, value: /etc/s3/ca.crt}
  {{- end }}
mounts:
  - {name: backup, mountPath: /backup}
  {{- if $s3.ca }}
  - {name: s3-ca, mountPath: /etc/s3, readOnly: true}
  {{- end }}
{{- end }}

{{/* Refuses the values with which a drill would take the phones, the clients or a disk of production. */}}
{{- define "vedette.checkDrill" -}}
{{- $dispatchers := .Values.dispatchers }}
{{- $changes := list }}
{{- if eq $dispatchers.mode "host" }}{{ $changes = append $changes "dispatchers.mode=service" }}{{ end }}
{{- if ne $dispatchers.service.type "ClusterIP" }}{{ $changes = append $changes "dispatchers.service.type=ClusterIP" }}{{ end }}
{{- if $dispatchers.service.address }}{{ $changes = append $changes "dispatchers.service.address=" }}{{ end }}
{{- if $dispatchers.service.spec }}{{ $changes = append $changes "dispatchers.service.spec=null" }}{{ end }}
{{- if (.Values.ingress).enabled }}{{ $changes = append $changes "ingress.enabled=false" }}{{ end }}
{{- if .Values.backup.survivor }}{{ $changes = append $changes "backup.survivor=" }}{{ end }}
{{- with $changes }}
{{- fail (printf "backup.drill is set, but the release could take addresses or disks of production: add --set %s" (join "," .)) }}
{{- end }}
{{- if and .Release.IsInstall (not .Values.backup.restore) }}
{{- fail "backup.drill is set without backup.restore, so the release would be a real cluster: name the backup, and set managers.replicas=0" }}
{{- end }}
{{- end }}
