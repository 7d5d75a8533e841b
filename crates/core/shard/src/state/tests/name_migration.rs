//! Migration of names that level 1 stored as typed.

use super::*;

const TYPED: &str = "j\u{f6}rg@lab.test";
const TODAY: &str = "j%C3%B6rg@lab.test";

fn key(text: &str) -> PresentityKey {
    PresentityKey::restored(text)
}

fn published(presentity: &str, repeat: u8, if_match: &str) -> Kind {
    let Kind::Publish(publish) =
        publish(repeat, if_match, if if_match.is_empty() { "open" } else { "" }, 600)
    else {
        unreachable!("it is a PUBLISH")
    };
    Kind::Publish(v1::Publish { presentity: presentity.into(), ..publish })
}

fn source(presentity: &str, name: &str, document: &'static str, repeat: u8) -> Kind {
    Kind::SetSource(v1::SetSource {
        presentity: presentity.into(),
        source: name.into(),
        document: document.into(),
        repeat_key: vec![repeat; 16].into(),
        keep: 86_400,
        ..v1::SetSource::default()
    })
}

fn registered(aor: &str, contact: &str, repeat: u8) -> Kind {
    let binding = v1::Binding { contact: contact.into(), expires: 600, ..v1::Binding::default() };
    Kind::Register(v1::Register {
        repeat_key: vec![repeat; 16].into(),
        aor: aor.into(),
        call_id: format!("call-{repeat}"),
        cseq: 1,
        bindings: vec![binding],
        ..v1::Register::default()
    })
}

fn watched(presentity: &str, watcher: &str) -> Kind {
    let tag = format!("{}-{watcher}", Slot::of(&key(presentity)));
    let request = subscribe(9, 1, 600, 1);
    Kind::Subscribe(with_fields(&request, |fields| {
        (fields.presentity, fields.watcher, fields.local_tag) = (presentity, watcher, &tag);
    }))
}

/// Applies the commands in one entry each, from log index 10 on.
fn apply(shard: &mut Shard, commands: Vec<Kind>) -> Vec<Applied> {
    let first = shard.position().0 / 1_024 + 10;
    let each = (first..).zip(commands);
    each.map(|(index, command)| shard.apply(command, at(index), Timestamp(index * 1_000))).collect()
}

/// A shard with a publication, sources, a binding, their history and a watcher under the typed name.
fn typed() -> (Shard, String) {
    let mut shard = booted(&[1]);
    let applied = apply(
        &mut shard,
        vec![
            published(TYPED, 1, ""),
            source(TYPED, "calendar", "away", 2),
            source(TYPED, "portal", "busy", 3),
            registered(TYPED, "sip:jo@192.0.2.7", 4),
            watched(TYPED, "bob@lab.test"),
        ],
    );
    (shard, tag_of(&applied[0]))
}

fn moves(record: Option<v1::PresentityRecord>) -> Kind {
    Kind::MovePresentity(v1::MovePresentity { from: TYPED.into(), to: TODAY.into(), record })
}

fn documents(shard: &Shard, presentity: &str) -> Vec<(String, String)> {
    let sources = shard.presentity(&key(presentity)).map(|state| &state.sources);
    let text = |source: &Source| String::from_utf8_lossy(&source.document).into_owned();
    sources.into_iter().flatten().map(|(name, source)| (name.clone(), text(source))).collect()
}

fn endings(shard: &Shard) -> Vec<(String, Option<Ended>)> {
    shard
        .subscriptions()
        .map(|(_, subscription)| (subscription.dialog.watcher().to_owned(), subscription.ended))
        .collect()
}

fn all_is_there(shard: &mut Shard, tag: &str) {
    let state = shard.presentity(&key(TODAY)).expect("it has the new name");
    assert_eq!((state.publications.len(), state.bindings.len(), state.history.changes().len()), (1, 1, 2));
    let sources =
        [("calendar", "away"), ("portal", "busy")].map(|(name, text)| (name.to_owned(), text.to_owned()));
    assert_eq!(documents(shard, TODAY), sources);
    let refreshed = apply(shard, vec![published(TODAY, 20, tag)]);
    assert_ne!(tag_of(&refreshed[0]), tag, "the entity-tag stays valid");
}

#[test]
fn a_typed_name_is_found_and_a_normalised_one_is_not() {
    let (shard, _) = typed();
    let today = booted(&[1]);

    let (from, to) = (key(TYPED), key(TODAY));
    assert_eq!(shard.old_name_in(Slot::of(&from)), Some(OldName::Presentity { from, to: to.clone() }));
    assert_eq!((shard.old_name_in(Slot::of(&to)), today.old_name_in(Slot::of(&to))), (None, None));
}

