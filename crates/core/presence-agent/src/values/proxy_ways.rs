//! Chooses the dispatcher for a request to a phone behind a trusted proxy.
//!
//! The route of such a request names the dispatcher and the connection on which the phone's request came. The proxy does not need either,
//! so the request takes the first of these ways:
//!
//! 1. the recorded connection, until a report shows its end;
//! 2. another connection of that proxy, with the same source address and name, at any dispatcher;
//! 3. a dispatcher that trusts the proxy. It sends a datagram, or connects to the proxy's Record-Route.
//!
//! The choice is not stored, so it needs no level, and holds for the routes of every release.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use sip::control::{DispatcherWays, ProxyConnection};
use sip::{FlowToken, Instant, Uri};

use super::LinkId;
use super::next_hop::NextHop;
use crate::mutants::{Mutant, broken};
use crate::shard::{Dialog, route_flow, route_uri};

/// The reports in the last pings of the dispatchers. The shell of a manager records them, and passes a copy to each agent after a change.
#[derive(Clone, Debug, Default)]
pub struct ProxyWays {
    dispatchers: BTreeMap<SocketAddr, Report>,
}

#[derive(Clone, Debug)]
struct Report {
    link: LinkId,
    ways: Arc<DispatcherWays>,
    /// The low 32 bits of the numbers of the connections, which is all that an owner keeps in memory of a subscription's connection.
    short_numbers: Arc<BTreeSet<u32>>,
    is_leaving: bool,
    pinged_at: Instant,
}

/// The way that a request takes to a trusted proxy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ProxyWay {
    pub dispatcher: SocketAddr,
    link: LinkId,
    /// `None` for a datagram, and if the dispatcher has to connect.
    connection: Option<u64>,
}

/// The requests whose way may have changed.
#[derive(Debug, PartialEq)]
pub(crate) enum WayChange {
    /// A dispatcher has come, gone, announced its stop or changed its settings.
    All,
    /// Connections from these source addresses have opened or ended.
    Hosts(BTreeSet<IpAddr>),
}

/// A dispatcher without a ping for so long is passed over. It has missed four pings, and its link would be closed only seconds later.
const MAX_PING_PAUSE: Duration = Duration::from_secs(1);

impl ProxyWays {
    /// Records a ping. Returns whether a choice may differ.
    pub fn record_ping(
        &mut self,
        dispatcher: SocketAddr,
        link: LinkId,
        ways: DispatcherWays,
        is_leaving: bool,
        now: Instant,
    ) -> bool {
        let is_same =
            |known: &Report| known.link == link && known.is_leaving == is_leaving && *known.ways == ways;
        let is_new = !self.dispatchers.get(&dispatcher).is_some_and(is_same);
        let short_numbers = Arc::new(ways.connections.keys().map(|number| *number as u32).collect());
        let report = Report { link, ways: Arc::new(ways), short_numbers, is_leaving, pinged_at: now };
        self.dispatchers.insert(dispatcher, report);
        // This needs no timer: without the pings of another dispatcher there is no other way to choose.
        let has_lost_one = self.remove(|report| now - report.pinged_at > MAX_PING_PAUSE);
        is_new || has_lost_one
    }

    /// Records the end of a link. Returns whether a choice may differ.
    pub fn record_closed(&mut self, link: LinkId) -> bool {
        self.remove(|report| report.link == link)
    }

    /// Returns whether a dispatcher reports the connection with these low 32 bits as open. Its NOTIFYs then need not read their route.
    pub(crate) fn has_connection(&self, dispatcher: SocketAddr, short_number: u32) -> bool {
        self.dispatchers.get(&dispatcher).is_some_and(|report| report.short_numbers.contains(&short_number))
    }

    /// Returns the dispatcher that sends the NOTIFYs of a dialog.
    pub(crate) fn dispatcher_of(&self, hop: NextHop, dialog: &Dialog) -> SocketAddr {
        // Most NOTIFYs return here, without the cost of reading their route.
        if !hop.has_proxy || !hop.reliable && self.dispatchers.contains_key(&hop.address) {
            return hop.address;
        }
        let way = proxy_route(dialog).and_then(|(flow, route)| self.choose(hop.address, &flow, route));
        way.map_or(hop.address, |way| way.dispatcher)
    }

