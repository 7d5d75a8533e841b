use sip::digest::{self, Algorithm};
use sip::{MessageLimits, Name, RequestWriter, Transport};

use super::*;
use crate::job::Direction;

const SECOND: Duration = Duration::from_secs(1);
const NOTIFY_TIMEOUT: Duration = Duration::from_secs(5);
const ALICE: PhoneId = PhoneId(0);

#[test]
fn a_subscribe_is_complete_with_its_200_and_its_notify_in_either_order() {
    for notify_first in [false, true] {
        let mut lab = Lab::new(None);
        let job = Job::Subscribe(lab.phones.watch(user("bob"), Package::Presence, ALICE));
        let subscribe = lab.start(job);
        let mut messages = [accept(&subscribe), notify(&subscribe, 1, "active", "")];
        messages.rotate_left(usize::from(notify_first));

        lab.receive(&messages[0]);
        assert_eq!(lab.phones.poll_finished(), None);
        lab.receive(&messages[1]);

        assert_eq!(lab.phones.poll_finished(), Some((job, Outcome::Complete)));
    }
}

#[test]
fn a_refresh_follows_the_dialog_but_is_sent_to_the_target() {
    let mut lab = Lab::new(None);
    lab.subscribe(Package::Presence);

    lab.phones.start(Job::Refresh(SubscriptionId(0)), lab.now, lab.now);

    let (flow, refresh) = lab.phones.poll_transmit().unwrap();
    let refresh = parse(refresh);
    assert_eq!(flow, user("bob").flow);
    assert_eq!(refresh.request_uri(), "sip:manager@192.0.2.9");
    assert_eq!(refresh.values(Name::Route).collect::<Vec<_>>(), [b"<sip:outer;lr>", b"<sip:inner;lr>"]);
    assert_eq!((refresh.to().unwrap().tag(), refresh.cseq().unwrap().number), (Some("server"), 2));
}

#[test]
fn a_watcher_that_does_not_get_a_status_is_counted_as_missed() {
    let mut lab = Lab::new(None);
    let [served, _neglected] = [lab.subscribe(Package::Presence), lab.subscribe(Package::Presence)];
    let publish = lab.start(Job::Publish(ALICE));
    lab.receive(&accept(&publish));
    lab.receive(&notify(&served, 2, "active", std::str::from_utf8(&publish.body()).unwrap()));

    lab.wait(NOTIFY_TIMEOUT);

    assert_eq!(lab.phones.poll_finished(), Some((Job::Publish(ALICE), Outcome::NotifyMissed)));
    assert_eq!(lab.phones.tally.losses(), [("missed_notifies".to_owned(), 1)]);
    assert_eq!(lab.phones.outdated_displays(), 1);
}

#[test]
fn a_retransmitted_notify_is_answered_but_not_counted_again() {
    let mut lab = Lab::new(None);
    let subscribe = lab.subscribe(Package::Presence);

    let response = lab.receive(&notify(&subscribe, 1, "active", "")).remove(0);

    assert_eq!(response.status(), Some(200));
    assert_eq!((lab.phones.tally.notifies, lab.phones.tally.retransmitted_notifies), (1, 1));
}

#[test]
fn a_notify_of_another_run_is_answered_481() {
    let mut lab = Lab::new(None);
    let own = notify(&lab.subscribe(Package::Presence), 2, "active", "");
    let foreign = String::from_utf8_lossy(own.bytes()).replace("0.s.7", "0.s.8");

    let response = lab.receive(&parse(foreign.into())).remove(0);

    assert_eq!((response.status(), lab.phones.tally.notifies), (Some(481), 1));
}

#[test]
fn a_subscription_that_the_server_ends_is_a_loss() {
    let mut lab = Lab::new(None);
    let subscribe = lab.subscribe(Package::Dialog);

    lab.receive(&notify(&subscribe, 2, "terminated;reason=timeout", ""));

    assert_eq!(lab.phones.tally.losses(), [("terminated_subscriptions".to_owned(), 1)]);
    assert!(!lab.phones.is_active(SubscriptionId(0)));
}

#[test]
fn an_unanswered_request_is_retransmitted_and_then_counted_as_timed_out() {
    let mut lab = Lab::new(None);
    let publish = lab.start(Job::Publish(ALICE));

    assert_eq!(lab.wait(SECOND / 2)[0].bytes(), publish.bytes());
    lab.wait(32 * SECOND);

    assert_eq!(lab.phones.poll_finished(), Some((Job::Publish(ALICE), Outcome::Failed)));
    assert_eq!(lab.phones.tally.losses(), [("timeout_publish".to_owned(), 1)]);
}

#[test]
fn a_challenge_is_answered_with_the_password_of_the_user() {
    let mut lab = Lab::new(Some(Nonces::PerRequest));
    let first = lab.start(Job::Publish(ALICE));

    let second = lab.receive(&challenge(&first)).remove(0);

    let ha1 = digest::ha1(Algorithm::Sha256, "alice", "lab.test", "alice-pw");
    assert!(digest::verify(&digest::credentials(&second, "lab.test").unwrap(), "PUBLISH", &ha1, &[]));
    assert_eq!((second.cseq().unwrap().number, second.body()), (2, first.body()));
}

