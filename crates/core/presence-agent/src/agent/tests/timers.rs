use placement::{MemberLease, NodeId};
use presence::time::Timestamp;
use sip::Instant;

use crate::agent::testing::{Manager, config, now};
use crate::api::{ApiRequest, ApiTicket};
use crate::driver::Input;
use crate::values::{LeaderView, LogEntry, Now, Silence};

#[test]
fn a_late_tick_does_not_shift_the_next_tick() {
    let mut manager = Manager::start(config(true), None);

    manager.agent.handle_timeout(at(137), None);

    assert_eq!(manager.agent.poll_timeout(), Instant(200));
}

#[test]
fn an_entry_ends_the_rest_and_a_probe_does_not() {
    let Manager { mut agent, .. } = resting_leader();

    agent.handle(Input::Api(ApiTicket(1), ApiRequest::Counts), at(20_010));
    assert_eq!(agent.poll_timeout(), Instant(20_500));

    agent.handle_entry(LogEntry::new(agent.applied() + 1, 20_020), at(20_020));
    assert_eq!(agent.poll_timeout(), Instant(20_100));
}

#[test]
fn an_agent_without_the_lease_does_not_rest() {
    let Manager { mut agent, .. } = resting_leader();

    agent.handle_timeout(Now { lease: Instant(0), ..at(20_500) }, None);

    assert_eq!(agent.poll_timeout(), Instant(20_600));
}

#[test]
fn a_leader_does_not_rest_while_a_lease_expires() {
    for (lease, next_tick) in [(MemberLease::Renewed, 21_000), (MemberLease::Expiring, 20_600)] {
        let Manager { mut agent, .. } = resting_leader();
        let silences = [Silence { node: NodeId(9), lease, incarnation: 0, rank: NodeId(9) }];

        agent.handle_timeout(at(20_500), Some(LeaderView { silences: &silences, ..ALONE }));

        assert_eq!(agent.poll_timeout(), Instant(next_tick));
    }
}

#[test]
fn a_leader_does_not_rest_beyond_an_expiry() {
    let mut manager = Manager::start(config(true), None);
    // The entry has a time of a few milliseconds, and the grace is half a second.
    assert_eq!(manager.request("REGISTER sip:lab.test", "Expires: 60\r\n", ""), 200);

    lead_until(&mut manager, 60_000);
    assert_eq!(manager.agent.poll_timeout(), Instant(60_500));

    lead_until(&mut manager, 60_500);
    assert_eq!(manager.agent.poll_timeout(), Instant(60_600));
}

const ALONE: LeaderView<'static> = LeaderView { term: 1, silences: &[], withdrawn: &[] };

/// Returns a leader whose last tick was at 20 s.
fn resting_leader() -> Manager {
    let mut manager = Manager::start(config(true), None);
    lead_until(&mut manager, 20_000);
    assert_eq!(manager.agent.poll_timeout(), Instant(20_500));
    manager
}

fn lead_until(manager: &mut Manager, end: u64) {
    let mut time = 0;
    while time < end {
        time = manager.agent.poll_timeout().0.clamp(time + 1, end);
        manager.agent.handle_timeout(at(time), Some(ALONE));
        manager.perform_at(at(time));
    }
}

fn at(millis: u64) -> Now {
    Now { monotonic: Instant(millis), log: Timestamp(millis), ..now() }
}
