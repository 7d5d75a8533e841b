//! What the observer reports to the managers.

use std::time::Duration;

use bytes::Bytes;
use placement::PresentityKey;
use sip::control::{BindingFinding, PbxVouch};

use crate::branch::Key;
use crate::local_addresses::Flow;

/// What managers must record.
#[derive(Clone, Debug, PartialEq)]
pub struct ObserverReport {
    /// Identifies the request.
    pub key: Key,
    pub user: PresentityKey,
    pub change: ObservedChange,
}

#[derive(Clone, Debug, PartialEq)]
pub enum ObservedChange {
    /// Set the state of a call, for at most this time; without a document the call has ended.
    Call { source: String, document: Option<Bytes>, expires: Duration },
    /// The upstream has registered this contact of a phone, or removed it: 0. `*` removes all contacts.
    Binding {
        contact: String,
        expires: Duration,
        call_id: String,
        cseq: u32,
        phone: Flow,
        /// The phone has asked for the removal. Otherwise the binding has expired here, and may have been renewed elsewhere.
        is_log_out: bool,
        /// `None` unless the operator lets the upstream vouch.
        vouch: Option<PbxVouch>,
        /// The realm for which the phone has its password at that upstream.
        realm: Option<Box<str>>,
        /// The parameters of the Contact that name one of several flows (RFC 5626).
        outbound: Option<Box<str>>,
    },
    /// What has become of the binding that this REGISTER has made.
    Finding { contact: String, cseq: u32, phone: Flow, finding: BindingFinding },
}
