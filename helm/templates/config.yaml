{{/* The end of an entry of manager.members. */}}
{{- define "vedette.site" }}{{ with . }},site={{ . }}{{ end }}{{ end }}

{{/*
One line for each setting whose change needs a restart: (list $table $prefix $ignored). The pods have a checksum of these lines.
A table gives no line of its own, so the first ignored setting in a new table restarts nothing.
*/}}
{{- define "vedette.fixedSettings" -}}
{{- $prefix := index . 1 }}
{{- $ignored := index . 2 }}
{{- range $name, $value := index . 0 }}
{{- $key := print $prefix $name }}
{{- if has $key $ignored }}
{{- else if kindIs "map" $value }}{{ include "vedette.fixedSettings" (list $value (print $key ".") $ignored) }}
{{- else }}{{ printf "%s=%s\n" $key (toJson $value) }}
{{- end }}
{{- end }}
{{- end }}

{{/* The settings file. */}}
{{- define "vedette.settings" -}}
{{- $tls := .Values.tls }}
{{- $secure := and (ne $tls.source "none") (ne $tls.mode "plain") }}
{{- $any := include "vedette.anyAddress" . }}
{{- $settings := dict
  "domains" .Values.domains
  "secret_file" "/etc/vedette/secret"
  "manager" (dict
    "sip" (printf "%s:7101" $any)
    "grpc" (printf "%s:7201" $any)
    "data" "/var/lib/vedette"
    "auth" (printf "%s://%s:7300" (ternary "https" "http" $secure) (include "vedette.host" (list . "auth")))
    "kubernetes" (include "vedette.name" (list . "manager")))
  "auth" (dict "listen" (printf "%s:7300" $any))
  "http" (dict "listen" (printf "%s:8080" $any))
  "log" (dict "format" "json") }}
{{- if ne $tls.source "none" }}
{{- $_ := set $settings "tls" (dict "cert" "/etc/vedette/tls.crt" "key" "/etc/vedette/tls.key" "ca" "/etc/vedette/ca.crt" "name" $tls.name "mode" $tls.mode) }}
{{- end }}
{{- with (.Values.site).name }}{{ $_ := set $settings.manager "site" . }}{{ end }}
{{- $auth := .Values.config.auth | default dict }}
{{- if not (or $auth.billing $auth.http) }}{{ $_ := set $settings.auth "accounts" "/etc/vedette/accounts.toml" }}{{ end }}
{{- if include "vedette.onlyVouches" . }}{{ $_ := unset $settings.manager "auth" }}{{ $_ := unset $settings.auth "accounts" }}{{ end }}
{{- if .Values.dispatchers.phoneTls }}
{{- $_ := set $settings "dispatcher" (dict "cert" "/etc/vedette/phones/tls.crt" "key" "/etc/vedette/phones/tls.key") }}
{{- end }}
{{- $settings = mergeOverwrite $settings (deepCopy .Values.config) }}
{{- /* The dispatchers of a drill start before its managers, and would contact production's servers until a manager answers. */}}
{{- if and .Values.backup.drill $settings.dispatcher }}
{{- $_ := set $settings "dispatcher" (omit $settings.dispatcher "upstream" "upstreams" "hep") }}
{{- end }}
{{- toYaml $settings }}
{{- end }}

{{- if eq (int .Values.managers.replicas) 2 }}{{ fail "managers.replicas is 2, but two managers stop when either fails: use 1, or 3 and more" }}{{ end }}
{{- $manager := include "vedette.name" (list . "manager") }}
{{- $site := mergeOverwrite (dict "name" "" "second" false "other" (dict "name" "")) (deepCopy (.Values.site | default dict)) }}
{{- /* A drill must not get the addresses of production's other site. */}}
{{- if .Values.backup.drill }}{{ $site = dict "name" $site.name "second" false "other" (dict "name" "") }}{{ end }}
{{- $members := list }}
{{- $addresses := list }}
{{- range $i := until (include "vedette.founders" . | int) }}
{{- $address := include "vedette.manager" (list $ $i) }}
{{- $members = append $members (printf "{name=%s-%d,grpc=%s%s}" $manager $i $address (include "vedette.site" $site.name)) }}
{{- $addresses = append $addresses $address }}
{{- end }}
{{- $others := list }}
{{- range $site.other.managers }}
{{- if hasPrefix (printf "%s-" $manager) .name }}{{ fail (printf "site.other.managers has %s, a name of this release: give the releases of the two sites different names" .name) }}{{ end }}
{{- $others = append $others (printf "{name=%s,grpc=%s%s}" .name .grpc (include "vedette.site" $site.other.name)) }}
{{- end }}
{{- if and $others (eq $site.name $site.other.name) }}{{ fail "site.name and site.other.name are equal: give the sites different names" }}{{ end }}
{{- if and $site.second (not $others) }}{{ fail "site.other.managers is empty: with site.second, list the managers of the first site" }}{{ end }}
{{- if and $site.second (not .Values.secret.existing) }}{{ fail "secret.existing is empty, but with site.second the release needs the secret of the first site: copy that Secret, and name it there" }}{{ end }}
{{- if and $site.second (eq .Values.tls.source "generated") }}{{ fail "tls.source is generated, but with site.second the release needs the CA of the first site: set it to existing or cert-manager" }}{{ end }}
{{- $members = ternary (concat $others $members) (concat $members $others) $site.second }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "vedette.name" (list . "config") }}
  labels: {{ include "vedette.labels" (list . "config") }}
  annotations:
    vedette/spread: {{ include "vedette.spread" . | quote }}
    {{- if .Values.backup.drill }}
    vedette/drill: "true"
    {{- end }}
data:
  vedette.yaml: |
    {{- include "vedette.settings" . | nindent 4 }}
  # The members that create a new cluster. The list follows managers.replicas; changing it restarts no pods.
  members: {{ printf "[%s]" (join "," $members) | quote }}
  managers: {{ join "," $addresses | quote }}
