//! Reads the vouches of a user: from this replica, or by a call to the user's group.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use placement::{PresentityKey, Slot};
use sip::control::VouchFlaw;
use sip::{FlowToken, Instant, NameAddr};
use tracing::debug;

use crate::api::{ApiReply, ApiRequest, UserVouches};
use crate::context::Context;
use crate::exchange::{CallNumber, CallResult, RoutedAnswer, RoutedCall};
use crate::shard::route_flow;

/// Each [`Self::start`] leads to one result of [`Self::poll`], which has no vouches if the group did not answer. The caller limits the
/// open lookups.
pub(crate) struct VouchLookups<T> {
    open: BTreeMap<CallNumber, Lookup<T>>,
    results: VecDeque<(T, Option<UserVouches>)>,
}

struct Lookup<T> {
    purpose: T,
    address: PresentityKey,
    /// The group of an alias has named `address` as the main address.
    is_resolved: bool,
    deadline: Instant,
}

const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// The users that [`unvouched`] names for each domain and flaw, and in all.
const MAX_EXAMPLES: usize = 3;
const MAX_ALL_EXAMPLES: usize = 4_096;

impl<T> VouchLookups<T> {
    pub fn start(&mut self, cx: &mut Context<'_>, address: PresentityKey, purpose: T) {
        let deadline = cx.now.monotonic + ANSWER_TIMEOUT;
        self.ask(cx, Lookup { purpose, address, is_resolved: false, deadline });
    }

    /// Returns whether the call was one of these lookups.
    pub fn handle_answer(&mut self, cx: &mut Context<'_>, number: CallNumber, result: &CallResult) -> bool {
        let Some(lookup) = self.open.remove(&number) else { return false };
        if let Ok(RoutedAnswer::Api(reply)) = result
            && let ApiReply::Vouches(vouches) = &**reply
        {
            self.finish(cx, lookup, vouches.clone());
        } else {
            debug!(user = %lookup.address, ?result, "A group has not named the vouches of a user");
            self.results.push_back((lookup.purpose, None));
        }
        true
    }

    pub fn handle_timeout(&mut self, now: Instant) {
        for (_, lookup) in self.open.extract_if(.., |_, lookup| lookup.deadline <= now) {
            debug!(user = %lookup.address, "The call for the vouches of a user has timed out");
            self.results.push_back((lookup.purpose, None));
        }
    }

    pub fn poll(&mut self) -> Option<(T, Option<UserVouches>)> {
        self.results.pop_front()
    }

    pub fn open_count(&self) -> usize {
        self.open.len()
    }

    fn ask(&mut self, cx: &mut Context<'_>, lookup: Lookup<T>) {
        if cx.env.holds(&lookup.address) {
            let vouches = stored(cx, &lookup.address);
            return self.finish(cx, lookup, vouches);
        }
        let group = cx.env.slots.group_of(Slot::of(&lookup.address));
        let call = RoutedCall::Api(Box::new(ApiRequest::Vouches(lookup.address.clone())));
        self.open.insert(cx.outbox.call(group, call), lookup);
    }

    fn finish(&mut self, cx: &mut Context<'_>, lookup: Lookup<T>, vouches: UserVouches) {
        if vouches.user == lookup.address || lookup.is_resolved {
            self.results.push_back((lookup.purpose, Some(vouches)));
        } else {
            self.ask(cx, Lookup { address: vouches.user, is_resolved: true, ..lookup });
        }
    }
}

impl<T> Default for VouchLookups<T> {
    fn default() -> VouchLookups<T> {
        VouchLookups { open: BTreeMap::new(), results: VecDeque::new() }
    }
}

impl UserVouches {
    pub(crate) fn covers(&self, flow: &FlowToken) -> bool {
        self.route_of(flow).is_some()
    }

    /// Returns the realm with which the phone of a flow has registered, unless that is its domain.
    pub(crate) fn realm_of(&self, flow: &FlowToken) -> Option<String> {
        NameAddr::parse(self.route_of(flow)?.as_bytes())?.params.unquoted("realm").map(String::from)
    }

    fn route_of(&self, flow: &FlowToken) -> Option<&String> {
        self.routes.iter().rfind(|route| route_flow(route).is_some_and(|vouched| vouched.has_socket_of(flow)))
    }
}

/// Returns the vouches for an address of this group. The report of a registration under an alias has left a copy of the main address here.
pub(crate) fn stored(cx: &Context<'_>, address: &PresentityKey) -> UserVouches {
    let user = cx.shard.main_address(address.as_str()).unwrap_or(address);
    UserVouches { user: user.clone(), routes: cx.shard.vouched_routes(user), is_current: cx.now.has_lease() }
}

/// Returns some users of these domains whose phones are registered without a vouch. Reads all presentities.
pub(crate) fn unvouched(cx: &Context<'_>, domains: &[String]) -> Vec<(PresentityKey, VouchFlaw)> {
    let mut flaws_by_domain: BTreeMap<&str, Vec<VouchFlaw>> =
        domains.iter().map(|domain| (domain.as_str(), Vec::new())).collect();
    let mut examples = Vec::new();
    for (user, state) in cx.shard.presentities() {
        let Some(flaw) = state.bindings.iter().find_map(|binding| binding.report.as_ref()?.vouch?.flaw)
        else {
            continue;
        };
        let Some(flaws) = flaws_by_domain.get_mut(user.domain()) else { continue };
        let has_room = flaws.iter().filter(|known| **known == flaw).count() < MAX_EXAMPLES;
        if has_room && examples.len() < MAX_ALL_EXAMPLES {
            flaws.push(flaw);
            examples.push((user.clone(), flaw));
        }
    }
    examples
}
