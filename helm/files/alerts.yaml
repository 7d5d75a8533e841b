groups:
  - name: vedette
    rules:
      - record: namespace_kind:vedette_verdict_findings:min
        # The verdict of the cluster. A manager that is cut off reports an outage, so only the managers that see the most service count.
        expr: |
          min by (namespace, kind, severity) (
            vedette_verdict_findings
            and ignoring (kind, severity) (vedette_verdict_serving == on (namespace) group_left max by (namespace) (vedette_verdict_serving))
          )
      - alert: VedettePhonesNotServed
        # Here and below, a kind that is left out has an alert of its own.
        expr: max by (namespace) (vedette_verdict_serving) < 1 unless on (namespace) namespace_kind:vedette_verdict_findings:min{kind="no_dispatcher"} > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: Some or all phones in {{ $labels.namespace }} are not served; `vedette ctl status` has the remedy
          runbook_url: docs/monitoring.md#vedettephonesnotserved
      - alert: VedetteNotWell
        expr: |
          max by (namespace, kind) (
            namespace_kind:vedette_verdict_findings:min{severity="fault", kind!~"manager_down|standby_site_down|clock_wrong|billing_failing"}
          ) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A part of the service in {{ $labels.namespace }} has failed ({{ $labels.kind }}); `vedette ctl status` has the remedy
          runbook_url: docs/monitoring.md#vedettenotwell
      - alert: VedetteStandbySiteDown
        expr: max by (namespace) (namespace_kind:vedette_verdict_findings:min{kind="standby_site_down"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The serving site in {{ $labels.namespace }} has no standby site that could take over with current data
          runbook_url: docs/monitoring.md#vedettestandbysitedown
      - alert: VedetteCriticalZone
        expr: max by (namespace) (namespace_kind:vedette_verdict_findings:min{kind="critical_zone"}) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: The loss of one zone would stop the service in {{ $labels.namespace }}; `vedette ctl status` names the zone
          runbook_url: docs/monitoring.md#vedettecriticalzone
      - alert: VedetteNoLeader
        expr: |
          max by (namespace, group) (vedette_log_leader) == 0
          or max by (namespace, group) (vedette_manager_holder_reached) == 0
          or group by (namespace) (vedette_dispatcher_requests_in_flight) unless on (namespace) (vedette_log_leader or vedette_log_standby_lag_seconds)
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ with $labels.group }}Group {{ . }} has no leader{{ else }}No manager runs{{ end }} in {{ $labels.namespace }}; phones get 503"
          runbook_url: docs/monitoring.md#vedettenoleader
      - alert: VedetteNoMajority
        expr: 2 * count by (namespace, group) (vedette_log_leader unless vedette_log_voters == 0) <= max by (namespace, group) (vedette_log_voters)
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: Half or more of the managers of group {{ $labels.group }} are down in {{ $labels.namespace }}
          runbook_url: docs/monitoring.md#vedettenomajority
      - alert: VedetteManagerDown
        expr: |
          max by (namespace) (namespace_kind:vedette_verdict_findings:min{kind="manager_down"}) > 0
          or max by (namespace) (vedette_cluster_members)
          - on (namespace) max by (namespace) (count by (namespace, group) (vedette_log_leader or vedette_log_standby_lag_seconds)) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Managers down in {{ $labels.namespace }}: {{ $value }}; the cluster survives fewer failures"
          runbook_url: docs/monitoring.md#vedettemanagerdown
      - alert: VedetteStandbyBehind
        expr: max by (namespace) (min by (namespace, group) (vedette_log_standby_lag_seconds)) > 5
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The standbys in {{ $labels.namespace }} are {{ $value | humanizeDuration }} behind; the serving site or the way to it may be lost
          runbook_url: docs/monitoring.md#vedettestandbybehind
      - alert: VedetteNoDispatcher
        expr: |
          max by (namespace) (namespace_kind:vedette_verdict_findings:min{kind="no_dispatcher"}) > 0
          or group by (namespace) (vedette_log_leader) unless on (namespace) vedette_dispatcher_requests_in_flight
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No dispatcher runs in {{ $labels.namespace }}; phones get no answers
          runbook_url: docs/monitoring.md#vedettenodispatcher
      - alert: VedetteReplicasDiverged
        # A counter that appears with its first event has no increase. A failed scrape leaves a gap, so that the past needs a range.
        expr: |
          increase(vedette_manager_replicas_diverged_total[1h]) > 0
          or vedette_manager_replicas_diverged_total unless max_over_time(vedette_manager_replicas_diverged_total[1h] offset 1h)
        labels: {severity: critical}
        annotations:
          summary: Manager {{ $labels.pod }} reports that two managers have different states
          runbook_url: docs/monitoring.md#vedettereplicasdiverged
      - alert: VedetteStaleWatchers
        expr: sum by (namespace) (vedette_manager_subscriptions_dirty) > 10 + 0.05 * sum by (namespace) (vedette_manager_subscriptions_owned)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} watchers in {{ $labels.namespace }} have not accepted the latest state for 5 minutes"
          runbook_url: docs/monitoring.md#vedettestalewatchers
      - alert: VedetteDiskFull
        expr: vedette_manager_disk_free_bytes < 1.25 * vedette_manager_disk_needed_bytes
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.pod }} has little free disk; below limits.free_disk_percent it refuses new state"
          runbook_url: docs/monitoring.md#vedettediskfull
      - alert: VedetteMemoryFull
        expr: vedette_process_memory_bytes > 0.94 * vedette_manager_memory_usable_bytes
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.pod }} has little memory left; it refuses new state above limits.memory_percent, or with less than 96 MiB free"
          runbook_url: docs/monitoring.md#vedettememoryfull
      - alert: VedetteAddManagers
        expr: max by (namespace) (vedette_process_memory_bytes / vedette_manager_memory_usable_bytes) > 0.6
        for: 1h
        labels: {severity: info}
        annotations:
          summary: A manager in {{ $labels.namespace }} uses {{ $value | humanizePercentage }} of its memory; add managers before it must take the groups of another
          runbook_url: docs/monitoring.md#vedetteaddmanagers
      - alert: VedetteMoveStuck
        expr: |
          max by (namespace) (vedette_cluster_groups_moving) > 0
          unless max by (namespace) (changes(vedette_cluster_directory_version[15m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A group in {{ $labels.namespace }} has been moving between managers for 20 minutes
          runbook_url: docs/monitoring.md#vedettemovestuck
      - alert: VedetteCertificateExpires
        expr: vedette_tls_certificate_expires_seconds - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: The certificate ({{ $labels.for }}) of {{ $labels.pod }} expires in {{ $value | humanizeDuration }}
          runbook_url: docs/monitoring.md#vedettecertificateexpires
      - alert: VedetteBillingDown
        # An open breaker alone is no outage: it also pauses the calls to a billing system that is busy.
        expr: max by (namespace, pod) (vedette_auth_billing_down) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.pod }} gets no response from the billing system; unless another adapter does, phones without a cached authorisation are refused"
          runbook_url: docs/monitoring.md#vedettebillingdown
      - alert: VedetteBillingSlow
        # A power return at one customer ends sooner.
        expr: |
          sum by (namespace) (vedette_auth_calls_queued) and on (namespace) max by (namespace) (vedette_auth_billing_slow) == 1
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "The billing system in {{ $labels.namespace }} is slow, with {{ $value }} calls in the queue; `vedette ctl status` has its rate and latency"
          runbook_url: docs/monitoring.md#vedettebillingslow
      - alert: VedetteBillingFailing
        # VedetteBillingDown needs requests of phones that miss the cache.
        expr: |
          max by (namespace) (namespace_kind:vedette_verdict_findings:min{kind="billing_failing"} or vedette_work_failing{kind="billing"}) > 0
          unless on (namespace) (vedette_auth_billing_down == 1 or vedette_auth_billing_slow == 1)
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: The billing system or the accounts file in {{ $labels.namespace }} cannot be used; changes of accounts do not arrive
          runbook_url: docs/monitoring.md#vedettebillingfailing
      - alert: VedetteNoAuthAdapter
        expr: |
          increase(vedette_manager_questions_failed_total[2m]) > 0
          or vedette_manager_questions_failed_total unless max_over_time(vedette_manager_questions_failed_total[10m] offset 2m)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.pod }} gets no answers from the auth-adapters; phones without a cached authorisation are refused"
          runbook_url: docs/monitoring.md#vedettenoauthadapter
      - alert: VedetteLimitReached
        # A customer at its number of people is no fault.
        expr: |
          label_replace(
            increase(vedette_manager_full_total{bound!="people_of_tenant"}[5m]) > 0
              or vedette_manager_full_total{bound!="people_of_tenant"} unless max_over_time(vedette_manager_full_total[10m] offset 5m),
            "limit", "$1", "bound", "(.+)"
          )
          or label_replace(
            increase(vedette_dispatcher_queue_full_total[5m]) > 0
              or vedette_dispatcher_queue_full_total unless max_over_time(vedette_dispatcher_queue_full_total[10m] offset 5m),
            "limit", "$1", "queue", "(.+)"
          )
          or increase(vedette_manager_proposals_full_total[5m]) > 0
          or vedette_manager_proposals_full_total unless max_over_time(vedette_manager_proposals_full_total[10m] offset 5m)
          or increase(vedette_auth_calls_full_total[5m]) > 0
          or vedette_auth_calls_full_total unless max_over_time(vedette_auth_calls_full_total[10m] offset 5m)
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.pod }} has reached a limit ({{ $labels.limit }}) and refused requests"
          runbook_url: docs/monitoring.md#vedettelimitreached
      - record: vedette:pbxs_down:many
        # The PBXs that are down, if they are more than 20 and more than a tenth of all. They then have one alert in place of one each.
        expr: |
          max by (namespace) (sum by (namespace, pod, kind) (vedette_work_failing{kind="pbx"}) or vedette_dispatcher_pbxs_silent)
          > clamp_min(max by (namespace) (vedette_pbx_configured) / 10, 20)
      - alert: VedetteManyPbxsDown
        expr: vedette:pbxs_down:many
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "PBXs in {{ $labels.namespace }} that are not reached: at least {{ $value }}; look for a cause that they have in common"
          runbook_url: docs/monitoring.md#vedettemanypbxsdown
      - alert: VedettePbxDown
        # A PBX whose settings cannot be used has no links.
        expr: |
          (
            sum by (namespace, pbx, link) (vedette_pbx_down) > 0
            or on (namespace, pbx) sum by (namespace, pbx, link) (
              label_replace(label_replace(vedette_work_failing{kind="pbx"}, "pbx", "$1", "name", "(.+)"), "link", "settings", "", "")
            ) > 0
          ) unless on (namespace) vedette:pbxs_down:many
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The PBX of {{ $labels.pbx }} is not reached ({{ $labels.link }}); its lamps are dark
          runbook_url: docs/monitoring.md#vedettepbxdown
      - alert: VedetteUpstreamDown
        expr: count by (namespace, upstream) (vedette_dispatcher_upstreams_live{upstream=~"default|[0-9]+"} == 0)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Dispatchers in {{ $labels.namespace }} that get no answer from the upstream ({{ $labels.upstream }}): {{ $value }}; its calls get 504"
          runbook_url: docs/monitoring.md#vedetteupstreamdown
      - alert: VedetteUpstreamDown
        expr: |
          count by (namespace, upstream) (vedette_dispatcher_upstreams_live{upstream!~"default|[0-9]+"} == 0)
          unless on (namespace) vedette:pbxs_down:many
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Dispatchers in {{ $labels.namespace }} that get no answer from the upstream ({{ $labels.upstream }}): {{ $value }}; its calls get 504"
          runbook_url: docs/monitoring.md#vedetteupstreamdown
      - alert: VedettePeerDown
        expr: min by (namespace, peer) (vedette_manager_peer_up) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The presence service {{ $labels.peer }} does not answer; its users appear offline
          runbook_url: docs/monitoring.md#vedettepeerdown
      - alert: VedetteConnectorFailing
        expr: max by (namespace, name) (vedette_work_failing{kind="connector"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The connector {{ $labels.name }} in {{ $labels.namespace }} has delivered nothing for 10 minutes
          runbook_url: docs/monitoring.md#vedetteconnectorfailing
      - alert: VedetteCalendarsFailing
        # A calendar is read every 15 minutes, so that this is the third failure.
        expr: sum by (namespace) (vedette_work_failing{kind="calendars"}) > 0
        for: 40m
        labels: {severity: warning}
        annotations:
          summary: "Calendars in {{ $labels.namespace }} that cannot be read: {{ $value }}; new meetings set no status"
          runbook_url: docs/monitoring.md#vedettecalendarsfailing
      - alert: VedetteSingleSignOnFailing
        expr: max by (namespace) (vedette_work_failing{kind="issuer"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The OpenID provider of a tenant in {{ $labels.namespace }} fails; its people cannot log in"
          runbook_url: docs/monitoring.md#vedettesinglesignonfailing
      - alert: VedetteClockWrong
        # The managers cannot notice that all their clocks are wrong, so their time is also compared with that of Prometheus.
        expr: |
          max by (namespace) (namespace_kind:vedette_verdict_findings:min{kind="clock_wrong"} or vedette_work_failing{kind="clock"}) > 0
          or min by (namespace) (abs(time() - (vedette_work_last_success_timestamp_seconds{kind="clock"} > 0))) > 600
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: A clock of the cluster in {{ $labels.namespace }} is wrong; `vedette ctl clock` names it
          runbook_url: docs/monitoring.md#vedetteclockwrong
      - alert: VedettePeopleFailing
        expr: max by (namespace) (vedette_work_failing{kind="people"}) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: The directory in {{ $labels.namespace }} does not follow the accounts; new people have no names, and leavers stay visible
          runbook_url: docs/monitoring.md#vedettepeoplefailing
      - alert: VedetteTwoVersions
        expr: count by (namespace) (count by (namespace, version, commit) (vedette_build_info)) > 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: Pods of more than one version or commit have been running in {{ $labels.namespace }} for an hour; an upgrade is incomplete
          runbook_url: docs/monitoring.md#vedettetwoversions
      - alert: VedetteSettingsRefused
        expr: count by (namespace) (vedette_settings_refused > 0)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Processes in {{ $labels.namespace }} that refuse their changed settings file: {{ $value }}; their next start may fail"
          runbook_url: docs/monitoring.md#vedettesettingsrefused
      - alert: VedetteRestartNeeded
        expr: count by (namespace) (vedette_settings_awaiting_restart > 0)
        for: 1h
        labels: {severity: info}
        annotations:
          summary: "Processes in {{ $labels.namespace }} with changed settings that need a restart: {{ $value }}"
          runbook_url: docs/monitoring.md#vedetterestartneeded
      - alert: VedetteBackupJobFailing
        # The managers do not see a failed check or upload. These metrics are those of kube-state-metrics.
        expr: |
          max by (namespace) (kube_cronjob_status_last_schedule_time{cronjob="vedette-backup"})
          unless on (namespace) kube_cronjob_status_last_successful_time{cronjob="vedette-backup"} >= kube_cronjob_status_last_schedule_time
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: The last backup job in {{ $labels.namespace }} has not stored a checked backup
          runbook_url: docs/monitoring.md#vedettebackupjobfailing
  # Remove this group if you make no backups. 93600 s are 26 hours, for a backup each day.
  - name: vedette-backup
    rules:
      - alert: VedetteBackupOld
        # Also fires if no backup was ever made. The range remembers the backups of pods that were replaced.
        expr: |
          group by (namespace) (vedette_log_leader) and on (namespace) vedette_log_leader offset 93600s
          unless on (namespace) time() - max_over_time(vedette_work_last_success_timestamp_seconds{kind="backup"}[93600s]) < 93600
        labels: {severity: warning}
        annotations:
          summary: The cluster in {{ $labels.namespace }} has no backup of the last {{ "93600" | humanizeDuration }}
          runbook_url: docs/monitoring.md#vedettebackupold