    /// Returns the way to the proxy with the Record-Route or Path `route`, whose request came over `flow` at the dispatcher `recorded`.
    /// `None` if that dispatcher is the only choice.
    pub(crate) fn choose(&self, recorded: SocketAddr, flow: &FlowToken, route: &str) -> Option<ProxyWay> {
        if broken(Mutant::ProxyTiedToDispatcher) {
            return None;
        }
        let own = self.dispatchers.get(&recorded);
        if !flow.transport.reliable() {
            return if own.is_some() { None } else { self.without_connection(recorded, flow) };
        }
        let of_same_proxy = || {
            let proxy = proxy_of(flow, route)?;
            self.best(recorded, flow, |report| report.ways.connection_of(&proxy).map(Some))
        };
        if let Some(own) = own {
            let way = ProxyWay { dispatcher: recorded, link: own.link, connection: Some(flow.connection) };
            // A restarted dispatcher has other numbers, so the number identifies the connection.
            if own.ways.connections.contains_key(&flow.connection) {
                return Some(way);
            }
            // The connection is newer than the last ping, or the dispatcher is one of 0.5.0. Only a stop shows that the connection ends.
            if flow.connection >= own.ways.unreported_from {
                return own.is_leaving.then(of_same_proxy).flatten().or(Some(way));
            }
        }
        of_same_proxy().or_else(|| self.without_connection(recorded, flow))
    }

    /// Returns whether a NOTIFY takes a way that the proxy has not chosen. A refusal may then come from another proxy, or from a proxy
    /// that does not know the dispatcher.
    pub(crate) fn is_uninvited(&self, recorded: SocketAddr, flow: &FlowToken, route: &str) -> bool {
        self.choose(recorded, flow, route).is_some_and(|way| way.connection.is_none())
    }

    /// Returns whether the connection of an earlier way is still open, so that a request under way needs no copy.
    pub(crate) fn is_open(&self, way: ProxyWay) -> bool {
        let report = self.dispatchers.get(&way.dispatcher).filter(|report| report.link == way.link);
        report
            .zip(way.connection)
            .is_some_and(|(report, number)| report.ways.connections.contains_key(&number))
    }

    /// Returns what differs from earlier reports.
    pub(crate) fn change_since(&self, former: &ProxyWays) -> WayChange {
        if !self.dispatchers.keys().eq(former.dispatchers.keys()) {
            return WayChange::All;
        }
        let mut hosts = BTreeSet::new();
        for (present, former) in self.dispatchers.values().zip(former.dispatchers.values()) {
            if (present.link, present.is_leaving) != (former.link, former.is_leaving)
                || present.ways.trusted != former.ways.trusted
                || present.ways.listeners != former.ways.listeners
            {
                return WayChange::All;
            }
            for (one, other) in [(&present.ways, &former.ways), (&former.ways, &present.ways)] {
                let changed =
                    one.connections.iter().filter(|(number, _)| !other.connections.contains_key(number));
                hosts.extend(changed.map(|(_, proxy)| proxy.host));
            }
        }
        WayChange::Hosts(hosts)
    }

    fn without_connection(&self, recorded: SocketAddr, flow: &FlowToken) -> Option<ProxyWay> {
        self.best(recorded, flow, |report| report.ways.trusts(flow.remote.ip()).then_some(None))
    }

    /// Returns the best way among the dispatchers for which `connection_at` returns a value.
    fn best(
        &self,
        recorded: SocketAddr,
        flow: &FlowToken,
        connection_at: impl Fn(&Report) -> Option<Option<u64>>,
    ) -> Option<ProxyWay> {
        let ways = self.dispatchers.iter().filter_map(|(&dispatcher, report)| {
            let connection = connection_at(report)?;
            Some((ProxyWay { dispatcher, link: report.link, connection }, report))
        });
        let best = ways.max_by_key(|(way, report)| {
            // Without the hash, the phones of all replaced dispatchers would gather at one dispatcher.
            let spread =
                BuildHasherDefault::<DefaultHasher>::new().hash_one((flow.connection, way.dispatcher));
            let has_listener = report.ways.listeners.contains(&flow.listener);
            (!report.is_leaving, way.dispatcher == recorded, has_listener, spread)
        });
        best.map(|(way, _)| way)
    }

    fn remove(&mut self, is_gone: impl Fn(&Report) -> bool) -> bool {
        let before = self.dispatchers.len();
        self.dispatchers.retain(|_, report| !is_gone(report));
        self.dispatchers.len() < before
    }
}

/// Returns the flow on which a dialog's proxy has sent its request, and the Record-Route of that proxy.
pub(crate) fn proxy_route(dialog: &Dialog) -> Option<(FlowToken, &str)> {
    let mut routes = dialog.route_set();
    let own = routes.next()?;
    // The route after the token is that of the dispatcher's public listener.
    let route = routes.nth(1)?;
    Some((route_flow(own)?, route))
}

