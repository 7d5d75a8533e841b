//! The job that shows do not disturb while the call rules refuse calls in every status.
//!
//! The status is a source, so lamps, lists, connectors and the history get it like any other. The source expires with the hours.

use std::time::Duration;

use bytes::Bytes;
use document_kinds::DocumentKind;
use placement::PresentityKey;
use presence::status::Status;
use proto::v1;
use proto::v1::command::Kind;

use crate::context::Context;
use crate::features::calls::rules;
use crate::features::{new_idempotency_key, wall_time};
use crate::jobs::{Job, Next};
use crate::shard::Presentity;

pub(crate) struct QuietHours;

const SOURCE: &str = "call-rules:hours";
/// The longest lifetime of the source, in seconds. Longer hours renew the source after half of it.
const MAX_LIFETIME: u32 = 86_400;
/// The seconds by which the source may expire before the hours end.
const TOLERANCE: u32 = 5;
/// The most seconds between two visits, because the hours follow the wall clocks, which may be set.
const MAX_WAIT: u32 = 600;

impl Job for QuietHours {
    fn found(&mut self, _: &PresentityKey, presentity: &Presentity, _: &Context<'_>) -> bool {
        presentity.documents.get(DocumentKind::CallRules).is_some() || presentity.sources.contains_key(SOURCE)
    }

    fn changed(&mut self, key: &PresentityKey, _: Option<DocumentKind>, cx: &Context<'_>) -> bool {
        cx.shard.presentity(key).is_some_and(|presentity| self.found(key, presentity, cx))
    }

    fn visit(&mut self, key: &PresentityKey, cx: &mut Context<'_>) -> Next {
        let state = cx.shard.presentity(key);
        let now = wall_time(cx);
        let hours = rules::without_keys(state).ok().and_then(|rules| rules.quiet_hours(now));
        let seconds =
            hours.and_then(|hours| hours.until).map_or(u32::MAX, |until| until.seconds_after(now).max(1));
        let source = state.and_then(|state| state.sources.get(SOURCE));
        let left = source.map(|source| source.expires_at.seconds_after(cx.now.log).saturating_add(TOLERANCE));
        let document = match hours.map(|hours| hours.is_quiet) {
            Some(true) if left < Some(seconds.min(MAX_LIFETIME / 2)) => {
                Status::document(Some(Status::DoNotDisturb), &key.uri(), None, &[]).into()
            }
            Some(false) | None if source.is_some() => Bytes::new(),
            Some(_) => return Next::VisitAfter(Duration::from_secs(seconds.min(MAX_WAIT).into())),
            None => return Next::Nothing,
        };
        Next::Propose(Kind::SetSource(v1::SetSource {
            presentity: key.to_string(),
            source: SOURCE.to_owned(),
            document,
            expires: seconds.min(MAX_LIFETIME),
            repeat_key: new_idempotency_key(cx),
            ..v1::SetSource::default()
        }))
    }
}
