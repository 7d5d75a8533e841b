//! Whether a replica takes requests.

use placement::{PresentityKey, Slot};
use sip::Instant;

use crate::api::{ApiReply, ApiTicket, Cause};
use crate::context::Context;
use crate::context::lateness::Lateness;
use crate::requests::intent::Intent;
use crate::requests::responses::Refusal;
use crate::shard::Bound;

/// Where this replica stands, and whether it serves.
#[derive(Debug, Default)]
pub(crate) struct ReplicaStatus {
    /// The index of the last log entry applied.
    pub applied: u64,
    pub lateness: Lateness,
    /// When this agent last loaded a snapshot: a site may have been promoted just before.
    pub restored_at: Option<Instant>,
    /// When this agent last saw slots leave its group.
    pub split_at: Option<Instant>,
    /// The Boot command of this start is in the log, so the CSeqs of the next NOTIFYs are unused. The agent has the catalogue.
    pub booted: bool,
    pub has_catalogue: bool,
    /// The node is shutting down: new requests are refused.
    pub draining: bool,
    /// The manager is drained or leaves the cluster: dispatchers are to use other managers.
    pub withdrawn: bool,
    /// This node has had no lease for longer than an election takes.
    pub is_cut_off: bool,
    /// This manager leads all groups.
    pub leads: bool,
    /// Memory or disk is short: requests that add state are refused.
    pub shortage: Option<Bound>,
    /// The log contains a command unknown to this build. Nothing more is applied and no snapshot is taken.
    pub stopped: bool,
}

impl ReplicaStatus {
    /// Returns why requests are refused, as a reason phrase.
    pub fn unavailable_reason(&self, is_catalogue_outdated: bool) -> Option<&'static str> {
        match self {
            ReplicaStatus { stopped: true, .. } => Some("Manager Has Failed"),
            ReplicaStatus { draining: true, .. } => Some("Manager Shuts Down"),
            // The agent does not know why. A manager that is behind gets no lease from a healthy majority either.
            ReplicaStatus { is_cut_off: true, .. } => Some("Manager Has No Lease"),
            ReplicaStatus { booted: false, .. } => Some("Manager Starts"),
            _ if is_catalogue_outdated => Some("Catalogue Is Outdated"),
            _ => None,
        }
    }
}

impl Context<'_> {
    pub fn is_serving(&self) -> bool {
        self.unavailable_reason().is_none()
    }

    /// Returns why dispatchers should not use this manager, as the reason phrase of the response to their OPTIONS.
    pub fn declined_reason(&self) -> Option<&'static str> {
        self.unavailable_reason().or(self.status.withdrawn.then_some("Manager Is Drained"))
    }

    /// Returns the time up to which inputs are handled. The wait for a response is measured by it, because the response may be in the queue.
    pub fn input_time(&self) -> sip::Instant {
        let delay = self.status.lateness.input_delay.as_millis() as u64;
        sip::Instant(self.now.monotonic.0.saturating_sub(delay))
    }

    /// See [`Lateness::background_limit`].
    pub fn background_limit(&self, usual: usize) -> usize {
        self.status.lateness.background_limit(usual, self.now.monotonic)
    }

    /// Returns the reply to a request of the API that is not admitted.
    pub fn api_refusal(&self) -> ApiReply {
        let cause = if self.is_serving() {
            Cause::Overloaded
        } else if self.status.is_cut_off {
            Cause::NoMajority
        } else {
            Cause::NotServing
        };
        ApiReply::Unavailable(cause)
    }

    /// Returns whether the catalogue of this manager is older than the group has recorded.
    pub fn lacks_catalogue(&self) -> bool {
        self.shard.is_ahead_of(&self.env.tenancy.catalogue)
    }

    fn unavailable_reason(&self) -> Option<&'static str> {
        self.status.unavailable_reason(self.has_given_up_catalogue && self.lacks_catalogue())
    }

    /// Refuses a request unless one more may wait.
    pub fn admit_request(&mut self) -> Result<(), Refusal> {
        if self.outbox.pending.requests() >= self.config.limits.pending {
            self.outbox.note_full(Bound::Pending);
            return Err(Refusal::Full(Bound::Pending));
        }
        if self.is_serving() { Ok(()) } else { Err(Refusal::Unavailable) }
    }

    /// Returns whether a request of the API may wait. Otherwise replies with the cause.
    pub fn admit_api(&mut self, ticket: ApiTicket) -> bool {
        let is_admitted = self.admit_request().is_ok();
        if !is_admitted {
            self.outbox.reply(ticket, self.api_refusal());
        }
        is_admitted
    }

    /// Returns whether a split has moved the presentity to another group.
    pub fn has_moved_key(&self, key: &PresentityKey) -> bool {
        self.status.split_at.is_some() && self.shard.has_moved(Slot::of(key))
    }

    pub fn has_moved_intent(&self, intent: &Intent) -> bool {
        self.status.split_at.is_some() && self.shard.has_moved(intent.slot())
    }
}