fn proxy_of(flow: &FlowToken, route: &str) -> Option<ProxyConnection> {
    let uri = Uri::parse(route_uri(route.as_bytes())?).ok()?;
    ProxyConnection::new(flow.transport, flow.remote.ip(), uri.host, uri.port)
}

#[cfg(test)]
mod tests {
    use sip::Transport;
    use sip::control::TrustedNetwork;

    use super::*;

    const EDGE: [u8; 4] = [10, 1, 0, 5];
    const RECORDED: u64 = 7;
    const ROUTE: &str = "<sip:edge.test;lr>";

    #[test]
    fn a_request_takes_the_recorded_connection_then_any_of_its_proxy_then_a_dispatcher_that_trusts_it() {
        let recorded = trusting(&[(RECORDED, EDGE, "other.test")]);
        let same = trusting(&[(9, EDGE, "edge.test")]);
        let same_host = trusting(&[(9, EDGE, "other.test")]);
        let same_name = trusting(&[(9, [10, 1, 0, 6], "edge.test")]);
        let none = trusting(&[]);
        let of_old_release = DispatcherWays::default();
        let before_connection = DispatcherWays { unreported_from: RECORDED, ..trusting(&[]) };

        for (case, own, other, chosen) in [
            ("the recorded connection", Some(&recorded), &same, Some(1)),
            ("a new one at the same dispatcher", Some(&same), &same, Some(1)),
            ("a new one elsewhere", Some(&none), &same, Some(2)),
            ("another proxy shares the address", Some(&same_host), &same, Some(2)),
            ("another proxy with the same address", Some(&none), &same_host, Some(1)),
            ("another proxy with the same name", Some(&none), &same_name, Some(1)),
            ("the recorded one is newer than the ping", Some(&before_connection), &same, Some(1)),
            ("no connection", Some(&none), &none, Some(1)),
            ("no connection, and the dispatcher is gone", None, &none, Some(2)),
            ("the recorded one may be open", Some(&of_old_release), &same, Some(1)),
            ("an old release stands in for no other dispatcher", None, &of_old_release, None),
        ] {
            let mut ways = ProxyWays::default();
            if let Some(own) = own {
                ping(&mut ways, 1, own, 0);
            }
            ping(&mut ways, 2, other, 0);

            assert_eq!(choice(&ways, Transport::Tcp, EDGE), chosen.map(dispatcher), "{case}");
        }
    }

    #[test]
    fn a_dispatcher_that_reports_nothing_and_stops_is_left_only_for_the_same_proxy() {
        for (name, chosen) in [("edge.test", 2), ("other.test", 1)] {
            let mut ways = ProxyWays::default();
            ways.record_ping(dispatcher(1), LinkId(1), DispatcherWays::default(), true, Instant(0));
            ping(&mut ways, 2, &trusting(&[(9, EDGE, name)]), 0);

            assert_eq!(choice(&ways, Transport::Tcp, EDGE), Some(dispatcher(chosen)));
        }
    }

    #[test]
    fn a_refusal_is_in_doubt_unless_it_comes_over_a_connection_of_the_proxy() {
        for (number, name, is_uninvited) in
            [(RECORDED, "other.test", false), (9, "edge.test", false), (9, "other.test", true)]
        {
            let ways = reported(&trusting(&[(number, EDGE, name)]), &trusting(&[]));

            let flow = flow(Transport::Tcp, EDGE);

            assert_eq!(ways.is_uninvited(dispatcher(1), &flow, ROUTE), is_uninvited, "{number} {name}");
        }
    }

    #[test]
    fn a_refusal_is_in_doubt_at_a_dispatcher_that_the_proxy_has_not_used() {
        let mut ways = ProxyWays::default();
        ping(&mut ways, 2, &trusting(&[]), 0);

        for transport in [Transport::Udp, Transport::Tcp] {
            assert!(ways.is_uninvited(dispatcher(1), &flow(transport, EDGE), ROUTE), "{transport}");
        }
    }

    #[test]
    fn a_connection_that_opens_or_ends_concerns_only_its_host() {
        let other = [10, 1, 0, 6];
        let own = trusting(&[(RECORDED, EDGE, "edge.test")]);
        let before = reported(&own, &trusting(&[]));
        let mut after = reported(&own, &trusting(&[(9, other, "other.test")]));

        assert_eq!(after.change_since(&before), WayChange::Hosts([other.into()].into()));
        assert_eq!(before.change_since(&after), WayChange::Hosts([other.into()].into()));
        after.record_closed(LinkId(2));
        assert_eq!(after.change_since(&before), WayChange::All);
    }

