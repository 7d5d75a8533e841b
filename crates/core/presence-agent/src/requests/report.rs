//! Parses the PUBLISH with which a dispatcher reports a call that it has observed.

use bytes::Bytes;
use placement::PresentityKey;
use presence::format::dialog_info::{self, DialogInfo};
use presence::format::pidf::DocumentLimits;
use presence::package;
use proto::v1;
use sip::Message;

use crate::environment::Environment;
use crate::requests::common::presentity;
use crate::requests::responses::Refusal;
use crate::shard::Shard;

/// The state of a call at one phone.
#[derive(Debug)]
pub(crate) struct ObservedCall {
    pub presentity: PresentityKey,
    /// The name of the call among the presentity's sources.
    pub source: String,
    /// Empty if the call has ended.
    document: Bytes,
    expires: u32,
}

impl ObservedCall {
    pub fn parse(request: &Message, env: &Environment) -> Result<ObservedCall, Refusal> {
        let body = request.body();
        let expires = request.expires().map_err(Refusal::Fault)?.unwrap_or_default();
        Ok(ObservedCall {
            presentity: presentity(request.request_uri(), env)?,
            source: request.call_id().to_owned(),
            document: if expires == 0 { Bytes::new() } else { body },
            expires,
        })
    }

    /// A dispatcher that does not know the phone sends a partial document, which only continues a stored call. Returns whether there
    /// is a state to store.
    pub fn complete(&mut self, shard: &Shard) -> bool {
        let reported = self.document.clone();
        let Some(partial) =
            DialogInfo::parse(&reported, &DocumentLimits::default()).ok().filter(DialogInfo::is_partial)
        else {
            return true;
        };
        let stored = shard.presentity(&self.presentity).and_then(|state| state.sources.get(&self.source));
        let continued = stored
            .and_then(|stored| dialog_info::continued(&self.presentity.uri(), &stored.document, &partial));
        continued.map(|document| self.document = document).is_some()
    }

    pub fn command(&self, idempotency_key: Bytes) -> v1::SetSource {
        v1::SetSource {
            presentity: self.presentity.to_string(),
            source: self.source.clone(),
            document: self.document.clone(),
            expires: self.expires,
            repeat_key: idempotency_key,
            event: package::DIALOG.to_owned(),
            call: Bytes::copy_from_slice(self.source.trim_start_matches("call:").as_bytes()),
            ..v1::SetSource::default()
        }
    }
}
