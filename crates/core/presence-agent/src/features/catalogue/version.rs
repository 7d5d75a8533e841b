//! Compares the catalogue of this manager with the version in the group's log.
//!
//! A newer catalogue is recorded. Every replica proposes that and not only the leader, because the leader's own catalogue may be the one
//! that lags. With an older catalogue the agent has no lease; if that lasts, the manager gives up its subscriptions.

use std::time::Duration;

use catalogue::RightsVersion;
use placement::timeouts;
use proto::v1;
use proto::v1::command::Kind;
use sip::Instant;
use tracing::debug;

use crate::context::Context;
use crate::context::pending::Waiting;

#[derive(Debug, Default)]
pub(crate) struct VersionRecorder {
    is_proposed: bool,
    /// The oldest recorded version that this manager lacks, and since when.
    awaited: Option<(u64, Instant)>,
    lags: bool,
    /// Since when the catalogue has marked all slots.
    moved_since: Option<Instant>,
}

/// How long requests wait for the recorded catalogue. The refusal must come before the dispatcher gives up on this manager.
const MAX_LAG: Duration = timeouts::below(Duration::from_millis(750), timeouts::NEXT_MANAGER);
/// A backup or a standby has the groups at slightly different moments. If it has the catalogue from before the move, it must have the
/// frozen documents too.
const KEEP_FROZEN: Duration = Duration::from_secs(600);

impl VersionRecorder {
    /// Returns whether this manager has lacked the recorded version for too long.
    pub fn lags(&self) -> bool {
        self.lags
    }

    /// Ends the wait for the recorded version until the next tick.
    pub fn give_up(&mut self) {
        self.lags = true;
    }

    pub fn tick(&mut self, cx: &mut Context<'_>) {
        let node = cx.config.node;
        if !cx.shard.has_booted(node, cx.config.incarnation) {
            return;
        }
        self.measure_lag(cx);
        if self.is_proposed {
            return;
        }
        let rights = cx.env.tenancy.catalogue.rights();
        let removes_frozen = self.may_remove_frozen(cx);
        let command = if self.lags != cx.shard.is_lagging(node) {
            debug!(group = %cx.config.group, lags = self.lags, "Reporting whether this manager lacks the recorded catalogue");
            Kind::ReportLag(v1::ReportLag { node: node.0, lags: self.lags })
        } else if rights > cx.shard.recorded_rights() || removes_frozen {
            let RightsVersion { version, rules_version } = rights;
            Kind::RecordCatalogue(v1::RecordCatalogue { version, rules_version, removes_frozen })
        } else {
            return;
        };
        self.is_proposed = true;
        cx.outbox.propose(Waiting::CatalogueVersion, command);
    }

    pub fn handle_result(&mut self, cx: &mut Context<'_>, is_committed: bool) {
        self.is_proposed = false;
        if is_committed {
            cx.outbox.tick_now();
        }
    }

    fn measure_lag(&mut self, cx: &Context<'_>) {
        let catalogue = &cx.env.tenancy.catalogue;
        self.awaited.take_if(|(version, _)| *version <= catalogue.version());
        if cx.shard.is_ahead_of(catalogue) {
            self.awaited.get_or_insert((cx.shard.recorded_rights().version, cx.now.monotonic));
        }
        self.lags = self.awaited.is_some_and(|(_, since)| cx.now.monotonic - since >= MAX_LAG);
    }

    fn may_remove_frozen(&mut self, cx: &Context<'_>) -> bool {
        let catalogue = &cx.env.tenancy.catalogue;
        if !cx.shard.has_frozen() || catalogue.documents().unmoved_slots() > 0 {
            return false;
        }
        let since = *self.moved_since.get_or_insert(cx.now.monotonic);
        cx.now.monotonic - since >= KEEP_FROZEN
    }
}
