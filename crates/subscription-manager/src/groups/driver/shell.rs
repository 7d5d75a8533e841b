//! The surroundings of an agent at a manager: where each of its outputs goes.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use cluster::Group;
use document_kinds::DocumentKind;
use metrics::counter;
use placement::{GroupId, PresentityKey, Urgency};
use presence_agent::api::{ApiReply, ApiTicket, CatalogueState};
use presence_agent::auth::{Authorisation, AuthorisationPriority, AuthorisationRequest};
use presence_agent::driver::Shell;
use presence_agent::exchange::{FeedUpdate, ToRouter};
use presence_agent::{Agent, AgentOutput, MetricEvent, Now, Ticket};
use router::GroupRoutes;
use tls::LogLimit;
use tokio::sync::{oneshot, watch};
use tracing::{error, warn};

use super::log::Clock;
use crate::groups::office::{GroupJobs, Office};
use crate::history::writer::HistoryWriter;
use crate::links::billing::{self, AuthLink};
use crate::links::dispatchers::Links;
use crate::links::refusals;
use crate::links::spans::Tracer;
use crate::metrics::{
    ASKED_AGAIN, DIVERGED, FULL, Meters, PENDING, PROPOSALS_FULL, QUOTA_USED_UP, REFRESHED_BY_GRANT,
    REJECTED, UNREADABLE,
};
use crate::routing::boards::Boards;
use crate::routing::demux::{Demux, DriverHandle};

pub struct ManagerShell {
    pub clock: Clock,
    pub group: Group,
    pub routes: GroupRoutes,
    pub own: Arc<DriverHandle>,
    /// What the agent has for the router, which gets it with one lock.
    pub routed: Vec<ToRouter>,
    pub links: Links,
    /// `None` if authorisation is disabled.
    pub auth: Option<AuthLink>,
    pub demux: Demux,
    /// The API requests without a reply yet.
    pub replies: BTreeMap<ApiTicket, oneshot::Sender<ApiReply>>,
    pub boards: Boards,
    pub catalogues: watch::Sender<Option<CatalogueState>>,
    pub office: Arc<dyn Office>,
    pub jobs: Box<dyn GroupJobs>,
    pub history: HistoryWriter,
    pub tracer: Tracer,
    pub meters: Meters,
}

impl Shell for ManagerShell {
    fn now(&self, applied: u64) -> Now {
        self.clock.now(&self.group, applied)
    }

    fn propose(&mut self, ticket: Ticket, command: Bytes, urgency: Urgency) -> bool {
        self.meters.proposed(ticket);
        let proposed = self.group.propose_with(ticket.0, command, urgency);
        proposed.inspect_err(|_| counter!(PROPOSALS_FULL).increment(1)).is_ok()
    }

    fn authorise(
        &mut self,
        ticket: Ticket,
        question: AuthorisationRequest,
        source: String,
        priority: AuthorisationPriority,
    ) -> Option<Authorisation> {
        let Some(auth) = &self.auth else { return Some(Authorisation::allowed()) };
        auth.ask(ticket, question, source, priority, self.own.inputs.clone());
        None
    }

    fn is_lost(&self, group: GroupId) -> bool {
        self.demux.is_lost(group)
    }

