//! The metrics of a dispatcher. Counters are registered once, so that counting a message is one atomic addition.

use std::sync::atomic::{AtomicBool, Ordering};

use metrics::{Counter, Gauge, counter, gauge};
use proxy::oversize::OversizePolicy;
use proxy::throttle::Excess;
use proxy::{DropReason, Queue, Unsent};
use runtime::metric_list;
use sip::Transport;

metric_list! {
    counter RECEIVED = "vedette_dispatcher_messages_received_total"
        "SIP messages received, by `side`: phone or manager.";
    counter FORWARDED = "vedette_dispatcher_messages_forwarded_total"
        "SIP messages forwarded, by the `side` they went to: phone, manager, upstream or dispatcher.";
    counter DROPPED = "vedette_dispatcher_messages_dropped_total"
        "SIP messages that were not forwarded, by `reason`.";
    counter ANSWERED = "vedette_dispatcher_answers_total"
        "Requests that the dispatcher answered itself, by SIP `status`.";
    counter THROTTLED = "vedette_dispatcher_throttled_total"
        "Requests of sources that exceed a `bound` (refusals, requests or wrong_passwords), by what was `done`: refused or dropped.";
    counter RETRIED = "vedette_dispatcher_retries_total"
        "Requests sent again, to another manager or to another server of the upstream.";
    counter GAVE_UP = "vedette_dispatcher_requests_given_up_total"
        "Requests that neither managers nor the upstream answered in time.";
    gauge IN_FLIGHT = "vedette_dispatcher_requests_in_flight"
        "Requests that await the answer of a manager.";
    gauge QUEUED_SUBSCRIBES = "vedette_dispatcher_subscribes_queued"
        "New SUBSCRIBEs that wait for their turn at the managers, as after a power failure.";
    gauge QUEUED_REGISTERS = "vedette_dispatcher_registers_queued"
        "REGISTERs, and reports of those that a PBX has accepted, that wait for their turn at the managers.";
    counter OVERSIZE = "vedette_dispatcher_oversize_total"
        "Requests to UDP phones that exceed the size of a datagram, by what was `done`: datagram (sent all the same), tcp or refused.";
    gauge KEPT_FLOWS = "vedette_dispatcher_kept_flows"
        "Flows of UDP phones with a registration or subscriptions that are kept open.";
    counter KEEP_ALIVES = "vedette_dispatcher_keep_alives_total"
        "Empty datagrams sent to UDP phones so that NATs keep their flows open.";
    counter PROBES = "vedette_dispatcher_flow_probes_total"
        "OPTIONS sent to UDP phones whose NOTIFYs are unanswered, or whose subscriptions lead to another dispatcher.";
    counter FULL = "vedette_dispatcher_queue_full_total"
        "Times that a `queue` had no room.";
    gauge QUEUED = "vedette_dispatcher_connection_queue_bytes"
        "Bytes that wait to be written to connections of phones.";
    gauge CONNECTIONS = "vedette_dispatcher_connections"
        "Connections of phones open at present, by `transport`.";
    counter CLOSED = "vedette_dispatcher_connections_closed_total"
        "Connections of phones that the dispatcher closed, by `transport` and `reason`.";
    gauge TOPOLOGY_VERSION = "vedette_dispatcher_directory_version"
        "Version of the topology in use; 0 before the first one.";
    counter TOPOLOGY_LOST = "vedette_dispatcher_directory_lost_total"
        "Times that a manager did not send the topology, or that its stream broke.";
    counter LOOKUPS = "vedette_dispatcher_dns_lookups_total"
        "DNS queries, by `result`: found, nothing or failed.";
    gauge MANAGER_LIVE = "vedette_dispatcher_manager_live"
        "1 while a `manager` says that it serves, else 0.";
    counter HEP = "vedette_dispatcher_hep_copies_total"
        "Copies of SIP messages for the HEP collector, by `result`: sent, failed, or dropped because the queue was full.";
    gauge UPSTREAM_LIVE = "vedette_dispatcher_upstream_live"
        "1 while the upstream answers, 0 while it does not and its requests are answered with 504.";
    gauge UPSTREAMS_LIVE = "vedette_dispatcher_upstreams_live"
        "The same for each `upstream`: default, its number in dispatcher.upstreams from 1, or a domain of its PBX.";
    gauge SILENT_PBXS = "vedette_dispatcher_pbxs_silent"
        "PBXs with an entry that are upstreams and do not answer this dispatcher.";
    counter UPSTREAM_REQUESTS = "vedette_dispatcher_upstream_requests_total"
        "New requests of phones, by the `upstream` they went to.";
    counter BYPASSING = "vedette_dispatcher_registrations_bypassing_total"
        "Registrations at an `upstream` that has confirmed no Path and sent no request for a phone here, so that its calls seem to bypass the dispatchers.";
}

