use std::sync::Arc;

use placement::{GroupId, PresentityKey, Slot, SlotTable};
use presence::package;
use presence::position::Position;
use presence::status::Status;
use proto::v1;
use proto::v1::catalogue_change::Kind::SetPerson;
use proto::v1::command::Kind;

use crate::agent::testing::{Manager, config, now};
use crate::api::{ApiReply, ApiRequest, ApiTicket, Cause};
use crate::config::AgentConfig;
use crate::exchange::{FeedUpdate, FromRouter, ListDocuments};
use crate::gate::Reader;
use crate::shard::{DialogFields, SharedValues};

const TICKET: ApiTicket = ApiTicket(7);

#[test]
fn the_sources_are_the_live_ones_of_programs_and_phones() {
    let mut manager = Manager::start(config(false), None);
    let alice = PresentityKey::restored("alice@lab.test");
    let source = |expires, document: &'static str| v1::SetSource {
        presentity: alice.to_string(),
        source: "portal".into(),
        document: document.into(),
        expires,
        repeat_key: vec![expires as u8; 16].into(),
        ..v1::SetSource::default()
    };
    manager.apply(Kind::SetSource(source(0, "away")));
    manager.apply(Kind::Publish(v1::Publish {
        presentity: alice.to_string(),
        event: "presence".into(),
        document: "open".into(),
        expires: 60,
        source: "192.0.2.7:5060".into(),
        repeat_key: vec![9; 20].into(),
        ..v1::Publish::default()
    }));

    let found = manager.sources(&alice);

    let sources = found.iter().map(|found| (&*found.source, found.seconds_left, &*found.document));
    let portal = ("portal", None, &b"away"[..]);
    assert_eq!(sources.collect::<Vec<_>>(), [portal, ("phone 192.0.2.7:5060", Some(60), &b"open"[..])]);

    manager.apply(Kind::SetSource(source(1, "")));
    assert_eq!(manager.sources(&alice).len(), 1);
    assert!(manager.sources(&PresentityKey::restored("bob@lab.test")).is_empty());
}

#[test]
fn an_ended_subscription_is_not_listed_as_a_watcher() {
    let mut manager = Manager::start(config(false), None);
    let alice = PresentityKey::restored("alice@lab.test");
    let local_tag = format!("{}-ours", Slot::of(&alice));
    let fields = DialogFields {
        presentity: alice.as_str(),
        watcher: "bob@lab.test",
        call_id: "call",
        remote_tag: "theirs",
        local_tag: &local_tag,
        shared: SharedValues { event: "presence", ..SharedValues::default() },
        ..DialogFields::default()
    };
    let subscribe = |cseq, expires| {
        Kind::Subscribe(v1::Subscribe {
            repeat_key: vec![cseq as u8; 20].into(),
            dialog: fields.lines(),
            cseq,
            expires,
            owner: 1,
            in_dialog: cseq > 1,
            ..v1::Subscribe::default()
        })
    };

    manager.apply(subscribe(1, 600));
    let watchers: Vec<_> =
        manager.agent.watchers(&alice, now()).into_iter().map(|state| state.watcher).collect();
    assert_eq!(watchers, ["bob@lab.test"]);

    manager.apply(subscribe(2, 0));
    assert!(manager.agent.watchers(&alice, now()).is_empty());
}

#[test]
fn a_read_is_answered_with_its_log_position() {
    let mut manager = Manager::start(config(false), None);

    manager.agent.handle_api(TICKET, ApiRequest::CatchUp, now());
    manager.perform();

    assert_eq!(manager.replied, Some(ApiReply::Done(Position::new(2, 0))));
}

#[test]
fn the_lists_are_unavailable_and_not_absent_until_every_group_has_reported_after_a_start() {
    let team = PresentityKey::restored("team@lab.test");
    let other = GroupId(2);
    let initial_slots = SlotTable::round_robin(1).with_moved([(Slot::of(&team), other)]);
    let mut manager = Manager::start(AgentConfig { initial_slots, ..config(false) }, None);
    let list = ListDocuments { list: Some("bob@lab.test".into()), ..ListDocuments::default() };
    let feed = [
        FeedUpdate::Begin,
        FeedUpdate::Lists(team.clone(), Some(Arc::new(list))),
        FeedUpdate::Complete { slots: Arc::new([Slot::of(&team)].into()), child: None },
    ];
    let all_lists = |manager: &mut Manager| {
        manager.agent.handle_api(TICKET, ApiRequest::AllLists, now());
        manager.perform();
        manager.replied.take()
    };

    for update in feed {
        assert_eq!(all_lists(&mut manager), Some(ApiReply::Unavailable(Cause::NoLeader)));
        manager.receive(FromRouter::Feed(other, vec![update]));
    }

    assert_eq!(all_lists(&mut manager), Some(ApiReply::Addresses(vec![team])));
}

#[test]
fn a_watcher_who_is_blocked_or_being_erased_sees_nothing_before_any_subscription_has_ended() {
    let mut manager = Manager::start(AgentConfig { has_accounts: true, ..config(false) }, None);
    manager.set_source("portal", Some(Status::Away));
    let person = |id, address: &str| v1::Person { id, address: address.into(), ..v1::Person::default() };
    let account = Some(v1::SipAccount { is_blocked: true, ..v1::SipAccount::default() });
    let watchers = [
        person(1, "bob@lab.test"),
        v1::Person { account, ..person(2, "eve@lab.test") },
        v1::Person { erasure: 1, ..person(3, "zoe@lab.test") },
    ];
    let changes = watchers.iter().map(|watcher| catalogue::change(SetPerson(watcher.clone()))).collect();

    manager.apply(Kind::ChangeCatalogue(v1::ChangeCatalogue { changes, ..v1::ChangeCatalogue::default() }));

    let sees_status = watchers.map(|watcher| {
        let reader = Reader::User(&watcher.address);
        let shown = manager.with_context(|cx| cx.gate.show(reader, "alice@lab.test", package::presence()));
        shown.status == Status::Away
    });
    assert_eq!(sees_status, [true, false, false]);
}

#[test]
fn kept_messages_are_exported_oldest_first() {
    let mut manager = Manager::start(config(false), None);
    let alice = PresentityKey::restored("alice@lab.test");
    for (key, text) in [(9, "first"), (1, "second")] {
        manager.apply(Kind::SetDocument(v1::SetDocument {
            presentity: alice.to_string(),
            name: document_kinds::message_name([key; 16]),
            document: text.into(),
            ..v1::SetDocument::default()
        }));
    }

    manager.agent.handle_api(TICKET, ApiRequest::Belongings(alice), now());
    manager.perform();

    assert_eq!(
        manager.replied,
        Some(ApiReply::Belongings(Vec::new(), vec!["first".into(), "second".into()]))
    );
}
