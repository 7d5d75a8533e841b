//! The do-not-disturb and forward keys of desk phones: the body of a SUBSCRIBE to `as-feature-event` changes the state, and the
//! NOTIFY that follows shows the result.
//!
//! The change is committed before the subscription, so a 200 means that both are stored.

use bytes::Bytes;
use call_rules::{BadRules, CallRules};
use document_kinds::DocumentKind;
use placement::PresentityKey;
use presence::format::feature_event::{FeatureChange, Forward};
use presence::package;
use presence::repeat::IdempotencyKey;
use presence::status::Status;
use proto::v1;
use proto::v1::command::Kind;

use super::dial::dialled;
use super::rules;
use crate::api::Actor;
use crate::context::Context;
use crate::features::audit;
use crate::gate::Reader;
use crate::requests::feature_code::SOURCE;
use crate::requests::responses::Refusal;
use crate::shard::Presentity;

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
            Ok(Kind::SetSource(v1::SetSource {
                presentity: user.to_string(),
                source: SOURCE.to_owned(),
                document: dialled(cx.shard, user, status, None),
                repeat_key: idempotency_key,
                ..v1::SetSource::default()
            }))
        }
        FeatureChange::Forward(key) => {
            set_forward(cx, user, key, idempotency_key).map_err(|bad| Refusal::BadBody(bad.to_string()))
        }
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
        if source.kind != key.kind {
            merged.adopt(&source, &own);
        } else if key.to.is_empty() {
            key.to = source.to;
        }
    }
    let pressed = merged.pressed(&key, status, &own)?;
    // A forward that was stored before its target was forbidden has no effect, and does not block the keys.
    if let Some(limits) = cx.env.tenancy.target_limits(user.domain()).filter(|_| key.is_active) {
        stored.clone().within(&limits).pressed(&key, status, &own)?.check_targets(&limits)?;
    }
    let mut set = set_rules(user, state, &pressed, idempotency_key);
    let actor = Actor { who: user.to_string(), door: "phone".to_owned(), ..Default::default() };
    set.audit = audit::of_document(cx, &actor, user, DocumentKind::CallRules, &set.document);
    Ok(Kind::SetDocument(set))
}

fn set_rules(
    user: &PresentityKey,
    state: Option<&Presentity>,
    new: &CallRules,
    idempotency_key: Bytes,
) -> v1::SetDocument {
    v1::SetDocument {
        presentity: user.to_string(),
        name: DocumentKind::CallRules.name().to_owned(),
        document: rules::written(new),
        replaces: rules::position(state).0,
        repeat_key: idempotency_key,
        ..v1::SetDocument::default()
    }
}