#[test]
fn only_shared_nonces_are_used_without_a_challenge() {
    for (nonces, has_credentials) in [(Nonces::Shared, true), (Nonces::PerRequest, false)] {
        let mut lab = Lab::new(Some(nonces));
        let first = lab.start(Job::Publish(ALICE));
        let second = lab.receive(&challenge(&first)).remove(0);
        lab.receive(&accept(&second));

        let next = lab.start(Job::Publish(ALICE));

        assert_eq!(next.header(Name::Authorization).is_some(), has_credentials);
        assert_eq!(next.cseq().unwrap().number, 3);
    }
}

#[test]
fn endless_challenges_end_as_a_refusal_that_names_the_password() {
    let mut lab = Lab::new(Some(Nonces::Shared));
    let mut attempt = Some(lab.start(Job::Publish(ALICE)));

    while let Some(request) = attempt {
        attempt = lab.receive(&challenge(&request)).pop();
    }

    assert_eq!(lab.phones.tally.losses(), [("refused_publish_401".to_owned(), 1)]);
    assert!(lab.phones.tally.first_refusal.unwrap().to_string().contains("--password"));
}

#[test]
fn a_second_job_of_a_publication_waits_for_the_entity_tag_of_the_first() {
    let mut lab = Lab::new(None);
    let first = lab.start(Job::Publish(ALICE));
    lab.phones.start(Job::RefreshPublication(ALICE), lab.now, lab.now);
    assert!(lab.sent().is_empty());

    let refresh = lab.receive(&accept(&first)).remove(0);

    assert_eq!(refresh.text(Name::SipIfMatch), Some("tag-1"));
}

#[test]
fn a_refused_entity_tag_is_a_lost_write_unless_a_result_is_unknown() {
    let lost_after = |status| {
        let mut lab = Lab::new(None);
        let first = lab.start(Job::Publish(ALICE));
        lab.receive(&accept(&first));
        for status in [status, 412] {
            let publish = lab.start(Job::Publish(ALICE));
            lab.receive(&parse(ResponseWriter::new(&publish, status).finish()));
        }
        (lab.phones.tally.lost_publications, lab.phones.tally.lost_publications_after_503)
    };

    assert_eq!([480, 503, 504].map(lost_after), [(1, 0), (1, 1), (0, 0)]);
}

#[test]
fn the_pbx_challenges_a_register_and_calls_the_phone_by_its_path() {
    let mut lab = Lab::new(Some(Nonces::PerRequest));
    let register = lab.start(Job::Register(ALICE));
    let challenge = lab.receive(&register).remove(0);
    assert!(!lab.phones.is_bound(ALICE));
    let register = lab.receive(&challenge).remove(0);
    lab.receive(&parse(sip::Edit::new(&register).insert("Path", "<sip:token@dispatcher;lr>").finish()));

    let invite = lab.start(Job::Ring(ALICE, Direction::Incoming));

    assert_eq!(invite.request_uri(), "sip:alice@127.0.0.1:40000");
    assert_eq!(invite.text(Name::Route), Some("<sip:token@dispatcher;lr>"));
}

#[test]
fn each_step_of_an_outgoing_call_is_complete_when_its_response_has_arrived_and_the_lamp_shows_it() {
    let mut lab = Lab::new(None);
    let subscribe = lab.subscribe(Package::Dialog);
    let steps = [
        (2, Job::Ring(ALICE, Direction::Outgoing), Some("confirmed"), ["INVITE", "180"]),
        (3, Job::Answer(ALICE), None, ["200", "ACK"]),
        (4, Job::HangUp(ALICE), Some("terminated"), ["BYE", "200"]),
    ];

    for (cseq, job, state, expected) in steps {
        let first = lab.start(job);
        assert_eq!(lab.phones.poll_finished(), None);
        let second = lab.receive(&first).remove(0);
        lab.receive(&second);
        assert_eq!([&first, &second].map(title), expected);

        if let Some(state) = state {
            assert_eq!(lab.phones.poll_finished(), None);
            lab.receive(&notify(&subscribe, cseq, "active", &format!("<state>{state}</state>")));
        }

        assert_eq!(lab.phones.poll_finished(), Some((job, Outcome::Complete)));
    }
}

#[test]
fn a_refused_call_is_acknowledged_and_lights_no_lamp() {
    let mut lab = Lab::new(None);
    lab.subscribe(Package::Dialog);
    let invite = lab.start(Job::Ring(ALICE, Direction::Outgoing));

    let ack = lab.receive(&parse(ResponseWriter::new(&invite, 480).to_tag("server").finish())).remove(0);

    assert_eq!((ack.method(), ack.branch()), (Method::Ack, invite.branch()));
    assert_eq!(lab.phones.tally.losses(), [("refused_ring_480".to_owned(), 1)]);
    assert_eq!(lab.phones.outdated_displays(), 0);
}

