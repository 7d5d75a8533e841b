//! The do-not-disturb and forward keys of desk phones: the body of a SUBSCRIBE to `as-feature-event` changes the state, and the
//! NOTIFY that follows shows the result.

use bytes::Bytes;
use placement::PresentityKey;
use presence::format::feature_event::FeatureChange;
use presence::package::{self, Package};
use presence::repeat::RepeatKey;
use presence::status::Status;
use proto::v1;
use proto::v1::command::Kind;
use sip::{Message, Name};

use super::dial::dialled;
use crate::agent::pending::Waiting;
use crate::context::Context;
use crate::features::calls::feature_code::SOURCE;
use crate::requests::responses::Refusal;

/// Parses the change in a SUBSCRIBE, if there is one. Its type may be that of the package or of CSTA.
pub(crate) fn change(package: &Package, request: &Message) -> Result<Option<FeatureChange>, Refusal> {
    let body = request.body();
    if package.name != package::FEATURE_KEYS || body.is_empty() {
        return Ok(None);
    }
    let content_type = request.text(Name::ContentType).unwrap_or_default();
    if !content_type.is_empty() && !content_type.to_ascii_lowercase().contains("xml") {
        return Err(Refusal::UnsupportedBody(package.default_type()));
    }
    FeatureChange::parse(&body).map(Some).map_err(|bad| Refusal::BadBody(bad.to_string()))
}

/// Proposes the change of a key that the request with this id contains. If it is lost, the NOTIFY shows the phone that
/// nothing changed.
pub(crate) fn propose_feature_change(
    cx: &mut Context<'_>,
    presentity: &PresentityKey,
    change: &FeatureChange,
    request: RepeatKey,
) {
    let (source, event, document) = match change {
        // As if the user had dialled the feature code.
        FeatureChange::DoNotDisturb(is_on) => {
            let status = if *is_on { Status::DoNotDisturb } else { Status::Available };
            (SOURCE, "", dialled(cx.shard, presentity, status, None))
        }
        FeatureChange::Forward(forward) => {
            (forward.kind.as_str(), package::FEATURE_KEYS, Bytes::from(forward.document(presentity.as_str())))
        }
    };
    let repeat = cx.keys.tags.own_key(&format!("key {request:?}"));
    let command = v1::SetSource {
        presentity: presentity.to_string(),
        source: source.to_owned(),
        document,
        repeat_key: Bytes::copy_from_slice(&repeat.0),
        event: event.to_owned(),
        ..v1::SetSource::default()
    };
    cx.outbox.propose_write(
        Waiting::Nothing,
        Kind::SetSource(command),
        cx.now.write_deadline(),
        cx.shard.level(),
    );
}
