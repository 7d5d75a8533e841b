use std::assert_matches;
use std::time::Duration;

use bytes::Bytes;
use document_kinds::DocumentKind;
use placement::{GroupId, NodeId, PresentityKey, Slot};
use presence::package;
use presence::position::Position;
use presence::status::Status;
use proto::v1;
use proto::v1::catalogue_change::Kind::SetPerson;

use super::testing::{HOME, ONE, TWO, TwoManagers, USERS, parse};
use crate::agent::driver::Input;
use crate::agent::testing::{Manager, config, now};
use crate::api::{
    ApiReply, ApiRequest, ApiTicket, Cause, ChangeCatalogue, SetDocument, SetSource, SourceState, Write,
};
use crate::auth::{Authorisation, AuthorisationRequest};
use crate::billing::Answered;
use crate::context::pending::AuthorisationPurpose;
use crate::shard::{CommandRefusal, Founding, Level, MAX_PART, Shard, in_parts};
use crate::{Agent, LinkId};

#[test]
fn below_the_lowest_level_the_agents_propose_nothing_and_do_not_serve() {
    let mut managers = at_level_3();
    let applied = |managers: &TwoManagers| Vec::from_iter(managers.agents.values().map(Agent::applied));
    let before = applied(&managers);

    let refused = managers.ask(USERS, ApiRequest::SetDocument(rules("mallory", Position(0))));
    managers.run(100);

    assert_eq!(refused, ApiReply::Unavailable(Cause::NotServing));
    assert_eq!(applied(&managers), before);
    assert!(!managers.agents.values().any(Agent::is_serving));
    begin_to_serve(&mut managers, &[(ONE, HOME), (ONE, USERS), (TWO, HOME), (TWO, USERS)]);
}

#[test]
fn a_change_of_the_leader_at_any_step_of_the_move_loses_no_document_and_restores_no_old_document() {
    let mut undisturbed = at_level_3();
    undisturbed.raise_level();
    let steps = undisturbed.until(has_moved);

    for step in 0..=steps {
        let mut managers = at_level_3();
        let before = documents(&managers);
        managers.raise_level();
        managers.run(step);

        managers.paused = [(ONE, HOME), (ONE, USERS)].into();
        managers.leader = TWO;
        managers.until(|managers| {
            assert_eq!(documents(managers), before, "step {step}");
            has_moved(managers)
        });
        let position = change_rules(&mut managers, "mallory");
        managers.paused.clear();
        managers.run(20);

        assert_eq!(documents(&managers)[0], (blocking("mallory"), position), "step {step}");
    }
}

#[test]
fn a_frozen_document_is_changed_in_the_catalogue_by_its_old_position_which_never_returns() {
    let mut managers = at_level_3();
    let old = documents(&managers)[0].1;
    begin_to_serve(&mut managers, &[(ONE, USERS)]);

    let refused = managers.ask(USERS, ApiRequest::SetDocument(rules("mallory", old)));
    assert_eq!(refused, ApiReply::Refused(CommandRefusal::Frozen));
    assert!(!has_moved(&managers));
    let new = change_rules(&mut managers, "mallory");

    assert!(new > managers.agents[&(ONE, HOME)].shard.position().max(old));
    let outdated = managers.ask(HOME, ApiRequest::SetInCatalogue(rules("trent", old)));
    assert_eq!(outdated, ApiReply::Refused(CommandRefusal::DocumentChanged));
}

#[test]
fn the_catalogue_takes_no_change_of_a_document_whose_group_has_not_handed_it_over() {
    let mut managers = at_level_3();
    managers.paused = [(ONE, USERS), (TWO, USERS)].into();
    begin_to_serve(&mut managers, &[(ONE, HOME)]);

    let reply = managers.ask(HOME, ApiRequest::SetInCatalogue(rules("mallory", Position(0))));

    assert_eq!(reply, ApiReply::Refused(CommandRefusal::Frozen));
}

#[test]
fn a_group_offers_no_slot_that_a_split_has_taken_from_it() {
    let mut managers = at_level_3();
    assert!(managers.agents[&(ONE, USERS)].shard.frozen_documents(Slot::all()).is_none());
    managers.raise_level();
    managers.run(2);
    let mut parent = managers.agents[&(ONE, USERS)].shard.clone();

    parent.forget_slots([(Slot::of(&domain()), GroupId(3))]);

    let offer = parent.frozen_documents(Slot::all()).unwrap();
    assert!(!offer.slots.contains(&Slot::of(&domain())));
    assert_eq!(
        Vec::from_iter(offer.documents.iter().map(|(_, kind, _)| *kind)),
        [DocumentKind::Connector, DocumentKind::Pbx]
    );
    assert!(parent.document(&domain(), DocumentKind::Rules).is_some(), "its copy counts until the mark");
}

