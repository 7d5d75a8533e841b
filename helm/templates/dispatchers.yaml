{{- $own := .Values.dispatchers }}
{{- $host := eq $own.mode "host" }}
{{- $name := include "vedette.name" (list . "dispatcher") }}
{{- $labels := include "vedette.labels" (list . "dispatcher") }}
{{- $selector := include "vedette.selector" (list . "dispatcher") }}
{{- $inner := ternary $own.hostPorts.inner 7000 $host }}
{{- $http := ternary $own.hostPorts.http 8080 $host }}
{{- $tcp := list (dict "name" "sip" "port" 5060 "targetPort" "sip" "protocol" "TCP") }}
{{- if $own.phoneTls }}{{ $tcp = concat $tcp (list (dict "name" "sips" "port" 5061 "targetPort" "sips" "protocol" "TCP") (dict "name" "wss" "port" 443 "targetPort" "wss" "protocol" "TCP")) }}{{ end }}
{{- $udp := list (dict "name" "sip-udp" "port" 5060 "targetPort" "sip-udp" "protocol" "UDP") }}
{{- if $host }}
{{- else if eq $own.service.type "ClusterIP" }}
apiVersion: v1
kind: Service
metadata: {name: {{ $name }}, labels: {{ $labels }}, annotations: {{ toJson $own.service.annotations }}}
spec:
  selector: {{ $selector }}
  ports: {{ concat $udp $tcp | toJson }}
---
{{- else }}
{{- range $protocol, $ports := dict "udp" $udp "tcp" $tcp }}
apiVersion: v1
kind: Service
metadata: {name: {{ $name }}-{{ $protocol }}, labels: {{ $labels }}, annotations: {{ toJson $own.service.annotations }}}
spec:
  type: LoadBalancer
  externalTrafficPolicy: Local          # otherwise all phones would have the address of a node
  {{- if regexMatch "^[0-9.]+$|:" $own.service.address }}
  loadBalancerIP: {{ quote $own.service.address }}
  {{- end }}
  {{- with $own.service.sourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector: {{ $selector }}
  ports: {{ toJson $ports }}
---
{{- end }}
{{- end }}
apiVersion: apps/v1
kind: {{ ternary "DaemonSet" "Deployment" $host }}
metadata: {name: {{ $name }}, labels: {{ $labels }}, annotations: {vedette/replicas: {{ ternary "auto" $own.replicas $own.autoscaling.enabled | quote }}}}
spec:
  {{- if $host }}
  updateStrategy: {rollingUpdate: {maxUnavailable: 1}}
  {{- else }}
  {{- if not $own.autoscaling.enabled }}
  replicas: {{ include "vedette.replicas" (list . "Deployment" "dispatcher" $own.replicas) }}
  {{- end }}
  strategy: {rollingUpdate: {maxSurge: 1, maxUnavailable: 0}}
  {{- end }}
  selector: {matchLabels: {{ $selector }}}
  template:
    {{- $advertised := include "vedette.beforePort" (include "vedette.phones" .) }}
    {{- $any := include "vedette.anyAddress" . }}
    {{- $podAddress := ternary "[$(POD_IP)]" "$(POD_IP)" (eq $any "[::]") }}
    {{- $listeners := list }}{{ $ports := list (dict "name" "sip-udp" "containerPort" 5060 "protocol" "UDP") (dict "name" "sip" "containerPort" 5060 "protocol" "TCP") (dict "name" "inner" "containerPort" $inner "protocol" "TCP") (dict "name" "http" "containerPort" $http "protocol" "TCP") }}
    {{- if $own.phoneTls }}
    {{- range $transport, $at := dict "tls" (list 5061 5061) "wss" (list 8443 443) }}
    {{- $advertise := ternary "" (printf ",advertise=\"%s:%d\"" $advertised (index $at 1)) (empty $advertised) }}
    {{- $listeners = append $listeners (printf "{transport=%s,bind=\"%s:%d\"%s}" $transport $podAddress (index $at 0) $advertise) }}
    {{- end }}
    {{- $ports = concat $ports (list (dict "name" "sips" "containerPort" 5061 "protocol" "TCP") (dict "name" "wss" "containerPort" 8443 "protocol" "TCP")) }}
    {{- end }}
    {{- $env := dict
      "VEDETTE_DISPATCHER__LISTEN" (printf "%s:5060" $podAddress)
      "VEDETTE_DISPATCHER__INNER" (printf "%s:%v" $any $inner)
      "VEDETTE_DISPATCHER__DIRECTORY" (dict "configMapKeyRef" (dict "name" (include "vedette.name" (list . "config")) "key" "managers")) }}
    {{- if $host }}
    {{- $_ := set $env "VEDETTE_HTTP__LISTEN" (printf "%s:%v" $any $http) }}
    {{- $_ := set $env "VEDETTE_DISPATCHER__DRAIN_SECONDS" "0" }}
    {{- else }}
    {{- $_ := set $env "VEDETTE_DISPATCHER__ADVERTISE" (printf "%s:5060" $advertised) }}
    {{- end }}
    {{- with include "vedette.publicName" . }}{{ $_ := set $env "VEDETTE_DISPATCHER__PUBLIC_NAME" . }}{{ end }}
    {{- if $listeners }}{{ $_ := set $env "VEDETTE_DISPATCHER__LISTENERS" (printf "[%s]" (join "," $listeners)) }}{{ end }}
    {{- $pod := dict "root" . "role" "dispatcher" "command" "dispatcher" "own" $own "ownFiles" "upstream" "hostNetwork" $host "env" $env "ports" $ports }}
    {{- with $own.phoneTls }}
    {{- $_ := set $pod "files" (list (dict "secret" (dict "name" . "items" (list (dict "key" "tls.crt" "path" "phones/tls.crt") (dict "key" "tls.key" "path" "phones/tls.key"))))) }}
    {{- end }}
    {{- include "vedette.pod" $pod | nindent 4 }}
{{- if and $own.autoscaling.enabled (not $host) }}
---
apiVersion: {{ include "vedette.api" (list . "autoscaling/v2" "autoscaling/v2beta2") }}
kind: HorizontalPodAutoscaler
metadata: {name: {{ $name }}, labels: {{ $labels }}}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: {{ $name }}}
  minReplicas: {{ $own.autoscaling.min }}
  maxReplicas: {{ $own.autoscaling.max }}
  behavior:
    # All phones of a removed pod have to reconnect, so remove pods slowly.
    scaleDown: {stabilizationWindowSeconds: 1800, policies: [{type: Pods, value: 1, periodSeconds: 600}]}
  metrics:
    - {type: Resource, resource: {name: cpu, target: {type: Utilization, averageUtilization: {{ $own.autoscaling.cpu }}}}}
    {{- if $own.autoscaling.connections }}
    - {type: Pods, pods: {metric: {name: vedette_dispatcher_connections}, target: {type: AverageValue, averageValue: {{ $own.autoscaling.connections | int | quote }}}}}
    {{- end }}
{{- end }}
