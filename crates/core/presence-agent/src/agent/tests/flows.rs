//! What operators learn about the flows of phones.

use std::ops::RangeInclusive;

use placement::{NodeId, PresentityKey};
use proto::v1;
use sip::{FlowToken, Instant, Secret, Transport};

use crate::agent::testing::{Manager, config, now};
use crate::api::{ApiReply, ApiRequest, ApiTicket};
use crate::config::AgentConfig;
use crate::values::Now;

const SECRET: &str = "the secret of the lab";
const DISPATCHER: &str = "10.0.0.1:7000";

#[test]
fn a_subscription_of_a_silent_phone_is_due_on_a_closed_flow() {
    let mut manager = subscribed();

    run(&mut manager, 1..=12);

    let [found] = &subscriptions(&mut manager, "bob@lab.test", 12)[..] else { panic!("bob has one key") };
    assert_eq!([&*found.presentity, &*found.contact], ["sip:alice@lab.test", "sip:bob@192.0.2.7"]);
    assert_eq!(
        [&*found.address, &*found.transport, &*found.dispatcher],
        ["198.51.100.7:40000", "UDP", DISPATCHER]
    );
    let delivery = v1::SubscriptionDelivery {
        closed_for: Some(10),
        accepted_for: None,
        is_due: true,
        last_notify: "waits for an answer".into(),
    };
    assert_eq!(found.delivery, Some(delivery));
    assert_eq!(subscriptions(&mut manager, "alice@lab.test", 12), []);
}

#[test]
fn another_manager_lists_the_subscription_without_its_flow() {
    let owner = subscribed();
    let mut other = Manager::start(AgentConfig { node: NodeId(9), ..config(true) }, Some(&owner));

    let found = subscriptions(&mut other, "bob@lab.test", 0);

    assert_eq!((found.len(), &*found[0].address, &found[0].delivery), (1, "198.51.100.7:40000", &None));
}

#[test]
fn a_silent_phone_is_lost_from_its_first_time_out_until_its_flow_has_been_closed_for_five_minutes() {
    let mut manager = subscribed();

    for (seconds, lost) in [(1..=30, 0), (31..=40, 1), (41..=290, 1), (291..=310, 0)] {
        let end = *seconds.end();
        run(&mut manager, seconds);

        let ApiReply::Counts(counts) = ask(&mut manager, ApiRequest::Counts, end) else {
            panic!("no counts")
        };
        let at_dispatcher = counts.lost_phones.get(&DISPATCHER.parse().unwrap());
        assert_eq!(
            (counts.closed_flows, at_dispatcher.map_or(0, |phones| phones.len())),
            (1, lost),
            "{end} s"
        );
    }
}

/// Returns the owner of a subscription of bob to alice. Bob's phone answers no NOTIFY.
fn subscribed() -> Manager {
    let mut manager = Manager::start(AgentConfig { secret: Secret::new(SECRET), ..config(true) }, None);
    let [listener, remote] = ["192.0.2.1:5060", "198.51.100.7:40000"].map(|address| address.parse().unwrap());
    let flow = FlowToken { transport: Transport::Udp, listener, remote, connection: 0 };
    let token = flow.seal(&Secret::new(SECRET).derive("flow"));
    let headers = format!(
        "To: <sip:alice@lab.test>\r\nP-Asserted-Identity: <sip:bob@lab.test>\r\n\
         Record-Route: <sip:{token}@{DISPATCHER};transport=tcp;lr>\r\n"
    );
    assert_eq!(manager.request("SUBSCRIBE sip:alice@lab.test", &headers, ""), 200);
    manager
}

/// Runs the timers at each of these seconds.
fn run(manager: &mut Manager, seconds: RangeInclusive<u64>) {
    for now in seconds.map(at) {
        manager.agent.handle_timeout(now, None);
        manager.perform_at(now);
    }
}

fn subscriptions(manager: &mut Manager, user: &str, seconds: u64) -> Vec<v1::UserSubscription> {
    match ask(manager, ApiRequest::Subscriptions(PresentityKey::restored(user)), seconds) {
        ApiReply::Subscriptions(found) => found,
        other => panic!("{other:?}"),
    }
}

fn ask(manager: &mut Manager, request: ApiRequest, seconds: u64) -> ApiReply {
    manager.agent.handle_api(ApiTicket(1), request, at(seconds));
    manager.perform_at(at(seconds));
    manager.replied.take().unwrap()
}

fn at(seconds: u64) -> Now {
    Now { monotonic: Instant(seconds * 1_000), ..now() }
}
