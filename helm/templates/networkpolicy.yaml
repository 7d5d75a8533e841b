{{- if .Values.networkPolicy.enabled }}
{{- $own := .Values.dispatchers }}
{{- $host := eq $own.mode "host" }}
{{- if and $host (not .Values.networkPolicy.nodes) }}
{{- fail "networkPolicy.nodes is empty: with dispatchers.mode=host, set it to the networks of the nodes, such as [10.0.0.0/16]" }}
{{- end }}
{{/* The roles that may connect to each port. A port without roles is open to all: phones, API clients, probes and Prometheus. */}}
{{- $rules := dict
  "manager" (list (dict "port" 7101 "roles" (list "dispatcher")) (dict "port" 7201 "roles" (list "manager" "dispatcher" "api")) (dict "port" 8080))
  "auth" (list (dict "port" 7300 "roles" (list "manager")) (dict "port" 8080))
  "api" (list (dict "port" 8080)) }}
{{- if not $host }}
{{- $phones := list (dict "port" 5060 "protocol" "UDP") (dict "port" 5060) }}
{{- if $own.phoneTls }}{{ $phones = concat $phones (list (dict "port" 5061) (dict "port" 8443)) }}{{ end }}
{{- $_ := set $rules "dispatcher" (concat $phones (list (dict "port" 7000 "roles" (list "manager" "dispatcher")) (dict "port" 8080))) }}
{{- end }}
{{- range $role, $ports := $rules }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: {{ include "vedette.name" (list $ $role) }}, labels: {{ include "vedette.labels" (list $ $role) }}}
spec:
  podSelector: {matchLabels: {{ include "vedette.selector" (list $ $role) }}}
  {{- /* Dispatchers send to phones and PBXs at any address, so their egress is not limited. */}}
  {{- if and $.Values.networkPolicy.egress (ne $role "dispatcher") }}
  policyTypes: [Ingress, Egress]
  egress:
    - ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}]
    - to:
        - podSelector: {matchLabels: {{ omit (include "vedette.selector" (list $ $role) | fromJson) "app.kubernetes.io/component" | toJson }}}
        {{- range concat (ternary $.Values.networkPolicy.nodes list $host) ((($.Values.site).other).networks | default list) }}
        - ipBlock: {cidr: {{ . }}}
        {{- end }}
    {{- range $.Values.networkPolicy.egress }}
    - {{ toJson . }}
    {{- end }}
  {{- else }}
  policyTypes: [Ingress]
  {{- end }}
  ingress:
    {{- range $rule := $ports }}
    - ports: [{port: {{ $rule.port }}, protocol: {{ $rule.protocol | default "TCP" }}}]
      {{- with $rule.roles }}
      from:
        {{- range $peer := . }}
        {{- if and $host (eq $peer "dispatcher") }}
        {{- range $.Values.networkPolicy.nodes }}
        - ipBlock: {cidr: {{ . }}}
        {{- end }}
        {{- else }}
        - podSelector: {matchLabels: {{ include "vedette.selector" (list $ $peer) }}}
        {{- end }}
        {{- end }}
        {{- if ne $role "auth" }}
        {{- range (($.Values.site).other).networks }}
        - ipBlock: {cidr: {{ . }}}
        {{- end }}
        {{- end }}
      {{- end }}
    {{- end }}
{{- end }}
{{- end }}