#[test]
fn a_narrowing_write_succeeds_only_after_the_reachable_groups_have_recorded_it() {
    let mut managers = TwoManagers::start();
    let write = || ApiRequest::SetInCatalogue(rules("eve", Position(0)));
    managers.paused = [(ONE, USERS), (TWO, USERS)].into();

    assert_eq!(managers.ask(HOME, write()), ApiReply::Unknown);
    assert_eq!(managers.ask(HOME, write()), ApiReply::Unknown, "also its repeat");
    assert_matches!(
        set_eve(&mut managers, v1::Person::default()),
        ApiReply::CatalogueAt(_),
        "it narrows nothing"
    );
    let unchanged = ChangeCatalogue { changes: Vec::new(), audit: Vec::new(), write: Write::internal() };
    assert_eq!(managers.ask(HOME, ApiRequest::ChangeCatalogue(unchanged)), ApiReply::Unknown);
    managers.lab.lost = Some(USERS);
    assert_matches!(managers.ask(HOME, write()), ApiReply::Done(_));

    managers.lab.lost = None;
    managers.paused.clear();
    assert_matches!(managers.ask(HOME, write()), ApiReply::Done(_));
    let recorded = managers.agents[&(ONE, USERS)].shard.recorded_rights();
    assert_eq!(recorded, managers.agents[&(ONE, HOME)].shard.catalogue().rights());
}

#[test]
fn an_owner_with_an_older_catalogue_sends_nothing_and_gives_up_its_subscriptions() {
    let mut managers = TwoManagers::start();
    subscribe_eve(&mut managers);
    managers.paused.insert((TWO, HOME));

    managers.ask(HOME, ApiRequest::SetInCatalogue(rules("eve", Position(0))));
    publish(&mut managers, "a secret");
    managers.until(|managers| managers.lab.notifies.iter().any(|(_, text)| text.contains("reason=rejected")));

    for (sender, text) in &managers.lab.notifies {
        assert!(*sender == ONE && !text.contains("a secret"), "{text}");
    }
    assert!(!managers.agents[&(TWO, USERS)].is_serving());
    managers.paused.clear();
    managers.until(|managers| !managers.agents[&(ONE, USERS)].shard.is_lagging(TWO));
    assert!(managers.agents[&(TWO, USERS)].is_serving());
}

#[test]
fn an_explanation_is_refused_if_the_catalogue_became_outdated_while_billing_was_asked() {
    let mut managers = TwoManagers::start();
    managers.paused.insert((TWO, HOME));
    managers.ask(HOME, ApiRequest::SetInCatalogue(rules("eve", Position(0))));
    publish(&mut managers, "a secret");
    let answered = Answered {
        purpose: AuthorisationPurpose::Explain {
            ticket: ApiTicket(1),
            package: package::presence(),
            is_owner: false,
        },
        question: AuthorisationRequest::of_subscription(
            "eve@lab.test",
            package::PRESENCE,
            "alice@lab.test",
            "lab.test",
        ),
        authorisation: Authorisation::allowed(),
    };

    managers.agents.get_mut(&(TWO, USERS)).unwrap().use_authorisation(answered, managers.lab.now);
    managers.until(|managers| managers.lab.reply.is_some());

    assert_eq!(managers.lab.reply, Some(ApiReply::Unavailable(Cause::NotServing)));
}

#[test]
fn a_message_is_refused_if_the_catalogue_became_outdated_while_billing_was_asked() {
    let headers = "P-Asserted-Identity: <sip:bob@lab.test>\r\nContent-Type: text/plain\r\n";
    let mut manager = Manager::start(config(false), None);
    assert_eq!(manager.request("MESSAGE sip:alice@lab.test", headers, "hello"), 202);

    let newer = v1::RecordCatalogue { version: 1_000, ..v1::RecordCatalogue::default() };
    manager.apply(v1::command::Kind::RecordCatalogue(newer));

    assert!(manager.agent.is_serving());
    assert_eq!(manager.request("MESSAGE sip:alice@lab.test", headers, "hello"), 503);
}

