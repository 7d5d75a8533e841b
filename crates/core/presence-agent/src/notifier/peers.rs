//! The watches of users of other presence services. A peer decides for each watcher, so each watch has a subscription of its own
//! there, and its state is known only to the owner.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use placement::PresentityKey;
use presence::package::Package;
use sip::remote::SubscriberTag;
use sip::{Instant, Message};

use super::watch;
use crate::config::AgentConfig;
use crate::context::{AgentOutput, Context};
use crate::exchange::WatchState;
use crate::shard::{Bound, Dialog, Ended, SubscriptionId};
use crate::subscriber::{self, Occasion, RemoteEvent, RemoteHealth, RemoteService, Subscriber, Topic};
use crate::values::LinkId;

pub(crate) struct PeerWatches {
    subscriber: Subscriber<WatchId>,
    watches: BTreeMap<WatchId, (&'static Package, Answer)>,
    /// When new watches stop waiting for the peer, the earliest first.
    waiting: VecDeque<(Instant, WatchId)>,
    changed: VecDeque<WatchId>,
    /// What operators were last shown of each peer.
    shown: BTreeMap<String, RemoteHealth>,
}

type WatchId = (SubscriptionId, PresentityKey);

/// What the peer has said about a watch.
#[derive(Clone, Debug, PartialEq)]
enum Answer {
    Awaited,
    /// Empty while the peer is lost: the user appears offline.
    Document(Bytes),
    Pending,
    Refused(Ended),
}

/// How long the first NOTIFY waits for the peer.
const MAX_WAIT: Duration = Duration::from_millis(1_500);

impl PeerWatches {
    pub fn new(config: &AgentConfig) -> PeerWatches {
        let (watches, waiting, changed, shown) = Default::default();
        PeerWatches { subscriber: Subscriber::new(config), watches, waiting, changed, shown }
    }

    pub fn set_remote(&mut self, peer: &str, remote: &RemoteService, now: Instant) {
        self.subscriber.set_remote(peer, remote, now);
    }

    pub fn set_dispatchers(&mut self, dispatchers: &BTreeMap<SocketAddr, LinkId>, now: Instant) {
        self.subscriber.set_dispatchers(dispatchers, now);
    }

    /// Returns the state of a watch that this service has granted; `None` until the peer has answered. The first call subscribes.
    pub(super) fn state(
        &mut self,
        cx: &mut Context<'_>,
        id: SubscriptionId,
        dialog: &Dialog,
        user: &PresentityKey,
    ) -> Option<WatchState> {
        let watch = (id, user.clone());
        let package = dialog.package();
        let peer = cx.config.peer_of(user.domain())?;
        let answer = match self.watches.get(&watch) {
            Some((_, answer)) => answer.clone(),
            None if self
                .subscriber
                .health(&peer.name)
                .is_some_and(|health| health.wanted >= peer.max_subscriptions) =>
            {
                cx.outbox.note_full(Bound::PeerSubscriptions);
                Answer::Document(Bytes::new())
            }
            None => {
                let topic =
                    Topic { to: user.uri(), from: PresentityKey::restored(dialog.watcher()).uri(), package };
                self.subscriber.subscribe(watch.clone(), &peer.name, topic, cx.now.monotonic);
                self.waiting.push_back((cx.now.monotonic + MAX_WAIT, watch.clone()));
                self.watches.insert(watch, (package, Answer::Awaited));
                Answer::Awaited
            }
        };
        Some(match answer {
            Answer::Awaited => return None,
            Answer::Document(document) => {
                WatchState::Active(watch::document_of_peer(cx, dialog, user.as_str(), &document))
            }
            Answer::Pending => WatchState::Pending,
            Answer::Refused(reason) => WatchState::Terminated(reason),
        })
    }

    /// Ends the subscriptions at peers, but keeps their states for the last NOTIFY.
    pub(super) fn end(&mut self, id: SubscriptionId, now: Instant) {
        self.of(id).iter().for_each(|watch| self.subscriber.unsubscribe(watch, now));
    }

    /// Ends and forgets the watches of a subscription, except those that `keeps` accepts.
    pub(super) fn retain(&mut self, id: SubscriptionId, keeps: impl Fn(&PresentityKey) -> bool) {
        self.of(id).into_iter().filter(|(_, user)| !keeps(user)).for_each(|watch| self.remove(&watch));
    }

    pub(super) fn remove(&mut self, watch: &WatchId) {
        if self.watches.remove(watch).is_some() {
            self.subscriber.unsubscribe(watch, Instant(0));
        }
    }

    /// Returns a watch whose state has changed.
    pub(super) fn next_changed(&mut self) -> Option<WatchId> {
        self.changed.pop_front()
    }

    pub fn has_watches(&self) -> bool {
        !self.watches.is_empty()
    }

    pub fn tick(&mut self, cx: &mut Context<'_>) {
        self.subscriber.tick(cx);
        self.take_events(cx);
        while let Some((_, watch)) = self.waiting.pop_front_if(|(until, _)| *until <= cx.now.monotonic) {
            if let Some((_, answer @ Answer::Awaited)) = self.watches.get_mut(&watch) {
                *answer = Answer::Document(Bytes::new());
                self.changed.push_back(watch);
            }
        }
        for peer in &cx.config.peers {
            if let Some(health) =
                self.subscriber.health(&peer.name).filter(|health| self.shown.get(&peer.name) != Some(health))
            {
                let before =
                    self.shown.insert(peer.name.clone(), health.clone()).and_then(|before| before.is_up);
                cx.outbox.push(AgentOutput::PeerHealth {
                    peer: peer.name.clone(),
                    health: Box::new(health.clone()),
                    is_news: before != health.is_up,
                });
            }
        }
    }

    pub fn handle_response(&mut self, cx: &mut Context<'_>, response: &Message) -> bool {
        let is_own = self.subscriber.handle_response(cx, response);
        self.take_events(cx);
        is_own
    }

    /// Returns whether the NOTIFY belongs to a subscription at a peer.
    pub fn handle_notify(&mut self, cx: &Context<'_>, notify: &Message, tag: SubscriberTag) -> bool {
        let is_own = self.subscriber.handle_notify(notify, tag, cx.now.monotonic);
        self.take_events(cx);
        is_own
    }

    fn take_events(&mut self, cx: &Context<'_>) {
        while let Some((watch, event)) = self.subscriber.poll_event() {
            let Some((package, answer)) = self.watches.get_mut(&watch) else { continue };
            let new = match event {
                RemoteEvent::Active { notify, occasion } => {
                    let previous = if let Answer::Document(previous) = &*answer
                        && occasion != Occasion::Begin
                    {
                        Some(&**previous)
                    } else {
                        None
                    };
                    Answer::Document(subscriber::document(
                        &notify,
                        package,
                        previous,
                        cx.config.limits.document,
                    ))
                }
                RemoteEvent::Pending => Answer::Pending,
                RemoteEvent::Refused(reason) => Answer::Refused(reason),
                RemoteEvent::Lost => Answer::Document(Bytes::new()),
            };
            if std::mem::replace(answer, new.clone()) != new {
                self.changed.push_back(watch);
            }
        }
    }

    fn of(&self, id: SubscriptionId) -> Vec<WatchId> {
        if self.watches.is_empty() {
            return Vec::new();
        }
        let from = self.watches.range((id, PresentityKey::restored(""))..);
        from.map(|(watch, _)| watch).take_while(|watch| watch.0 == id).cloned().collect()
    }
}

#[cfg(test)]
mod tests;