    #[test]
    fn no_other_dispatcher_gets_a_request_for_an_untrusted_host() {
        let mut ways = ProxyWays::default();
        ping(&mut ways, 2, &trusting(&[(9, EDGE, "edge.test")]), 0);

        for transport in [Transport::Udp, Transport::Tcp, Transport::Tls] {
            assert_eq!(choice(&ways, transport, [198, 51, 100, 7]), None, "{transport}");
        }
    }

    #[test]
    fn a_dispatcher_that_has_missed_four_pings_is_passed_over_until_its_next_one() {
        let (own, other) = (trusting(&[(RECORDED, EDGE, "edge.test")]), trusting(&[]));
        let mut ways = ProxyWays::default();
        ping(&mut ways, 1, &own, 0);
        ping(&mut ways, 2, &other, 0);

        assert!(!ping(&mut ways, 2, &other, 1_000));
        assert!(ping(&mut ways, 2, &other, 1_250));
        for transport in [Transport::Udp, Transport::Tcp] {
            assert_eq!(choice(&ways, transport, EDGE), Some(dispatcher(2)));
        }
        assert!(ping(&mut ways, 1, &own, 1_300));
        assert_eq!(choice(&ways, Transport::Tcp, EDGE), Some(dispatcher(1)));
    }

    #[test]
    fn a_dispatcher_that_stops_is_the_last_one_to_connect() {
        let mut ways = ProxyWays::default();
        ways.record_ping(dispatcher(1), LinkId(1), trusting(&[]), true, Instant(0));
        assert_eq!(choice(&ways, Transport::Tls, EDGE), Some(dispatcher(1)));

        ping(&mut ways, 2, &trusting(&[]), 0);

        assert_eq!(choice(&ways, Transport::Tls, EDGE), Some(dispatcher(2)));
    }

    #[test]
    fn a_request_under_way_is_repeated_only_if_its_way_has_changed_and_its_connection_is_not_open() {
        let recorded = trusting(&[(RECORDED, EDGE, "edge.test")]);
        let same = trusting(&[(9, EDGE, "edge.test")]);
        let none = trusting(&[]);
        let earlier = DispatcherWays { unreported_from: RECORDED, ..trusting(&[]) };

        for (case, before, after, arrives) in [
            ("the first report of a connection", [&earlier, &same], [&recorded, &same], true),
            ("a further connection", [&none, &same], [&same, &same], true),
            ("the connection has ended", [&recorded, &same], [&none, &same], false),
            ("the proxy has connected", [&none, &none], [&same, &none], false),
        ] {
            let [before, after] = [before, after].map(|[own, other]| reported(own, other));

            let [former, present] = [&before, &after].map(|ways| way(ways, Transport::Tcp, EDGE).unwrap());

            assert_eq!(former == present || after.is_open(former), arrives, "{case}");
        }
    }

    fn reported(own: &DispatcherWays, other: &DispatcherWays) -> ProxyWays {
        let mut ways = ProxyWays::default();
        ping(&mut ways, 1, own, 0);
        ping(&mut ways, 2, other, 0);
        ways
    }

    fn trusting(connections: &[(u64, [u8; 4], &str)]) -> DispatcherWays {
        let open = |&(number, host, name): &(u64, [u8; 4], &str)| {
            (number, ProxyConnection::new(Transport::Tcp, host.into(), name, None).unwrap())
        };
        DispatcherWays {
            listeners: Vec::new(),
            trusted: vec![TrustedNetwork { address: [10, 1, 0, 0].into(), prefix: 16 }],
            connections: connections.iter().map(open).collect(),
            unreported_from: 10,
        }
    }

    fn ping(ways: &mut ProxyWays, number: u8, report: &DispatcherWays, millis: u64) -> bool {
        ways.record_ping(dispatcher(number), LinkId(number.into()), report.clone(), false, Instant(millis))
    }

    /// Returns the way of a request that came through dispatcher 1.
    fn way(ways: &ProxyWays, transport: Transport, source: [u8; 4]) -> Option<ProxyWay> {
        ways.choose(dispatcher(1), &flow(transport, source), ROUTE)
    }

    fn flow(transport: Transport, source: [u8; 4]) -> FlowToken {
        let listener = ([192, 0, 2, 1], 5060).into();
        FlowToken { transport, listener, remote: (source, 40_000).into(), connection: RECORDED }
    }

    fn choice(ways: &ProxyWays, transport: Transport, source: [u8; 4]) -> Option<SocketAddr> {
        way(ways, transport, source).map(|way| way.dispatcher)
    }

    fn dispatcher(number: u8) -> SocketAddr {
        ([10, 0, 0, number], 7000).into()
    }
}
