//! Lets the subscriptions of a phone in all groups follow it to a new flow, and those of a flow to a new dispatcher.
//!
//! A flow moves when its phone has answered the probe of another dispatcher, as after a balancer has lost the first one. All replicas get
//! that sign. Each replica keeps the move until no subscription is left on the old route, and whichever leads proposes it.
//!
//! A phone moves when it registers over a new flow. Only the group of the user sees the REGISTER, and reports the move. The owner of each
//! subscription then checks the old flow (`notifier::old_flows`); below level 6 the leader proposes the move without a check. If a report
//! is lost, the phone's refreshes move the subscriptions.
//!
//! A SUBSCRIBE that the phone has sent before its move may be stored after the move, as when it waits in a burst. So a move also applies to
//! the subscriptions that are stored, or get another owner, during the time of a transaction after it.
//!
//! An outage may last longer than a registration, and subscriptions last longer still. So each replica remembers the bindings that have
//! ended, and reports the move when such a phone returns.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use limits::Cache;
use placement::PresentityKey;
use presence::registration::{Binding, Bindings};
use proto::v1;
use proto::v1::command::Kind;
use sip::{FlowToken, Instant};

use crate::context::Context;
use crate::shard::{Shard, SubscriptionId, dispatcher_route, route_flow};

#[derive(Clone, Debug)]
pub(crate) struct MovedPhones {
    /// The latest move of each phone, by user.
    moves: BTreeMap<PresentityKey, Vec<Move>>,
    /// The users whose moves are new, or have not been checked in this round.
    unchecked: BTreeSet<PresentityKey>,
    next_round: Instant,
    /// The moves of REGISTERs that a request of the phone may still follow.
    recent: Cache<PresentityKey, Vec<v1::MovePhone>>,
    recent_aged_at: Instant,
    /// The bindings that have ended, oldest first.
    former: Cache<PresentityKey, Vec<Binding>>,
    former_aged_at: Instant,
}

#[derive(Clone, Debug)]
struct Move {
    old_routes: Vec<String>,
    route: String,
    propose_at: Instant,
}

/// The time in which the old flow of a phone must accept a NOTIFY to keep its subscription. It allows for one retransmission (Timer E).
pub(crate) const OLD_FLOW_CHECK: Duration = Duration::from_secs(1);
/// The most phones of a user, and the most old routes of a phone. A user has at most half as many bindings.
const MAX_MOVES: usize = 32;
/// The users of one flow that move with one sign. A proxy with more sends further signs.
const MOVED_PER_SIGN: usize = 10_000;
const USERS_PER_TICK: usize = 1_024;
/// How often a move is checked and proposed, until no subscription is left on its old route.
const ROUND: Duration = Duration::from_secs(1);
/// A recent move is remembered for one or two such periods. A request is stored within Timer F, or not at all.
const RECENT_PERIOD: Duration = Duration::from_secs(32);
/// The users with former bindings, and those with recent moves. Above: the lamps of the others follow their phones with their refreshes.
const MAX_FORMER: usize = 131_072;
/// A former binding is remembered for one or two such periods. Most subscriptions last an hour at most.
const FORMER_PERIOD: Duration = Duration::from_secs(3_600);

impl Default for MovedPhones {
    fn default() -> MovedPhones {
        MovedPhones {
            moves: BTreeMap::new(),
            unchecked: BTreeSet::new(),
            next_round: Instant(0),
            recent: Cache::new(MAX_FORMER),
            recent_aged_at: Instant(0),
            former: Cache::new(MAX_FORMER),
            former_aged_at: Instant(0),
        }
    }
}

impl MovedPhones {
    pub fn remember(&mut self, user: PresentityKey, ended: Binding) {
        let former = self.former.get_or_default(user);
        if former.len() >= Bindings::MAX {
            former.remove(0);
        }
        former.push(ended);
    }

    /// Returns the move of each phone that has returned over another flow than that of its former binding.
    pub fn take_returned(&mut self, shard: &Shard, user: &PresentityKey) -> Vec<v1::MovePhone> {
        let mut moves = Vec::new();
        let Some((former, state)) = self.former.get(user).zip(shard.presentity(user)) else { return moves };
        for new in state.bindings.iter() {
            let returned =
                former.extract_if(.., |old| old.is_of_phone(&new.call_id, &new.instance, new.reg_id));
            // Phones behind a proxy share a flow, so a flow that a binding uses is not left.
            let is_used = |old: &Binding| {
                state.bindings.iter().any(|binding| route_flow(&binding.route) == route_flow(&old.route))
            };
            let old_routes: Vec<_> =
                returned.filter(|old| !is_used(old)).map(|old| old.route.into()).collect();
            // The order of further hops in a dialog would be unknown.
            if !old_routes.is_empty() && !new.route.contains(',') {
                moves.push(v1::MovePhone {
                    user: user.to_string(),
                    old_routes,
                    route: new.route.to_string(),
                    subscriptions: Vec::new(),
                });
            }
        }
        moves
    }

