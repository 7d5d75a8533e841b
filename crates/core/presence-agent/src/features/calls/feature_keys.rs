//! The do-not-disturb and forward keys of desk phones: the body of a SUBSCRIBE to `as-feature-event` changes the state, and the
//! NOTIFY that follows shows the result.
//!
//! The change is committed before the subscription, so a 200 means that both are stored.

use bytes::Bytes;
use call_rules::{BadRules, CallRules};
use facts::Fact;
use placement::PresentityKey;
use presence::format::feature_event::{FeatureChange, Forward};
use presence::package;
use presence::position::Position;
use presence::repeat::IdempotencyKey;
use presence::status::Status;
use proto::v1;
use proto::v1::command::Kind;

use super::dial::dialled;
use super::rules;
use crate::api::Actor;
use crate::context::Context;
use crate::context::pending::Waiting;
use crate::features::{audit, new_idempotency_key};
use crate::gate::Reader;
use crate::requests::feature_code::SOURCE;
use crate::requests::responses::Refusal;
use crate::shard::{Capability, Presentity};

/// Returns the command for the change that the request with this key contains. If the log refuses the command because the call rules
/// have changed meanwhile, call this again.
pub(crate) fn command(
    cx: &mut Context<'_>,
    user: &PresentityKey,
    change: &FeatureChange,
    request: IdempotencyKey,
) -> Result<Kind, Refusal> {
    let idempotency_key = Bytes::copy_from_slice(&cx.keys.tags.own_key(&format!("key {request:?}")).0);
    match change {
        // As if the user had dialled the feature code.
        FeatureChange::DoNotDisturb(is_on) => {
            let status = if *is_on { Status::DoNotDisturb } else { Status::Available };
            Ok(set_source(user, SOURCE, "", dialled(cx.shard, user, status, None), idempotency_key))
        }
        FeatureChange::Forward(key) => {
            set_forward(cx, user, key, idempotency_key).map_err(|bad| Refusal::BadBody(bad.to_string()))
        }
    }
}

/// Proposes to remove the sources of keys after a write of the call rules, whose writer has read the sources as part of the rules.
/// From level 3 the write removes them itself.
pub(crate) fn remove_sources(cx: &mut Context<'_>, user: &PresentityKey, replaces: Position) {
    let state = cx.shard.presentity(user);
    if cx.shard.level().has(Capability::CallRulesOnKeys) || replaces < rules::position(state) {
        return;
    }
    for (name, _) in rules::key_sources(state) {
        let removal = set_source(user, name, package::FEATURE_KEYS, Bytes::new(), new_idempotency_key(cx));
        cx.outbox.propose(Waiting::Nothing, removal);
    }
}

fn set_forward(
    cx: &mut Context<'_>,
    user: &PresentityKey,
    key: &Forward,
    idempotency_key: Bytes,
) -> Result<Kind, BadRules> {
    let state = cx.shard.presentity(user);
    let own: Vec<_> = cx.shard.aliases(user.as_str()).chain([user]).map(PresentityKey::uri).collect();
    let status = cx.gate.show(Reader::Operator, user.as_str(), package::presence()).status_for_calls;
    let stored = rules::without_keys(state)?;
    // A source applies in every status, so the press replaces it in every status.
    let mut merged = stored.clone();
    let sources = rules::key_sources(state).filter_map(|(_, source)| Forward::parse(&source.document));
    let mut key = key.clone();
    for source in sources {
        match source.kind == key.kind {
            true if key.to.is_empty() => key.to = source.to,
            true => {}
            false => merged.adopt(&source, &own),
        }
    }
    let pressed = merged.pressed(&key, status, &own)?;
    // A forward that was stored before its target was forbidden has no effect, and does not block the keys.
    if let Some(limits) = cx.env.served.target_limits(user.domain()).filter(|_| key.is_active) {
        stored.clone().within(&limits).pressed(&key, status, &own)?.check_targets(&limits)?;
    }
    if cx.shard.level().has(Capability::CallRulesOnKeys) {
        let mut set = set_rules(user, state, &pressed, idempotency_key);
        let actor = Actor { who: user.to_string(), door: "phone".to_owned(), ..Default::default() };
        set.audit = audit::of_document(cx, &actor, user, Fact::CallRules, &set.document);
        return Ok(Kind::SetDocument(set));
    }

    // Managers of level 2 show the sources on the keys, and follow them only where the rules have no forward.
    let cleared = stored.clone().pressed(&Forward { is_active: false, ..key.clone() }, status, &own)?;
    if cleared != stored {
        let rules = stored.pressed(&key, status, &own)?;
        cx.outbox.propose(Waiting::Nothing, Kind::SetDocument(set_rules(user, state, &rules, Bytes::new())));
    }
    let document = key.document(user.as_str()).into();
    Ok(set_source(user, key.kind.as_str(), package::FEATURE_KEYS, document, idempotency_key))
}

fn set_rules(
    user: &PresentityKey,
    state: Option<&Presentity>,
    new: &CallRules,
    idempotency_key: Bytes,
) -> v1::SetDocument {
    v1::SetDocument {
        presentity: user.to_string(),
        name: Fact::CallRules.name().to_owned(),
        document: rules::written(new),
        replaces: rules::position(state).0,
        repeat_key: idempotency_key,
        ..v1::SetDocument::default()
    }
}

fn set_source(
    user: &PresentityKey,
    source: &str,
    event: &str,
    document: Bytes,
    idempotency_key: Bytes,
) -> Kind {
    let presentity = user.to_string();
    let source = source.to_owned();
    let event = event.to_owned();
    Kind::SetSource(v1::SetSource {
        presentity,
        source,
        event,
        document,
        repeat_key: idempotency_key,
        ..v1::SetSource::default()
    })
}