/// Why the dispatcher closed a phone's connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CloseReason {
    TooMany,
    /// The process has almost reached its limit of open files.
    NoDescriptor,
    SlowReader,
    Idle,
    NotSip,
    /// A WebSocket message above twice the limit.
    TooLarge,
    /// A message was not complete in time.
    SlowSender,
    /// The incomplete messages of all connections reached their limit.
    NoRoom,
    /// The handshake took too long.
    Stalled,
    /// The handshake failed, or requested another protocol.
    Handshake,
    /// The phone is back after an outage, and TCP would go on waiting with its retransmission.
    Retransmitting,
    /// The dispatcher is draining, or is cut off from the managers.
    Draining,
}

pub struct Metrics {
    pub from_phones: Counter,
    pub from_managers: Counter,
    pub to_phones: Counter,
    pub to_managers: Counter,
    pub to_upstream: Counter,
    pub to_dispatchers: Counter,
    pub retried: Counter,
    pub gave_up: Counter,
    pub in_flight: Gauge,
    pub queued_subscribes: Gauge,
    pub queued_registers: Gauge,
    pub queued: Gauge,
    pub kept_flows: Gauge,
    pub probes: Counter,
    pub keep_alives: Counter,
}

/// The metrics of one upstream. They name no host, because they need no log-in.
pub struct UpstreamMetrics {
    pub requests: Counter,
    pub bypassing: Counter,
    live: Vec<Gauge>,
    /// Only for the PBX of an entry: whether it counts in [`SILENT_PBXS`].
    is_silent_pbx: Option<AtomicBool>,
}

impl UpstreamMetrics {
    /// `name` is `None` for the default upstream.
    pub fn registered(name: Option<String>) -> UpstreamMetrics {
        let of_default = name.is_none().then(|| gauge!(UPSTREAM_LIVE));
        let label = [("upstream", name.unwrap_or_else(|| "default".to_owned()))];
        UpstreamMetrics {
            requests: counter!(UPSTREAM_REQUESTS, &label),
            bypassing: counter!(BYPASSING, &label),
            live: of_default.into_iter().chain([gauge!(UPSTREAMS_LIVE, &label)]).collect(),
            is_silent_pbx: None,
        }
    }

    pub fn of_pbx(domain: String) -> UpstreamMetrics {
        gauge!(SILENT_PBXS).increment(0.0);
        let metrics = UpstreamMetrics::registered(Some(domain));
        UpstreamMetrics { is_silent_pbx: Some(AtomicBool::new(false)), ..metrics }
    }

    pub fn set_live(&self, live: bool) {
        self.live.iter().for_each(|gauge| gauge.set(f64::from(u8::from(live))));
        if let Some(is_silent) = &self.is_silent_pbx {
            let was_silent = is_silent.swap(!live, Ordering::Relaxed);
            gauge!(SILENT_PBXS).increment(f64::from(!live) - f64::from(was_silent));
        }
    }
}

impl Metrics {
    pub fn registered() -> Metrics {
        Metrics {
            from_phones: counter!(RECEIVED, "side" => "phone"),
            from_managers: counter!(RECEIVED, "side" => "manager"),
            to_phones: counter!(FORWARDED, "side" => "phone"),
            to_managers: counter!(FORWARDED, "side" => "manager"),
            to_upstream: counter!(FORWARDED, "side" => "upstream"),
            to_dispatchers: counter!(FORWARDED, "side" => "dispatcher"),
            retried: counter!(RETRIED),
            gave_up: counter!(GAVE_UP),
            in_flight: gauge!(IN_FLIGHT),
            queued_subscribes: gauge!(QUEUED_SUBSCRIBES),
            queued_registers: gauge!(QUEUED_REGISTERS),
            queued: gauge!(QUEUED),
            kept_flows: gauge!(KEPT_FLOWS),
            probes: counter!(PROBES),
            keep_alives: counter!(KEEP_ALIVES),
        }
    }

