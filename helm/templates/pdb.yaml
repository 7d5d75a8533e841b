{{- range $role, $own := dict "manager" .Values.managers "dispatcher" .Values.dispatchers "auth" .Values.auth "api" .Values.api }}
{{- $budget := ternary 1 $own.disruptionBudget (kindIs "invalid" $own.disruptionBudget) }}
{{- if not (or (eq (toString $budget) "none") (and (eq $role "dispatcher") (eq $.Values.dispatchers.mode "host")) (and (eq $role "auth") (include "vedette.accountsInDirectory" $))) }}
---
apiVersion: {{ include "vedette.api" (list $ "policy/v1" "policy/v1beta1") }}
kind: PodDisruptionBudget
metadata: {name: {{ include "vedette.name" (list $ $role) }}, labels: {{ include "vedette.labels" (list $ $role) }}}
spec:
  maxUnavailable: {{ toJson $budget }}
  {{- if semverCompare ">=1.27-0" $.Capabilities.KubeVersion.Version }}
  unhealthyPodEvictionPolicy: AlwaysAllow
  {{- end }}
  selector: {matchLabels: {{ include "vedette.selector" (list $ $role) }}}
{{- end }}
{{- end }}
