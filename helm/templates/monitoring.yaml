{{- /* A drill must raise no alerts. */}}
{{- if not .Values.backup.drill }}
{{- $own := .Values.monitoring }}
{{- $name := include "vedette.name" (list . "monitoring") }}
{{- $labels := merge (deepCopy $own.labels) (include "vedette.labels" (list . "monitoring") | fromJson) | toJson }}
{{- if $own.podMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {name: {{ $name }}, labels: {{ $labels }}}
spec:
  selector: {matchLabels: {app.kubernetes.io/name: vedette, app.kubernetes.io/instance: {{ .Release.Name }}}}
  podTargetLabels: [app.kubernetes.io/component]
  podMetricsEndpoints:
    - port: http
      path: /metrics
      interval: 15s
      {{- /* Pods that need no token ignore it. */}}
      {{- if or (include "vedette.guardsMetrics" (list . "api")) (include "vedette.guardsMetrics" (list . "dispatcher")) }}
      authorization: {credentials: {name: {{ include "vedette.secretName" . }}, key: metrics}}
      {{- end }}
{{- end }}
{{- if $own.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {name: {{ $name }}, labels: {{ $labels }}}
spec:
  {{- $hours := toString ($own.backupHours | default "auto") }}
  {{- if eq $hours "auto" }}
  {{- $isDaily := regexMatch `^@(hourly|daily|midnight)$|( +[*?]){3} *$` .Values.backup.schedule }}
  {{- $hours = ternary "26" "never" (and .Values.backup.enabled $isDaily) }}
  {{- end }}
  {{- $rules := .Files.Get "files/alerts.yaml" | replace "docs/monitoring.md" $own.runbookBaseUrl }}
  {{- $rules = replace `"vedette-backup"` (include "vedette.name" (list . "backup") | quote) $rules }}
  {{- $groups := regexSplit "  # Remove this group.*\n" $rules 2 }}
  {{- first $groups | trim | nindent 2 }}
  {{- if ne $hours "never" }}
  {{- last $groups | replace "93600" (mul (atoi $hours) 3600 | toString) | trimSuffix "\n" | nindent 2 }}
  {{- end }}
{{- end }}
{{- if $own.dashboard }}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: {{ $name }}-dashboard, labels: {{ merge (dict "grafana_dashboard" "1") (fromJson $labels) | toJson }}}
data:
  vedette.json: {{ .Files.Get "files/dashboard.json" | fromJson | toJson | quote }}
{{- end }}
{{- end }}