#[test]
fn the_answer_to_a_call_is_repeated_until_it_has_reached_the_caller() {
    let mut lab = Lab::new(None);
    let invite = lab.start(Job::Ring(ALICE, Direction::Outgoing));
    let ringing = lab.receive(&invite).remove(0);
    lab.receive(&ringing);
    let lost = lab.start(Job::Answer(ALICE));

    let copy = lab.wait(SECOND / 2).remove(0);
    lab.receive(&copy);

    assert_eq!(copy.bytes(), lost.bytes());
    assert!(lab.wait(SECOND).is_empty());
}

#[test]
fn the_losses_of_a_domain_that_is_set_apart_do_not_count_for_the_others() {
    let mut lab = Lab::new(None);
    lab.phones.has_dark_keys = true;
    let subscribe = lab.subscribe(Package::Dialog);
    lab.phones.apart.insert("lab.test".into());

    lab.receive(&notify(&subscribe, 2, "terminated;reason=rejected", ""));

    assert_eq!(lab.phones.tally.losses(), []);
    assert_eq!(lab.phones.apart_tally.losses(), [("terminated_subscriptions".to_owned(), 1)]);
    assert_eq!((lab.phones.poll_ended(), lab.phones.dark_lamps(ALICE)), (Some(SubscriptionId(0)), 1));
}

/// Phones with the user alice, and a clock.
struct Lab {
    phones: Phones,
    now: Instant,
}

impl Lab {
    fn new(nonces: Option<Nonces>) -> Lab {
        let login =
            nonces.map(|nonces| Login { password: Password("%u-pw".into()), nonces, is_for_calls: false });
        let now = Instant::now();
        let mut phones =
            Phones::new(Settings { run: 7, login, expires: 3600, notify_timeout: NOTIFY_TIMEOUT }, now);
        phones.add_phone(&user("alice"));
        Lab { phones, now }
    }

    /// Adds an active subscription to alice, and returns its SUBSCRIBE.
    fn subscribe(&mut self, package: Package) -> Message {
        let id = self.phones.watch(user("bob"), package, ALICE);
        let subscribe = self.start(Job::Subscribe(id));
        self.receive(&accept(&subscribe));
        self.receive(&notify(&subscribe, 1, "active", ""));
        self.phones.poll_finished().unwrap();
        subscribe
    }

    fn start(&mut self, job: Job) -> Message {
        self.phones.start(job, self.now, self.now);
        self.sent().remove(0)
    }

    fn receive(&mut self, message: &Message) -> Vec<Message> {
        self.phones.handle_message(message, user("alice").flow, self.now);
        self.sent()
    }

    fn wait(&mut self, time: Duration) -> Vec<Message> {
        self.now += time;
        self.phones.handle_timeout(self.now);
        self.sent()
    }

    fn sent(&mut self) -> Vec<Message> {
        std::iter::from_fn(|| self.phones.poll_transmit()).map(|(_, message)| parse(message)).collect()
    }
}

fn user(name: &str) -> User {
    let (local, remote) = (([127, 0, 0, 1], 40_000).into(), ([127, 0, 0, 1], 5060).into());
    User {
        name: name.into(),
        domain: "lab.test".into(),
        flow: Flow { socket: 0, transport: Transport::Udp, local, remote },
    }
}

fn accept(request: &Message) -> Message {
    let response = ResponseWriter::new(request, 200)
        .to_tag("server")
        .header(Name::Contact, "<sip:manager@192.0.2.9>")
        .header(Name::RecordRoute, "<sip:inner;lr>, <sip:outer;lr>")
        .header(Name::SipEtag, format_args!("tag-{}", request.cseq().unwrap().number));
    parse(response.finish())
}

fn challenge(request: &Message) -> Message {
    let challenge = digest::challenges("lab.test", "nonce", false, &[Algorithm::Sha256]).concat();
    parse(ResponseWriter::new(request, 401).header(Name::WwwAuthenticate, challenge).finish())
}

fn notify(subscribe: &Message, cseq: u32, state: &str, body: &str) -> Message {
    let notify = RequestWriter::new("NOTIFY", "sip:bob@127.0.0.1:40000")
        .header(Name::Via, format_args!("SIP/2.0/UDP 127.0.0.1:5060;branch=z9hG4bK{cseq}"))
        .header(Name::From, "<sip:alice@lab.test>;tag=server")
        .header(Name::To, subscribe.text(Name::From).unwrap())
        .header(Name::CallId, subscribe.call_id())
        .header(Name::CSeq, format_args!("{cseq} NOTIFY"))
        .header(Name::SubscriptionState, state);
    parse(notify.body("application/xml", body.as_bytes()).finish())
}

fn title(message: &Message) -> String {
    message.status().map_or_else(|| message.method_text().to_owned(), |status| status.to_string())
}

fn parse(bytes: Bytes) -> Message {
    Message::parse(bytes, &MessageLimits::default()).unwrap()
}
