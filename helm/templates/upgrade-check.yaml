{{- /* A cluster that is stopped for a recovery, or started after it, has no majority to ask. */}}
{{- $live := include "vedette.live" (list . "StatefulSet" "manager") | fromJson }}
{{- if and .Values.upgradeCheck (include "vedette.managers" . | int) (or (not $live) $live.replicas) }}
# Stops an upgrade unless every manager votes. `helm upgrade --no-hooks` skips this check.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "vedette.name" (list . "upgrade-check") }}
  labels: {{ include "vedette.labels" (list . "upgrade-check") }}
  annotations: {helm.sh/hook: pre-upgrade, helm.sh/hook-delete-policy: "before-hook-creation,hook-succeeded"}
spec:
  backoffLimit: 3
  activeDeadlineSeconds: 120
  template:
    {{- include "vedette.job" (dict "root" . "role" "upgrade-check" "api" true "args" (list "ctl" "upgrade" "check")) | nindent 4 }}
{{- end }}