#[test]
fn a_group_serves_by_its_recorded_version_while_the_catalogue_has_no_majority() {
    let mut managers = TwoManagers::start();
    managers.ask(HOME, ApiRequest::SetInCatalogue(rules("mallory", Position(0))));
    managers.paused = [(ONE, HOME), (TWO, HOME)].into();
    managers.run(100);

    subscribe_eve(&mut managers);
    publish(&mut managers, "at lunch");

    managers.until(|managers| managers.lab.notifies.iter().any(|(_, text)| text.contains("at lunch")));
}

#[test]
fn an_erasure_during_the_move_leaves_the_name_in_neither_place() {
    let mut managers = at_level_3();

    erase_eve_during_the_move(&mut managers);

    assert!(!String::from_utf8_lossy(&documents(&managers)[0].0).contains("eve@"));
    for (_, _, frozen) in managers.agents.values().flat_map(|agent| agent.shard.catalogued()) {
        assert!(!String::from_utf8_lossy(&frozen.document).contains("eve@"));
    }
}

#[test]
fn a_backup_with_the_catalogue_from_before_the_move_and_a_group_from_after_an_erasure_has_all_documents() {
    let mut managers = at_level_3();
    let older_catalogue = managers.agents[&(ONE, HOME)].shard.catalogue().clone();

    erase_eve_during_the_move(&mut managers);
    let group = Shard::restore(managers.agents[&(ONE, USERS)].shard.snapshot().chunks(), 99).unwrap();

    for ((key, kind), (expected, _)) in names().into_iter().zip(documents(&managers)) {
        let restored = group.current_document(&older_catalogue, &key, kind).expect("the group has it");
        assert_eq!(restored.document, expected);
    }
    assert_eq!(group.frozen_documents(Slot::all()).unwrap().documents.len(), 3, "the move can begin again");
}

#[test]
fn frozen_documents_outlast_the_move_by_some_minutes() {
    let mut managers = at_level_3();
    let before = documents(&managers);
    managers.raise_level();
    managers.run(100);
    assert!(has_moved(&managers) && managers.agents[&(ONE, USERS)].shard.has_frozen());

    managers.lab.now.monotonic = managers.lab.now.monotonic + Duration::from_secs(600);
    managers.until(|managers| managers.agents[&(TWO, USERS)].shard.presentities().next().is_none());

    assert_eq!(documents(&managers), before);
}

#[test]
fn a_snapshot_keeps_the_catalogue_and_a_restore_forgets_the_recorded_version() {
    let mut managers = at_level_3();
    managers.raise_level();
    managers.until(has_moved);
    let home = &managers.agents[&(ONE, HOME)].shard;
    let founding =
        Founding { founder: ONE, index: 99, at: Duration::ZERO, since_backup: Duration::ZERO, restores: 0 };

    let loaded = Shard::restore(home.snapshot().chunks(), 99).unwrap();
    let converted = home.snapshot().chunks().map(|chunk| founding.carry_over(chunk).unwrap());
    let restored = Shard::restore(converted, 99).unwrap();

    assert!(loaded.snapshot().chunks().eq(home.snapshot().chunks()));
    assert_eq!(restored.catalogue().documents().iter().count(), 3);
    let older = catalogue::Catalogue::default();
    assert!(loaded.is_ahead_of(&older) && !restored.is_ahead_of(&older));
}

/// Returns managers with the logs of level 3, which have a connector, a PBX, and rules that take several commands.
fn at_level_3() -> TwoManagers {
    let large = [&blocking("eve")[..], &vec![b' '; 2 * MAX_PART]].concat();
    let mut commands = Vec::new();
    for ((key, kind), document) in names().into_iter().zip([large.into(), "hook".into(), "pbx".into()]) {
        let set = v1::SetDocument {
            presentity: key.to_string(),
            name: kind.name().to_owned(),
            document,
            deadline: now().log.0 + 1_000,
            ..v1::SetDocument::default()
        };
        commands.extend(in_parts(set, 1));
    }
    TwoManagers::start_after(Level::THIRD, commands)
}

/// Raises the level, and returns as soon as these replicas serve.
fn begin_to_serve(managers: &mut TwoManagers, replicas: &[(NodeId, GroupId)]) {
    managers.raise_level();
    managers.until(|managers| replicas.iter().all(|replica| managers.agents[replica].is_serving()));
}