    fn perform(&mut self, agent: &mut Agent, output: AgentOutput) {
        match output {
            AgentOutput::Respond { link, bytes } => {
                self.meters.responded(&bytes);
                refusals::log(&bytes);
                if router::is_routed(link) {
                    self.demux.with_router(|router, _| router.respond(link, bytes));
                } else {
                    self.links.respond(link, bytes);
                }
            }
            AgentOutput::Send { next_hop, bytes } => {
                self.meters.notifies.increment(1);
                self.links.send(next_hop, bytes);
            }
            AgentOutput::Reply { ticket, reply } => {
                if let Some(waiting) = self.replies.remove(&ticket) {
                    // The caller may have gone.
                    let _ = waiting.send(reply);
                }
            }
            AgentOutput::SlotsMoved(slots) => {
                self.demux.with_router(|router, now| router.set_slots(&slots, now));
                // The new group reports no changes before it has started.
                self.boards.handle_changes_in(|slot| slots.group_of(slot) != self.group.id());
            }
            AgentOutput::Catalogue(state) => {
                self.office.set_catalogue(&state.tenancy);
                self.catalogues.send_replace(Some(*state));
            }
            AgentOutput::Invalidated(invalidated) => self.boards.handle_invalidated(&invalidated),
            AgentOutput::Changed(key) => self.boards.handle_change(&key),
            AgentOutput::Unreadable(key, kind) => unreadable(&key, kind),
            AgentOutput::Hidden { address, main } => {
                warn!(%address, %main, "What is stored under an alias does not apply; set it again for the main address");
            }
            AgentOutput::Job(output) => self.jobs.perform(output, agent),
            AgentOutput::PeerHealth { peer, health, is_news } => {
                crate::links::peers::show(self.group.id(), &peer, &health, is_news)
            }
            AgentOutput::Recorded(key, entry) => self.history.add(&key, &entry),
            AgentOutput::HistoryDeleted(key, position) => {
                self.history.delete(&key, position);
                self.group.erase(position.entry());
            }
            AgentOutput::Traced(step) => self.tracer.note(step),
            AgentOutput::Metric(MetricEvent::NotifyDone(disposition)) => self.meters.notified(disposition),
            AgentOutput::Metric(MetricEvent::ChangeNotified(delay)) => self.meters.change_notified(delay),
            AgentOutput::Metric(note) => count(note),
            AgentOutput::LoginRefused(refused) => billing::login_refused(&refused),
            AgentOutput::Diverged { index, slot, nodes: [one, other] } => {
                counter!(DIVERGED).increment(1);
                self.demux.note_diverged([one, other]);
                error!(group = %self.group.id(), index, slot, %one, %other, "Two replicas have different states. Report this as a bug");
            }
            AgentOutput::Stop(why) => error!(group = %self.group.id(), why, "Stopped serving a group"),
            // `Agent::drive` has performed these.
            AgentOutput::Authorise { .. }
            | AgentOutput::Propose { .. }
            | AgentOutput::ProposeCounted { .. }
            | AgentOutput::Route(_) => {}
        }
    }

    fn route(&mut self, message: ToRouter) {
        let is_quota = |update: &FeedUpdate| matches!(update, FeedUpdate::Quota { .. });
        let has_quota = matches!(&message, ToRouter::Publish(updates) if updates.iter().any(is_quota));
        self.routed.push(message);
        // A subscription must count before its 200 leaves, because the next SUBSCRIBE of the phone may go to another group.
        if has_quota {
            self.flush_routed();
        }
    }

    fn subscriptions_elsewhere(&self, scope: GroupId, account: u64) -> u32 {
        self.demux.with_router(|router, _| router.subscriptions_elsewhere(self.group.id(), scope, account))
    }
}

impl ManagerShell {
    pub fn flush_routed(&mut self) {
        if self.routed.is_empty() {
            return;
        }
        self.demux.with_router(|router, now| {
            for message in self.routed.drain(..) {
                router.handle_agent(self.group.id(), message, now);
            }
        });
    }
}

/// Counts and logs a stored document that cannot be parsed.
fn unreadable(owner: &PresentityKey, kind: DocumentKind) {
    static LOGGED: LogLimit<(PresentityKey, &str)> = LogLimit::new();
    counter!(UNREADABLE, "document" => kind.name()).increment(1);
    if LOGGED.admits((owner.clone(), kind.name())) {
        error!(%owner, document = kind.name(), "A stored document cannot be parsed; store it again");
    }
}

/// Increments the counter of an event. Those of NOTIFYs are in [`Meters`].
fn count(note: MetricEvent) {
    match note {
        MetricEvent::NotifyDone(_) | MetricEvent::ChangeNotified(_) => return,
        MetricEvent::Pending => counter!(PENDING),
        MetricEvent::QuotaUsedUp => counter!(QUOTA_USED_UP),
        MetricEvent::Rejected => counter!(REJECTED),
        MetricEvent::AskedAgain => counter!(ASKED_AGAIN),
        MetricEvent::RefreshedByGrant => counter!(REFRESHED_BY_GRANT),
        MetricEvent::Full(bound) => counter!(FULL, "bound" => bound.as_str()),
    }
    .increment(1);
}