    /// Returns the recent move by which the phone of a subscription has left its flow.
    pub fn recent_move(&self, shard: &Shard, id: SubscriptionId) -> Option<v1::MovePhone> {
        if self.recent.is_empty() {
            return None;
        }
        let dialog = &shard.subscription(id)?.dialog;
        let flow = dialog.flow();
        self.recent.peek(dialog.watcher())?.iter().find(|moved| leaves(moved, flow)).cloned()
    }

    /// A phone that returns to a flow ends the move away from that flow.
    pub fn add_recent(&mut self, moved: v1::MovePhone) {
        let recent = self.recent.get_or_default(PresentityKey::restored(&moved.user));
        recent.retain(|earlier| !leaves(earlier, route_flow(&moved.route)));
        recent.insert(0, moved);
        recent.truncate(MAX_MOVES);
    }

    /// Adds a move that the leader is to propose. A move that continues an earlier one replaces it.
    pub fn add(&mut self, v1::MovePhone { user, old_routes, route, .. }: v1::MovePhone) {
        let user = PresentityKey::restored(&user);
        self.unchecked.insert(user.clone());
        let moves = self.moves.entry(user).or_default();
        let old_flows: Vec<_> = old_routes.iter().map(|old| route_flow(old)).collect();
        let earlier = moves.extract_if(.., |earlier| old_flows.contains(&route_flow(&earlier.route)));
        let mut all: Vec<_> = earlier.flat_map(|earlier| earlier.old_routes).collect();
        all.retain(|old| !old_flows.contains(&route_flow(old)));
        all.extend(old_routes);
        all.truncate(MAX_MOVES);
        moves.insert(0, Move { old_routes: all, route, propose_at: Instant(0) });
        moves.truncate(MAX_MOVES);
    }

    /// Adds the moves for a flow whose phone has answered the probe of `dispatcher`.
    pub fn follow_flow(&mut self, cx: &mut Context<'_>, flow: &FlowToken, dispatcher: SocketAddr) {
        let users: BTreeSet<_> = cx.shard.watchers_elsewhere(flow, dispatcher).take(MOVED_PER_SIGN).collect();
        if users.is_empty() {
            return;
        }
        let route = dispatcher_route(&flow.seal(&cx.keys.flow), dispatcher);
        for user in users {
            self.add(v1::MovePhone {
                user: user.to_owned(),
                old_routes: vec![route.clone()],
                route: route.clone(),
                subscriptions: Vec::new(),
            });
        }
        cx.outbox.tick_now();
    }

    pub fn is_empty(&self) -> bool {
        self.moves.is_empty()
    }

    pub fn tick(&mut self, cx: &mut Context<'_>, leads: bool) {
        let now = cx.now.monotonic;
        if now - self.recent_aged_at >= RECENT_PERIOD {
            self.recent.age();
            self.recent_aged_at = now;
        }
        if now - self.former_aged_at >= FORMER_PERIOD {
            self.former.age();
            self.former_aged_at = now;
        }
        // Without a lease this replica may be behind the log, and would find every move undone. After the loss of a dispatcher these are
        // the moves of all its phones, and checking them would take the time that the replica needs to catch up.
        if cx.now.has_lease() {
            self.check_moves(cx, leads);
        }
    }

    /// Drops the moves that are done. The leader proposes the others.
    fn check_moves(&mut self, cx: &mut Context<'_>, leads: bool) {
        let now = cx.now.monotonic;
        if self.next_round <= now {
            self.next_round = now + ROUND;
            self.unchecked.extend(self.moves.keys().cloned());
        }
        for user in std::iter::from_fn(|| self.unchecked.pop_first()).take(USERS_PER_TICK) {
            let Some(moves) = self.moves.get_mut(&user) else { continue };
            moves.retain(|moved| cx.shard.would_move(&moved.command(&user)));
            for moved in moves.iter_mut().filter(|moved| leads && moved.propose_at <= now) {
                moved.propose_at = now + ROUND;
                cx.outbox.propose_repair(Kind::MovePhone(moved.command(&user)));
            }
            if moves.is_empty() {
                self.moves.remove(&user);
            }
        }
    }
}

impl Move {
    fn command(&self, user: &PresentityKey) -> v1::MovePhone {
        v1::MovePhone {
            user: user.to_string(),
            old_routes: self.old_routes.clone(),
            route: self.route.clone(),
            subscriptions: Vec::new(),
        }
    }
}

fn leaves(moved: &v1::MovePhone, flow: Option<FlowToken>) -> bool {
    moved.old_routes.iter().any(|old| route_flow(old) == flow)
}

#[cfg(test)]
mod tests {
    use placement::GroupId;
    use sip::Transport;

    use super::*;
    use crate::agent::testing::{Manager, config, now};
    use crate::context::AgentOutput;
    use crate::exchange::{FromRouter, ToRouter};
    use crate::values::Now;

    const ADDRESS: &str = "192.0.2.7:5060";

