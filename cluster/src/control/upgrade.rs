//! The upgrade of a cluster to a newer release: raises the level, which determines what the logs may contain.
//!
//! While members of two releases run, the cluster stays at the level of the older one, and each member can go back to
//! the older release. An operator raises the level, or `raise_in_time` does after a trial period. Older builds cannot
//! take part afterwards, so the change (`LevelRaised`) is proposed only while every member answers, and refused in
//! the log if a member has restarted in between.
//!
//! A build does not serve below the level of the previous release. A cluster stands there if it has skipped a release, and then raises
//! itself to that level as soon as every member answers. A silent member may run an older build, which the change would exclude without
//! an operator's consent. So the cluster waits for that member, or for `ctl upgrade finish`.

use std::time::Duration;

use placement::NodeId;
use placement::topology::{ChangeRefused, TopologyChange};
use tokio::time::Instant;
use tracing::{debug, info, warn};

use crate::config::{Levels, lowest_level};
use crate::control::keeper::{self, ChangeOutcome};
use crate::control::members::Members;
use crate::groups::Group;
use crate::membership::node_info::answer_by;

/// What the build of each member supports at one moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpgradeStatus {
    /// The cluster's present level.
    pub level: u32,
    /// Version of the topology with these members.
    version: u64,
    /// The lowest level at which this node serves.
    lowest: u32,
    pub members: Vec<MemberSupport>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberSupport {
    pub node: NodeId,
    pub name: String,
    /// The highest level that its build supports, or why it does not answer.
    pub supports: Result<u32, String>,
}

/// Why the level is not raised.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotRaised {
    #[error("the cluster stays at level {level}: {}", members.join("; "))]
    Prevented { level: u32, members: Vec<String> },
    #[error("a member started or changed in the meantime; try again")]
    Overtaken,
    #[error("no majority of the managers committed the change in time; try again")]
    NotCommitted,
}

/// Since when all members have supported a higher level.
#[derive(Debug, Default)]
struct Trial {
    since: Option<Instant>,
}

/// For so long `finish_upgrade` asks the members again after a change of the topology.
const REPEAT_FOR: Duration = Duration::from_millis(1500);
/// Interval at which the members are asked during a trial period.
const LOOK_EVERY: Duration = Duration::from_secs(10);
/// The same while the level is too low to serve.
const ASK_EVERY: Duration = Duration::from_millis(200);
/// Managers that are started together answer within this time, so a shorter wait is not logged.
const WARN_AFTER: Duration = Duration::from_secs(5);

impl Members {
    /// Asks every member; takes as long as the slowest answer, at most 0.5 s.
    pub async fn upgrade_status(&self) -> UpgradeStatus {
        let me = self.local.info();
        let topology = self.local.topology();
        let answers = self.discovery.ask_members(&self.local).await;
        let members = topology.members.iter().map(|(node, member)| {
            let supports = if *node == me.id {
                Ok(me.supports)
            } else {
                answer_by(&answers, *node, &member.name).map(|info| info.supports)
            };
            MemberSupport { node: *node, name: member.name.clone(), supports }
        });
        UpgradeStatus {
            level: topology.level,
            version: topology.version,
            lowest: lowest_level(me.supports),
            members: members.collect(),
        }
    }

    /// Raises the level to [`UpgradeStatus::next_level`]. Returns the cluster's level afterwards.
    pub async fn finish_upgrade(&self) -> Result<u32, NotRaised> {
        let deadline = Instant::now() + REPEAT_FOR;
        let mut topology = self.local.watch_topology();
        loop {
            let status = self.upgrade_status().await;
            let Some(level) = status.next_level()? else { return Ok(status.level) };
            let result = self.raise_level(&status, level).await;
            if result != Err(NotRaised::Overtaken) || Instant::now() >= deadline {
                return result;
            }
            // A manager serves before its start is in the topology. It may have started with an older build, so the members are asked again.
            let changed = topology.wait_for(|topology| topology.version > status.version);
            if tokio::time::timeout_at(deadline, changed).await.is_err() {
                return result;
            }
        }
    }

