//! When a link may send its password, and what a refusal of the password means.
//!
//! PBXs ban an address after a few failed log-ins, whichever domain and group they came from. So a link answers a challenge only with
//! a [`LoginPermit`] of the manager that counts the failures at the server, and reports each result.

use std::sync::Arc;
use std::time::Duration;

use sip::digest::Challenge;
use sip::{Instant, Message};
use tracing::debug;

use super::{Purpose, RemoteEvent, Subscriber, Topic};
use crate::context::Context;
use crate::values::jobs::{LoginPermit, LoginReport};

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) enum Login {
    /// The next challenge needs a permit.
    #[default]
    Unasked,
    /// The link sends nothing until it has a permit.
    Waiting {
        since: Instant,
        ask_at: Instant,
    },
    /// One request may have the password.
    Granted,
    /// That request is open.
    Trying,
    Free,
    /// The server has refused one request of an account that has worked. The next request shows whether the account is the cause.
    Suspected {
        since: Instant,
    },
}

const ASK_EVERY: Duration = Duration::from_secs(5);
/// A link that waits cannot confirm its states, so they are removed after this time.
const MAX_WAIT: Duration = Duration::from_secs(45);
/// A permit is returned unless a request is due within this time.
const MAX_IDLE_TURN: Duration = Duration::from_secs(1);
/// Two proxies, the notifier, and one stale nonce.
const MAX_CHALLENGES: usize = 4;

impl<K: Clone + Ord> Subscriber<K> {
    pub fn set_permit(&mut self, name: &str, permit: LoginPermit, now: Instant) {
        let Some(link) = self.links.get_mut(name) else { return };
        match (permit, link.login) {
            (LoginPermit::Free, Login::Suspected { .. }) => {}
            (LoginPermit::Free, _) => link.login = Login::Free,
            (LoginPermit::TryOnce, Login::Trying) => {}
            (LoginPermit::TryOnce, _) => {
                link.login = Login::Granted;
                link.has_served = false;
            }
            (LoginPermit::Wait(None), Login::Waiting { .. } | Login::Trying) => {}
            (LoginPermit::Wait(Some(failure)), login) if !link.subscriptions.is_empty() => {
                let is_waiting = matches!(login, Login::Waiting { .. });
                let is_known = is_waiting && link.health.is_up == Some(false);
                link.set_down(failure, now);
                if !is_known {
                    link.login = Login::Waiting { since: now, ask_at: now };
                    self.end_dialogs(name, Some(RemoteEvent::Lost), now);
                }
            }
            (LoginPermit::Wait(_), _) => link.login = Login::Unasked,
        }
    }

    /// Returns a report, with the name of its link.
    pub fn poll_login(&mut self) -> Option<(Arc<str>, LoginReport)> {
        self.logins.pop_front()
    }

    /// Asks for a permit, or returns a permit that no request uses.
    pub(super) fn tick_login(&mut self, name: &Arc<str>, now: Instant) {
        let Some(link) = self.links.get_mut(name) else { return };
        let is_idle = link.open_transactions == 0;
        let (login, report) = match link.login {
            Login::Waiting { .. } if link.subscriptions.is_empty() || link.is_removed => {
                (Login::Unasked, None)
            }
            Login::Waiting { since, .. } if since + MAX_WAIT <= now && link.health.is_up != Some(false) => {
                let failure = "the log-in waits for its turn at the leader of the system group; check `vedette ctl status`";
                return self.set_permit(name, LoginPermit::Wait(Some(failure.into())), now);
            }
            Login::Waiting { since, ask_at } if ask_at <= now => {
                (Login::Waiting { since, ask_at: now + ASK_EVERY }, Some(LoginReport::Wanted))
            }
            // All other log-ins at the server wait for this permit.
            Login::Granted if is_idle && link.due.first().is_none_or(|(at, _)| now + MAX_IDLE_TURN < *at) => {
                (Login::Unasked, Some(LoginReport::Unused))
            }
            Login::Trying if is_idle => (Login::Unasked, Some(LoginReport::Unused)),
            _ => return,
        };
        link.login = login;
        self.logins.extend(report.map(|report| (name.clone(), report)));
    }