    pub fn dropped(&self, reason: DropReason) {
        let reason = match reason {
            DropReason::NotSip => "not_sip",
            DropReason::Malformed => "malformed",
            DropReason::NotOurs => "not_ours",
            DropReason::UnknownManager => "unknown_manager",
            DropReason::FlowGone => "flow_gone",
            DropReason::QueueFull => "queue_full",
            DropReason::Unanswerable => "unanswerable",
            DropReason::Draining => "draining",
            DropReason::Late => "late",
            DropReason::NoUpstream => "no_upstream",
            DropReason::Overload => "overload",
        };
        counter!(DROPPED, "reason" => reason).increment(1);
    }

    pub fn full(&self, queue: Queue) {
        self.full_often(queue, 1);
    }

    pub fn full_often(&self, queue: Queue, times: u64) {
        let queue = match queue {
            Queue::PendingRequests => "window",
            Queue::Link => "link",
            Queue::Inner => "inner",
            Queue::Connection => "connection",
            Queue::Udp => "udp",
            Queue::Relayed => "relayed",
            Queue::RelayedOfSource => "relayed_of_source",
            Queue::InnerConnections => "inner_connections",
            Queue::Answered => "answered",
            Queue::RefusedSources => "refused_sources",
            Queue::KeptFlows => "kept_flows",
            Queue::FlowSigns => "flow_signs",
            Queue::Notifies => "notifies",
            Queue::Hop => "hop",
            Queue::Observed => "observed",
        };
        counter!(FULL, "queue" => queue).increment(times);
    }

    /// Counts a message that was not put into a queue.
    pub fn unsent(&self, unsent: Unsent, queue: Queue) {
        match unsent {
            Unsent::Gone => self.dropped(DropReason::FlowGone),
            Unsent::Full => {
                self.full(queue);
                self.dropped(DropReason::QueueFull);
            }
        }
    }

    pub fn throttled(&self, excess: Excess, is_answered: bool) {
        let done = if is_answered { "refused" } else { "dropped" };
        counter!(THROTTLED, "bound" => excess.as_str(), "done" => done).increment(1);
    }

    pub fn oversize(&self, policy: OversizePolicy) {
        let done = match policy {
            OversizePolicy::Send => "datagram",
            OversizePolicy::Tcp => "tcp",
            OversizePolicy::Refuse => "refused",
        };
        counter!(OVERSIZE, "done" => done).increment(1);
    }

    pub fn connections(&self, transport: Transport) -> Gauge {
        gauge!(CONNECTIONS, "transport" => transport.as_str())
    }

    pub fn closed(&self, transport: Transport, reason: CloseReason) {
        let reason = match reason {
            CloseReason::TooMany => "too_many",
            CloseReason::NoDescriptor => "no_descriptor",
            CloseReason::SlowReader => "slow_reader",
            CloseReason::Retransmitting => "retransmitting",
            CloseReason::Idle => "idle",
            CloseReason::NotSip => "not_sip",
            CloseReason::TooLarge => "too_large",
            CloseReason::SlowSender => "slow_sender",
            CloseReason::NoRoom => "no_room",
            CloseReason::Stalled => "stalled",
            CloseReason::Handshake => "handshake",
            CloseReason::Draining => "draining",
        };
        counter!(CLOSED, "transport" => transport.as_str(), "reason" => reason).increment(1);
    }

    pub fn answered(&self, status: u16) {
        counter!(ANSWERED, "status" => status.to_string()).increment(1);
    }

    pub fn manager_live(&self, manager: &str, live: bool) {
        gauge!(MANAGER_LIVE, "manager" => manager.to_owned()).set(f64::from(u8::from(live)));
    }
}

/// Counts how often a UDP port has forgotten phones for lack of room.
pub fn source_addresses_full(times: u64) {
    counter!(FULL, "queue" => "source_addresses").increment(times);
}