    /// Returns when the cluster has a level at which this node serves. The leader of the system group raises the level.
    async fn reach_lowest_level(&self, system: &Group) {
        let begun = Instant::now();
        let mut reported = Vec::new();
        while self.local.is_level_too_low() {
            let status = self.upgrade_status().await;
            let awaited = status.awaited_members();
            if awaited.is_empty() && system.is_leader() {
                match self.raise_level(&status, status.lowest).await {
                    Ok(level) => {
                        info!(level, "Raised the cluster to the lowest level at which this release serves")
                    }
                    Err(reason) => debug!(%reason, "The level is still too low to serve"),
                }
            } else if !awaited.is_empty() && awaited != reported && begun.elapsed() >= WARN_AFTER {
                warn!(
                    level = status.level,
                    needed = status.lowest,
                    managers = awaited.join(", "),
                    "The cluster does not serve until its level is raised. Start this release at the named managers; if they are \
                     lost, run `vedette ctl upgrade finish`"
                );
                reported = awaited;
            }
            tokio::time::sleep(ASK_EVERY).await;
        }
    }

    async fn raise_level(&self, status: &UpgradeStatus, level: u32) -> Result<u32, NotRaised> {
        let change = TopologyChange::LevelRaised { version: status.version, level };
        match self.commit(change).await {
            ChangeOutcome::Committed(Ok(())) => {}
            ChangeOutcome::Committed(Err(ChangeRefused::Overtaken)) => return Err(NotRaised::Overtaken),
            _ => return Err(NotRaised::NotCommitted),
        }
        // The topology is published a moment after the commit.
        let mut topology = self.local.watch_topology();
        let raised = topology.wait_for(|topology| topology.level >= level);
        match tokio::time::timeout(keeper::COMMIT_WAIT, raised).await {
            Ok(Ok(topology)) => Ok(topology.level),
            _ => Err(NotRaised::NotCommitted),
        }
    }
}

impl UpgradeStatus {
    /// Returns the level that an operator can raise the cluster to, or `None` if no member supports a higher one. That is the highest
    /// level that every member supports; with a silent member only the level that the cluster needs to serve.
    pub fn next_level(&self) -> Result<Option<u32>, NotRaised> {
        let supported = || self.members.iter().filter_map(|member| member.supports.as_ref().ok().copied());
        if supported().max().is_none_or(|highest| highest <= self.level) {
            return Ok(None);
        }
        let members: Vec<_> = self.members.iter().filter_map(|member| member.prevents(self.level)).collect();
        if members.is_empty() {
            Ok(supported().min())
        } else if self.level < self.lowest && supported().all(|supports| supports >= self.lowest) {
            Ok(Some(self.lowest))
        } else {
            Err(NotRaised::Prevented { level: self.level, members })
        }
    }

    /// Returns the names of the members that are silent or run an older release.
    fn awaited_members(&self) -> Vec<String> {
        let is_new =
            |member: &MemberSupport| member.supports.as_ref().is_ok_and(|supports| *supports > self.lowest);
        self.members.iter().filter(|member| !is_new(member)).map(|member| member.name.clone()).collect()
    }

    fn has_older_build(&self) -> bool {
        self.members
            .iter()
            .any(|member| member.supports.as_ref().is_ok_and(|supports| *supports <= self.level))
    }
}

impl MemberSupport {
    /// Returns why this member prevents a level above `level`, if it does.
    fn prevents(&self, level: u32) -> Option<String> {
        match &self.supports {
            Ok(supports) if *supports > level => None,
            Ok(supports) => {
                Some(format!("{} runs an older release, which supports level {supports}", self.name))
            }
            Err(reason) => Some(format!("{} {reason}", self.name)),
        }
    }
}

impl Trial {
    /// Returns whether all members have supported a higher level for `length`. A member that does not answer, as
    /// during a restart, does not reset the time; one with an older build does.
    fn is_over(&mut self, status: &UpgradeStatus, length: Duration, now: Instant) -> bool {
        match status.next_level() {
            Ok(Some(_)) => now.saturating_duration_since(*self.since.get_or_insert(now)) >= length,
            _ => {
                if status.has_older_build() {
                    self.since = None;
                }
                false
            }
        }
    }
}

