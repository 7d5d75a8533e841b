{{- $at := include "vedette.beforePort" (include "vedette.phones" . | default (include "vedette.host" (list . "dispatcher-nodes"))) }}
{{- $port := (include "vedette.phonePorts" . | fromJson).sip | int }}
{{- if ne $port 5060 }}{{ $at = printf "%s:%d" $at $port }}{{ end }}
{{- $domain := first .Values.domains }}
{{- $as := list }}
{{- if not (or (include "vedette.hasAccounts" .) (.Values.config.manager | default dict).pbxs) }}{{ $as = list "--as" (printf "alice@%s" $domain) "--password" "alicepw" }}{{ end }}
{{- /* A subscription fails the probe if its Contact is not the dialled address, which is right for dispatchers on nodes behind NAT. */}}
{{- $dispatcher := .Values.config.dispatcher | default dict }}
{{- if and (eq .Values.dispatchers.mode "host") (or $dispatcher.advertise $dispatcher.public_name) }}{{ $as = list }}{{ end }}
{{- $tests := dict "api" (list "status") }}
{{- $_ := set $tests "udp" (concat (list "probe" (printf "sip:%s" $at)) $as) }}
{{- $_ := set $tests "tcp" (concat (list "probe" (printf "sip:%s;transport=tcp" $at)) $as) }}
{{- range $name, $args := $tests }}
{{- $pod := include "vedette.job" (dict "root" $ "role" "test" "api" true "args" (prepend $args "ctl")) | fromYaml }}
{{- $hook := dict "helm.sh/hook" "test" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
---
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "vedette.name" (list $ (printf "test-%s" $name)) }}
  labels: {{ merge (include "vedette.labels" (list $ "test") | fromJson) $pod.metadata.labels | toJson }}
  annotations: {{ merge $hook ($pod.metadata.annotations | default dict) | toJson }}
spec:
  {{- toYaml $pod.spec | nindent 2 }}
{{- end }}
