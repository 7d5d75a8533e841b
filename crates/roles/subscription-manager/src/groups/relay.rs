//! Lets a manager use the groups that it does not hold.
//!
//! Each such group has a relay (`follower`) in the place of its driver, with one stream to a holder (`holder`). Requests of phones and of the
//! API, and the questions of lists, go there. What the agents of a manager report to each other comes back, with the changes for the record
//! and the stored connectors and PBXs. So any manager answers any request, and has the whole record.

mod follower;
pub mod holder;
mod passed_requests;

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use cluster::Members;
use placement::{Directory, GroupId, NodeId, Slot};
use presence_agent::SharedAccounts;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio_util::sync::{CancellationToken, DropGuard};
use tonic::Status;

use self::follower::Relay;
use crate::config::LinkLimits;
use crate::groups::driver::Neighbours;

/// One message has all lists of a group.
pub const MAX_MESSAGE: usize = 1 << 30;
/// The interval at which drivers are checked for being ready.
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// Starts and ends the relays of a manager.
pub struct Relays {
    neighbours: Neighbours,
    members: Members,
    accounts: SharedAccounts,
    limits: LinkLimits,
    running: BTreeMap<GroupId, DropGuard>,
}

impl Relays {
    /// Call it before any input is routed.
    pub fn start(
        neighbours: Neighbours,
        members: Members,
        accounts: SharedAccounts,
        limits: LinkLimits,
    ) -> Relays {
        let mut relays = Relays { neighbours, members, accounts, limits, running: BTreeMap::new() };
        relays.follow();
        relays
    }

    /// Runs until it is aborted.
    pub async fn run(mut self) {
        let mut directory = self.neighbours.directory.clone();
        let _ = directory.wait_for(|directory| directory.is_placed()).await;
        loop {
            self.follow();
            let _ = tokio::time::timeout(LOOK_EVERY, directory.changed()).await;
        }
    }

    fn follow(&mut self) {
        let (directory, me) = (self.neighbours.directory.borrow().clone(), self.neighbours.system.node());
        if !directory.is_placed() && self.running.is_empty() || directory.standby.contains(&me) {
            return;
        }
        let (demux, mut new) = (&self.neighbours.demux, Vec::new());
        demux.place(|routes| {
            routes.slots = routes.slots.with_moved(Slot::all().zip(directory.slots.iter()));
            routes.groups.retain(|group, driver| match driver.has_started() {
                true => !driver.inputs.is_closed(),
                false => directory.holds(me, *group),
            });
            for group in routes.slots.groups() {
                let driver = routes.groups.get(&group);
                let is_here = match directory.holders_of(group) {
                    Some(holders) => {
                        holders.voters.contains(&me) && driver.is_some_and(|driver| driver.is_ready())
                    }
                    None => driver.is_some(),
                };
                if is_here {
                    self.running.remove(&group);
                    routes.relays.remove(&group);
                } else if !self.running.contains_key(&group) {
                    new.push((
                        group,
                        routes.relays.entry(group).or_insert_with(|| demux.new_relay()).clone(),
                    ));
                }
            }
        });
        for (group, handle) in new {
            let stop = CancellationToken::new();
            let relay = Relay::new(
                group,
                handle,
                self.neighbours.clone(),
                (self.members.clone(), self.accounts.clone()),
                self.limits,
            );
            tokio::spawn(relay.run(stop.clone()));
            self.running.insert(group, stop.drop_guard());
        }
    }
}

/// Returns the other holders of a group in the order in which `me` tries them. Managers begin at different ones.
fn holders_in_order(directory: &Directory, group: GroupId, me: NodeId) -> Vec<NodeId> {
    let mut holders: Vec<_> =
        directory.active().filter(|node| *node != me && directory.holds(*node, group)).collect();
    let first = directory.active().position(|node| node == me).unwrap_or(0) + group.0 as usize;
    let count = holders.len().max(1);
    holders.rotate_left(first % count);
    holders.sort_by_key(|node| directory.withdrawn_from(group).any(|withdrawn| withdrawn == *node));
    holders
}

/// Returns the holders to which `me` should change from `holder`: none unless that one is drained or gives the group away.
fn successors(directory: &Directory, group: GroupId, me: NodeId, holder: NodeId) -> Vec<NodeId> {
    let stays = |node: &NodeId| directory.withdrawn_from(group).all(|withdrawn| withdrawn != *node);
    holders_in_order(directory, group, me).into_iter().filter(|node| stays(node) && !stays(&holder)).collect()
}

/// Writes the names of fields, so that neighbouring releases read each other's values.
fn encode(value: &impl Serialize) -> Result<Bytes, Status> {
    rmp_serde::to_vec_named(value).map(Bytes::from).map_err(|error| Status::internal(error.to_string()))
}

fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Status> {
    rmp_serde::from_slice(bytes).map_err(|error| {
        Status::invalid_argument(format!("a value of another manager cannot be read: {error}"))
    })
}