/// Raises a level that is too low to serve. Then raises the level when every member has supported a higher one for the trial period
/// in `levels`. Every node measures the period, so a new leader does not start it again; the leader of the system group raises the
/// level. Never returns.
pub async fn raise_in_time(members: Members, system: Group, levels: Levels) {
    let (Levels { supports, raise_after }, mut topology) = (levels, members.local.watch_topology());
    let mut trial = Trial::default();
    let length = raise_after.unwrap_or(Duration::MAX);
    loop {
        // It cannot be closed: `members` holds its sender.
        let _ = topology.wait_for(|topology| topology.is_bootstrapped() && topology.level < supports).await;
        members.reach_lowest_level(&system).await;
        tokio::time::sleep(LOOK_EVERY.min(length)).await;
        let status = members.upgrade_status().await;
        let is_first = trial.since.is_none();
        let is_over = trial.is_over(&status, length, Instant::now());
        if is_first && trial.since.is_some() {
            let after =
                raise_after.map_or_else(|| "never".to_owned(), |after| format!("{} s", after.as_secs()));
            info!(
                level = status.level,
                by_itself_after = after,
                "Every manager runs a newer release; `vedette ctl upgrade finish` raises the cluster's level. Until then \
                 each can go back to the older release"
            );
        }
        if is_over && system.is_leader() {
            match members.finish_upgrade().await {
                Ok(level) => info!(level, "Finished the upgrade after its trial period"),
                Err(reason) => warn!(%reason, "The upgrade is not finished yet"),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_level_rises_to_what_every_member_supports() {
        assert_eq!(status(1, &[Ok(2), Ok(2), Ok(2)]).next_level(), Ok(Some(2)));
        assert_eq!(status(1, &[Ok(3), Ok(2), Ok(4)]).next_level(), Ok(Some(2)));
        assert_eq!(status(2, &[Ok(2), Ok(2), Ok(2)]).next_level(), Ok(None));
        assert_eq!(status(1, &[Ok(1), Err("does not answer")]).next_level(), Ok(None));
    }

    #[test]
    fn older_and_silent_members_prevent_it_and_are_named() {
        let refused = status(1, &[Ok(2), Ok(1), Err("does not answer at h:3: connection refused")]);

        let reason = refused.next_level().unwrap_err().to_string();

        assert_eq!(
            reason,
            "the cluster stays at level 1: m2 runs an older release, which supports level 1; \
             m3 does not answer at h:3: connection refused"
        );
    }

    #[test]
    fn a_cluster_below_its_lowest_level_awaits_every_member_and_an_operator_only_those_that_answer() {
        let skipped = |third| UpgradeStatus { lowest: 4, ..status(3, &[Ok(5), Ok(5), third]) };
        let [new, previous, old, silent] = [Ok(5), Ok(4), Ok(3), Err("does not answer")].map(skipped);

        assert_eq!(new.awaited_members(), [""; 0]);
        for status in [&previous, &old, &silent] {
            assert_eq!(status.awaited_members(), ["m3"]);
        }
        assert_eq!([new.next_level(), silent.next_level()], [Ok(Some(5)), Ok(Some(4))]);
        assert!(old.next_level().is_err());
    }

    #[test]
    fn the_trial_starts_with_the_last_upgraded_member_and_again_after_a_downgrade() {
        let (start, hour) = (Instant::now(), Duration::from_secs(3600));
        let at = |minutes: u64| start + Duration::from_secs(60 * minutes);
        let (new, mixed) = (status(1, &[Ok(2), Ok(2)]), status(1, &[Ok(2), Ok(1)]));
        let restarting = status(1, &[Ok(2), Err("does not answer")]);
        let mut trial = Trial::default();

        let over = [
            trial.is_over(&mixed, hour, at(0)),
            trial.is_over(&new, hour, at(10)),
            trial.is_over(&mixed, hour, at(60)),
            trial.is_over(&new, hour, at(75)),
            trial.is_over(&restarting, hour, at(135)),
            trial.is_over(&new, hour, at(135)),
        ];

        assert_eq!(over, [false, false, false, false, false, true]);
    }

    fn status(level: u32, supports: &[Result<u32, &str>]) -> UpgradeStatus {
        let member = |(number, supports): (u64, &Result<u32, &str>)| MemberSupport {
            node: NodeId(number),
            name: format!("m{number}"),
            supports: supports.map_err(str::to_owned),
        };
        UpgradeStatus {
            level,
            version: 10,
            lowest: level,
            members: (1..).zip(supports).map(member).collect(),
        }
    }
}
