{{- with .Values.backup }}
{{- if .enabled }}
{{- $name := include "vedette.name" (list $ "backup") }}
{{- $labels := include "vedette.labels" (list $ "backup") }}
{{- if not .existingClaim }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: {{ $name }}, labels: {{ $labels }}, annotations: {helm.sh/resource-policy: keep}}
spec: {{ include "vedette.claim" . }}
---
{{- end }}
apiVersion: {{ include "vedette.api" (list $ "batch/v1" "batch/v1beta1") }}
kind: CronJob
metadata: {name: {{ $name }}, labels: {{ $labels }}}
spec:
  schedule: {{ quote .schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      template:
        {{- include "vedette.job" (dict "root" $ "role" "backup" "api" true
          "args" (list "ctl" "backup" "/backup/" "--keep" (.keep | toString))
          "mounts" (list (dict "name" "backup" "mountPath" "/backup"))
          "volumes" (list (dict "name" "backup" "persistentVolumeClaim" (dict "claimName" (.existingClaim | default $name))))) | nindent 8 }}
{{- end }}
{{- end }}