fn domain() -> PresentityKey {
    PresentityKey::of_domain("lab.test")
}

fn names() -> [(PresentityKey, DocumentKind); 3] {
    [
        (domain(), DocumentKind::Rules),
        (document_kinds::connector_key("desk"), DocumentKind::Connector),
        (document_kinds::pbx_key("lab.test"), DocumentKind::Pbx),
    ]
}

fn documents(managers: &TwoManagers) -> [(Bytes, Position); 3] {
    names().map(|(key, kind)| managers.agents[&(TWO, USERS)].document(&key, kind).expect("it is stored"))
}

fn has_moved(managers: &TwoManagers) -> bool {
    managers.agents[&(TWO, HOME)].shard.catalogue().documents().unmoved_slots() == 0
}

fn blocking(user: &str) -> Bytes {
    let rules = format!(
        "<ruleset xmlns='urn:ietf:params:xml:ns:common-policy' xmlns:p='urn:ietf:params:xml:ns:pres-rules'><rule id='a'>\
         <conditions><identity><one id='sip:{user}@lab.test'/><one id='sip:oscar@lab.test'/></identity></conditions>\
         <actions><p:sub-handling>block</p:sub-handling></actions></rule></ruleset>"
    );
    rules.into()
}

fn rules(blocked: &str, replaces: Position) -> SetDocument {
    SetDocument {
        key: domain(),
        kind: DocumentKind::Rules,
        document: blocking(blocked),
        replaces,
        write: Write::internal(),
    }
}

fn change_rules(managers: &mut TwoManagers, blocked: &str) -> Position {
    let change = rules(blocked, documents(managers)[0].1);
    match managers.ask(HOME, ApiRequest::SetInCatalogue(change)) {
        ApiReply::Done(position) => position,
        reply => panic!("{reply:?}"),
    }
}

fn set_eve(managers: &mut TwoManagers, person: v1::Person) -> ApiReply {
    let changes =
        vec![catalogue::change(SetPerson(v1::Person { id: 1, address: "eve@lab.test".into(), ..person }))];
    managers.ask(
        HOME,
        ApiRequest::ChangeCatalogue(ChangeCatalogue { changes, audit: Vec::new(), write: Write::internal() }),
    )
}

fn erase_eve_during_the_move(managers: &mut TwoManagers) {
    begin_to_serve(managers, &[(ONE, HOME)]);
    let ApiReply::CatalogueAt(revision) = set_eve(managers, v1::Person::default()) else {
        panic!("not added")
    };
    assert!(!has_moved(managers));
    set_eve(managers, v1::Person { revision, erasure: 1, ..v1::Person::default() });
    managers.until(|managers| managers.agents[&(ONE, HOME)].shard.catalogue().is_empty());
}

/// Subscribes to alice at the second manager, and takes the first NOTIFY.
fn subscribe_eve(managers: &mut TwoManagers) {
    let request = "SUBSCRIBE sip:alice@lab.test SIP/2.0\r\nVia: SIP/2.0/TCP 10.0.0.1:7000;branch=z9hG4bKd\r\n\
        Via: SIP/2.0/UDP 192.0.2.7:5060;branch=z9hG4bK1\r\nRecord-Route: <sip:10.0.0.1:7000;lr>\r\n\
        From: <sip:eve@lab.test>;tag=e\r\nTo: <sip:alice@lab.test>\r\nCall-ID: c\r\nCSeq: 1 SUBSCRIBE\r\n\
        Contact: <sip:eve@192.0.2.7>\r\nEvent: presence\r\nExpires: 600\r\nContent-Length: 0\r\n\r\n";
    managers
        .pass((TWO, USERS), Input::Request { link: LinkId(1), message: parse(request.into()), main: None });
    managers.until(|managers| !managers.lab.notifies.is_empty());
    assert_eq!(managers.lab.notifies.remove(0).0, TWO);
}

fn publish(managers: &mut TwoManagers, note: &str) {
    let state = SourceState { status: Some(Status::Away), note: Some(note.into()), ..SourceState::default() };
    let change = SetSource {
        presentity: PresentityKey::restored("alice@lab.test"),
        source: "portal".into(),
        state: Some(state),
        credentials: None,
        write: Write::internal(),
    };
    assert_matches!(managers.ask(USERS, ApiRequest::SetSource(change)), ApiReply::Done(_));
}