    #[test]
    fn a_subscription_in_another_group_follows_its_phone_after_a_second_of_silence() {
        for (connections, expected) in [(&[2][..], 2), (&[2, 3], 3), (&[2, 1], 1)] {
            let [mut of_user, mut other] = [(); 2].map(|()| Manager::start(config(false), None));
            of_user.receive(FromRouter::BeginAgain);
            // The second subscription is that of another phone.
            for connection in [1, 9] {
                assert_eq!(other.request("SUBSCRIBE sip:bob@lab.test", &over(connection), ""), 200);
            }

            for connection in [1].iter().chain(connections) {
                let headers =
                    format!("Call-ID: phone\r\n{}", over(*connection).replacen("Record-Route", "Path", 1));
                assert_eq!(of_user.request("REGISTER sip:lab.test", &headers, ""), 200);
                for message in of_user.routed.drain(..) {
                    if let ToRouter::Publish(updates) = message {
                        other.receive(FromRouter::Feed(GroupId(2), updates));
                    }
                }
            }

            assert_eq!(connections_at(&mut other, 900), [1, 9]);
            assert_eq!(connections_at(&mut other, 1_000), [expected, 9]);
        }
    }

    #[test]
    fn a_subscription_that_is_stored_after_the_move_of_its_phone_follows_too() {
        for (connections, expected) in [(&[1, 2][..], 2), (&[1, 2, 1], 1)] {
            let mut manager = Manager::start(config(false), None);
            for connection in connections {
                let path = over(*connection).replacen("Record-Route", "Path", 1);
                assert_eq!(
                    manager.request("REGISTER sip:lab.test", &format!("Call-ID: phone\r\n{path}"), ""),
                    200
                );
            }

            assert_eq!(manager.request("SUBSCRIBE sip:bob@lab.test", &over(1), ""), 200);

            assert_eq!(connections_at(&mut manager, 1_000), [expected]);
        }
    }

    #[test]
    fn a_move_is_checked_once_in_a_round_and_only_with_a_lease() {
        let mut manager = Manager::start(config(false), None);
        assert_eq!(manager.request("SUBSCRIBE sip:bob@lab.test", &over(1), ""), 200);
        let mut phones = MovedPhones::default();
        let user = "bob@lab.test".into();
        phones.add(v1::MovePhone { user, old_routes: vec![route(1)], route: route(2), ..Default::default() });

        // The replica follows at its first tick. From then on it leads, so a proposal shows a check.
        let proposes = [(0, true), (900, true), (1_000, false), (1_100, true)].map(|(time, has_lease)| {
            manager.with_context(|cx| {
                cx.now.monotonic = Instant(time);
                cx.now.lease = Instant(if has_lease { u64::MAX } else { 0 });
                phones.tick(cx, time > 0);
                cx.outbox.poll_output().is_some()
            })
        });

        assert_eq!(proposes, [false, false, false, true]);
    }

    #[test]
    fn a_move_is_not_proposed_again_while_its_command_waits_for_a_slow_log() {
        let mut manager = Manager::start(config(false), None);
        assert_eq!(manager.request("SUBSCRIBE sip:bob@lab.test", &over(1), ""), 200);
        let mut phones = MovedPhones::default();
        let user = "bob@lab.test".into();
        phones.add(v1::MovePhone { user, old_routes: vec![route(1)], route: route(2), ..Default::default() });
        let mut proposal_at = |manager: &mut Manager, time| {
            manager.with_context(|cx| {
                cx.now.monotonic = Instant(time);
                phones.tick(cx, true);
                match cx.outbox.poll_output() {
                    Some(AgentOutput::Propose { ticket, .. }) => Some(ticket),
                    _ => None,
                }
            })
        };
        let ticket = proposal_at(&mut manager, 0).unwrap();

        assert_eq!(proposal_at(&mut manager, 5_000), None);
        manager.agent.handle_lost(ticket, now());
        assert!(proposal_at(&mut manager, 6_000).is_some());
    }

    fn over(connection: u64) -> String {
        let route = route(connection);
        format!(
            "P-Asserted-Identity: <sip:bob@lab.test>\r\nRecord-Route: {route}\r\nRecord-Route: <sip:{ADDRESS};lr>\r\n"
        )
    }

    fn route(connection: u64) -> String {
        let address = ADDRESS.parse().unwrap();
        let flow = FlowToken { transport: Transport::Tcp, listener: address, remote: address, connection };
        let token = flow.seal(&config(false).secret.derive("flow"));
        format!("<sip:{token}@10.0.0.1:7000;transport=tcp;lr>")
    }

    fn connections_at(manager: &mut Manager, time: u64) -> Vec<u64> {
        manager.agent.handle_timeout(Now { monotonic: Instant(time), ..now() }, None);
        manager.perform();
        let mut connections: Vec<_> = manager.with_context(|cx| {
            let flow = |id| route_flow(cx.shard.subscription(id)?.dialog.route_set().next()?);
            cx.shard.subscriptions_of("bob@lab.test").filter_map(flow).map(|flow| flow.connection).collect()
        });
        connections.sort_unstable();
        connections
    }
}
