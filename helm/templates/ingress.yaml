{{- with .Values.ingress }}
{{- if .enabled }}
{{- $name := include "vedette.name" (list $ "api") }}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: {{ $name }}, labels: {{ include "vedette.labels" (list $ "api") }}, annotations: {{ .annotations | default dict | toJson }}}
spec:
  {{- with .className }}
  ingressClassName: {{ . }}
  {{- end }}
  {{- if .tlsSecret }}
  tls: [{hosts: [{{ quote .host }}], secretName: {{ .tlsSecret }}}]
  {{- end }}
  rules:
    - host: {{ quote .host }}
      http:
        paths:
          {{- range .paths | default (list "/") }}
          - {path: {{ quote . }}, pathType: Prefix, backend: {service: {name: {{ $name }}, port: {name: http}}}}
          {{- end }}
{{- end }}
{{- end }}