    /// Repeats a request with the answers to all its challenges, or lets it wait for a permit.
    pub(super) fn handle_challenge(&mut self, cx: &mut Context<'_>, number: u64, challenges: Vec<Message>) {
        let now = cx.now.monotonic;
        let Some((wanted, link)) = self.parts(number) else { return };
        match link.login {
            _ if !cx.now.has_lease() => self.refresh(number, now),
            Login::Free | Login::Suspected { .. } => self.send(cx, number, challenges),
            Login::Trying if challenges.len() > 1 => self.send(cx, number, challenges),
            Login::Granted => {
                link.login = Login::Trying;
                self.send(cx, number, challenges);
            }
            // The dialog ends with the 481 to its next NOTIFY.
            _ if wanted.purpose == Purpose::Unsubscribe => self.remove(number),
            Login::Unasked => {
                link.login = Login::Waiting { since: now, ask_at: now };
                let name = wanted.link.clone();
                self.refresh(number, now);
                self.tick_login(&name, now);
            }
            Login::Waiting { .. } | Login::Trying => self.refresh(number, now),
        }
    }

    /// Handles a final response that does not refuse the account. `is_proof`: the server has accepted the password.
    pub(super) fn end_login(&mut self, name: &Arc<str>, is_proof: bool) {
        let Some(link) = self.links.get_mut(name) else { return };
        let (login, report) = match link.login {
            Login::Trying if is_proof => (Login::Free, Some(LoginReport::Accepted)),
            Login::Granted => (Login::Unasked, Some(LoginReport::Unused)),
            Login::Suspected { .. } => (Login::Free, None),
            _ => return,
        };
        link.login = login;
        self.logins.extend(report.map(|report| (name.clone(), report)));
    }

    /// Handles a response that may refuse the account. Returns whether all dialogs of the link have ended; otherwise the failure
    /// belongs to its subscription.
    pub(super) fn handle_failed_login(
        &mut self,
        number: u64,
        status: u16,
        failure: String,
        now: Instant,
    ) -> bool {
        let Some((wanted, link)) = self.parts(number) else { return true };
        let name = wanted.link.clone();
        let failures = match link.login {
            // The packages of one name are refreshed together, so a request that was under way is no second opinion.
            Login::Suspected { since } if wanted.sent_at <= since => return false,
            Login::Suspected { .. } => 2,
            Login::Free if link.health.active > 0 || status == 403 => {
                debug!(
                    link = &*name,
                    failure, "A request was refused; another subscription tests the account"
                );
                link.login = Login::Suspected { since: now };
                link.has_served = false;
                self.test_account(number, now);
                return false;
            }
            _ => 1,
        };
        link.set_down(failure.clone(), now);
        link.login = Login::Waiting { since: now, ask_at: now };
        link.needs_probe = true;
        self.logins.extend(std::iter::repeat_n((name.clone(), LoginReport::Refused(failure)), failures));
        self.end_dialogs(&name, Some(RemoteEvent::Lost), now);
        self.try_last(number, now);
        true
    }

    /// Refreshes a dialog for another name than that of a refused subscription, before all other requests of the link. Without
    /// such a dialog the account fetches its own state.
    pub(super) fn test_account(&mut self, refused: u64, now: Instant) {
        let Some(refused) = self.subscriptions.get(&refused) else { return };
        let Some(link) = self.links.get(&refused.link) else { return };
        let is_other = |number: &u64| {
            self.subscriptions
                .get(number)
                .is_some_and(|other| other.is_settled() && other.topic.to != refused.topic.to)
        };
        let other = link.due.iter().map(|(_, number)| *number).find(is_other);
        let first = link.urgent.first().map_or(now, |(at, _)| now.min(Instant(at.0.saturating_sub(1))));
        let own = Topic { to: link.remote.from.clone(), ..refused.topic.clone() };
        let name = refused.link.clone();
        let number = other.unwrap_or_else(|| self.add(Purpose::Unsubscribe, &name, own, now));
        self.refresh(number, first);
        if let Some((_, link)) = self.parts(number) {
            link.urgent.insert((first, number));
        }
    }
}

/// Returns whether a response has a challenge that the request has not answered yet. A proxy and the notifier may each send their own
/// (RFC 3261 section 22.3). A second challenge of one realm means a wrong password, unless the nonce was stale.
pub(super) fn is_new_challenge(response: &Message, earlier: &[Message]) -> bool {
    let Some(challenge) = Challenge::of(response) else { return false };
    let answered = earlier.iter().filter_map(Challenge::of).filter(|other| other.has_realm_of(&challenge));
    earlier.len() < MAX_CHALLENGES && answered.count() <= usize::from(challenge.is_stale)
}

/// Returns the newest challenge of each realm in the responses to one request.
pub(super) fn newest_challenges(responses: &[Message]) -> Vec<Challenge<'_>> {
    let mut challenges: Vec<Challenge<'_>> = Vec::new();
    for challenge in responses.iter().filter_map(Challenge::of) {
        challenges.retain(|other| !other.has_realm_of(&challenge));
        for other in &mut challenges {
            other.nonce_count += 1;
        }
        challenges.push(challenge);
    }
    challenges
}
