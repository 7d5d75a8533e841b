#!/bin/sh
list=/etc/kamailio/dispatcher.list
slices="kubectl -n sip get endpointslices -l kubernetes.io/service-name=vedette-dispatcher"
ready='{range .items[*].endpoints[?(@.conditions.ready==true)]}1 sip:{.addresses[0]}:5060;transport=tcp{"\n"}{end}'
while true; do
  $slices --watch -o name | while read -r _; do
    $slices -o jsonpath="$ready" | sort -u >$list.new
    # Without an answer of Kubernetes, Kamailio keeps its list.
    [ -s $list.new ] && mv $list.new $list && kamcmd -s /run/kamailio/ctl dispatcher.reload
  done
  sleep 1
done
