//! Starts the groups that splits and moves bring to this node, and removes those that have moved away.

use std::time::Duration;

use futures_util::FutureExt;
use placement::{GroupId, Topology};
use tokio::sync::mpsc;
use tracing::info;

use crate::control::member_sync::{self, MemberSync};
use crate::events::GroupEvents;
use crate::groups::Group;
use crate::groups::open_groups::first_snapshot::ChildStart;
use crate::groups::open_groups::{GroupStarter, presence_groups};
use crate::planted::Planted;
use crate::raft::applier::NewChild;
use crate::raft::group::RaftGroup;
use crate::start_error::StartError;

const LOOK_EVERY: Duration = Duration::from_millis(200);

pub struct Opener {
    pub made: mpsc::UnboundedReceiver<NewChild>,
    pub guide: MemberSync,
    /// To the consumer.
    pub opened: mpsc::UnboundedSender<(Group, GroupEvents)>,
}

pub enum Change {
    /// This node has applied a split.
    Made(Box<NewChild>),
    /// The leader of the group will send its state.
    Missing(GroupId),
    Left(GroupId),
}

impl Opener {
    /// Waits for a group that is to be started or removed. Can be cancelled.
    pub async fn next(&mut self) -> Change {
        let mut alarm = self.guide.local.alarm(LOOK_EVERY);
        loop {
            let topology = self.guide.local.topology();
            // A parent sends its child before it reports the split, so the channel is read second.
            let due = self.due(&topology);
            match (self.made.try_recv(), due) {
                (Ok(made), _) => return Change::Made(Box::new(made)),
                (_, Some(change)) => return change,
                (_, None) => {}
            }
            if self.has_planned_groups(&topology) {
                alarm.rest();
            }
            tokio::select! {
                Some(made) = self.made.recv() => return Change::Made(Box::new(made)),
                () = alarm.next() => {}
            }
        }
    }

    fn has_planned_groups(&self, topology: &Topology) -> bool {
        let me = self.guide.local.identity().id;
        let is_as_planned = |group| self.guide.groups.get(group).is_some() == topology.holds(me, group);
        presence_groups(topology).into_iter().all(is_as_planned)
    }

    fn due(&self, topology: &Topology) -> Option<Change> {
        if topology.children().next().is_none() && topology.copies == 0 {
            return None;
        }
        let me = self.guide.local.identity().id;
        let groups = &self.guide.groups;
        let awaits_parent = |group: GroupId| {
            let parent = topology.children().find(|(child, _)| *child == group).map(|(_, parent)| parent);
            parent.is_some_and(|parent| match groups.get(parent) {
                Some(parent) => !parent.progress().has_split_off(group),
                None => topology.holds(me, parent),
            })
        };
        presence_groups(topology).into_iter().find_map(|group| {
            match (groups.get(group), topology.holds(me, group)) {
                (Some(open), false) if may_leave(&open) => Some(Change::Left(group)),
                (None, true) if topology.is_moving(group) || !awaits_parent(group) => {
                    Some(Change::Missing(group))
                }
                _ => None,
            }
        })
    }

    pub async fn perform(&mut self, change: Change, starter: &mut GroupStarter) -> Result<(), StartError> {
        let (id, child) = match change {
            Change::Left(id) => {
                starter.remove(id).await?;
                info!(group = %id, "Removed the copy of a group that has moved to other managers");
                return Ok(());
            }
            Change::Missing(id) => (id, None),
            Change::Made(made) => {
                let NewChild { id, parent, index, is_parent_pinned, header, first_state } = *made;
                let first_state = first_state.await;
                let parent = starter.groups.get(parent);
                // The parent has moved away meanwhile.
                let Some(parent) = parent else { return Ok(()) };
                let reason = "this node was stopping".to_owned();
                let first_state = first_state.map_err(|_| StartError::Group { group: id, reason })?;
                parent.leader_state().split_performed(id);
                let child = ChildStart { parent, index, is_parent_pinned, header, first_state };
                if !starter.needs_child(id) {
                    child.discard();
                    return Ok(());
                }
                (id, Some(child))
            }
        };
        let (group, events) = starter.start(id, child).await?;
        starter
            .tasks_of(id)
            .spawn(member_sync::sync_members(group.raft().clone(), self.guide.clone()).boxed());
        info!(group = %id, "Started a group that is new at this manager");
        // Without a receiver the node is stopping.
        let _ = self.opened.send((group, events));
        Ok(())
    }
}

/// Both groups of a split stay until the child has a snapshot: the child needs the files of the parent, and unpins them only then.
fn may_leave(group: &RaftGroup) -> bool {
    let is_needed = group.snapshots().is_pinned() && !Planted::PinnedParentLeaves.is_on();
    !is_needed && !group.snapshots().lacks_first()
}