#[test]
fn one_command_moves_a_presentity_within_a_group_and_its_watchers_subscribe_again() {
    let (mut shard, tag) = typed();

    let moved = apply(&mut shard, vec![moves(None)]);

    assert!(moved[0].effects.contains(&Effect::PresentityChanged(key(TODAY))), "{moved:?}");
    assert_eq!(endings(&shard), [("bob@lab.test".to_owned(), Some(Ended::Deactivated))]);
    assert_eq!(shard.old_name_in(Slot::of(&key(TYPED))), None);
    all_is_there(&mut shard, &tag);
}

#[test]
fn a_repeated_move_changes_nothing() {
    let (mut shard, tag) = typed();
    apply(&mut shard, vec![moves(None)]);
    let before = shard.presentity(&key(TODAY)).cloned();

    let again = apply(&mut shard, vec![moves(None)]);

    assert_eq!(again[0], Applied::done());
    assert_eq!(shard.presentity(&key(TODAY)).cloned(), before);
    all_is_there(&mut shard, &tag);
}

#[test]
fn between_groups_a_copy_is_committed_before_the_old_name_is_retired() {
    let ((mut from, tag), mut to) = (typed(), booted(&[1]));
    let (moves, fingerprint) = from.copied(&key(TYPED), &key(TODAY));

    // The reply to the first copy was lost.
    apply(&mut to, vec![Kind::MovePresentity(moves.clone()), Kind::MovePresentity(moves)]);
    let retired = v1::RetireName { name: TYPED.into(), fingerprint: Some(fingerprint) };
    apply(&mut from, vec![Kind::RetireName(retired)]);

    assert!(!from.presentity(&key(TYPED)).is_some_and(Presentity::has_state));
    assert_eq!(endings(&from), [("bob@lab.test".to_owned(), Some(Ended::Deactivated))]);
    all_is_there(&mut to, &tag);
}

#[test]
fn a_presentity_changed_after_its_copy_is_not_retired() {
    let (mut shard, tag) = typed();
    let (_, fingerprint) = shard.copied(&key(TYPED), &key(TODAY));
    let retired = v1::RetireName { name: TYPED.into(), fingerprint: Some(fingerprint) };

    apply(&mut shard, vec![published(TYPED, 7, &tag), Kind::RetireName(retired)]);

    assert_eq!(shard.presentity(&key(TYPED)).map(|state| state.publications.len()), Some(1));
    assert_eq!(endings(&shard), [("bob@lab.test".to_owned(), None)]);
}

#[test]
fn the_newer_source_is_kept_and_a_removed_one_is_not_restored() {
    let (mut from, mut to) = (typed().0, booted(&[1]));
    let (copy, _) = from.copied(&key(TYPED), &key(TODAY));
    apply(&mut from, vec![source(TODAY, "portal", "newer", 8), source(TODAY, "new", "new", 10), moves(None)]);
    let expected = [("calendar", "away"), ("new", "new"), ("portal", "newer")];
    assert_eq!(documents(&from, TODAY), expected.map(|(name, text)| (name.to_owned(), text.to_owned())));

    let copy = Kind::MovePresentity(copy);
    apply(&mut to, vec![copy.clone(), source(TODAY, "portal", "", 11), copy]);

    assert_eq!(documents(&to, TODAY), [("calendar".to_owned(), "away".to_owned())]);
}

#[test]
fn a_watcher_with_an_old_name_is_asked_to_subscribe_again() {
    let mut shard = booted(&[1]);
    apply(&mut shard, vec![watched(ALICE, TYPED), watched(ALICE, "bob@lab.test")]);
    let slot = Slot::of(&key(ALICE));
    assert_eq!(shard.old_name_in(slot), Some(OldName::Watcher(TYPED.into())));

    apply(&mut shard, vec![Kind::RetireName(v1::RetireName { name: TYPED.into(), fingerprint: None })]);

    let ended = endings(&shard).into_iter().filter(|(_, ended)| ended.is_some()).collect::<Vec<_>>();
    assert_eq!(ended, [(TYPED.to_owned(), Some(Ended::Deactivated))]);
    assert_eq!(shard.old_name_in(slot), None);
}

#[test]
fn the_reason_deactivated_survives_a_snapshot() {
    let (mut shard, _) = typed();
    apply(&mut shard, vec![moves(None)]);

    let restored = Shard::restore(shard.snapshot().chunks(), 100).unwrap();

    assert_eq!(endings(&restored), endings(&shard));
}
