//! Decides whether the second site may become the cluster. One standby then restores its own data folder (`backup/restore`), and all
//! other managers join it (`succession`).
//!
//! A majority of the standbys, and all that answer, must agree to the same founder. The founder does not answer
//! while it restores, so a repeated command would otherwise choose another one, and each would found a cluster.
//! `membership/agreement` keeps the agreement, and decides when it ends.

use placement::NodeId;
use tokio::time::Instant;
use tracing::{info, warn};

use crate::control::members::Members;
use crate::machine;
use crate::membership::agreement::Agreement;
use crate::membership::node_info::{Answer, newest_topology};
use crate::membership::succession::{has_majority, successor};

/// In milliseconds. The founder's clock alone decides the length of the outage, and the first positions and epochs.
pub(super) const MAX_CLOCK_ERROR: u64 = 300_000;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotPromoted {
    #[error("{0} is no standby")]
    NoStandby(String),
    #[error("{0}")]
    NoCopy(String),
    #[error(
        "a majority of the managers of the serving site answers: stop them first, or run `vedette ctl site switchover`, which loses nothing"
    )]
    StillServes,
    #[error(
        "the clock of {0} differs from the serving site by over 5 minutes, so watchers would lose their subscriptions: set that \
         clock. Stopping {0} instead loses the changes that only {0} has. If its clock is right, restart {0}. `vedette ctl status` names every wrong clock"
    )]
    WrongClock(String),
    #[error("this site has been promoted already")]
    Done,
    #[error(
        "{0} is being promoted: wait for it, or start it. If it is lost, run `vedette ctl site withdraw` first, which loses the \
         changes that it has acknowledged"
    )]
    OtherFounder(String),
    #[error("another command has changed the agreement to a promotion meanwhile: repeat this command")]
    Overtaken,
    #[error("the agreement to a promotion cannot be saved: {0}; check that disk, or stop that standby")]
    NotSaved(String),
}

impl Members {
    /// Returns whether this node has ended because a manager of one of its two sites has founded the next cluster.
    pub fn is_replaced_by_promotion(&self) -> bool {
        !self.local.topology().standby.is_empty() && self.local.is_replaced()
    }

    /// Returns the managers of the other site that serve a second cluster, because both sites were promoted.
    pub fn rivals(&self) -> Vec<String> {
        self.local.rivals()
    }

    /// Agrees that `founder`, this node or another standby, founds the next cluster.
    pub async fn agree_to_promotion(&self, founder: NodeId) -> Result<(), NotPromoted> {
        let me = self.local.identity().id;
        let topology = self.local.topology();
        if let Some(other) = [me, founder].into_iter().find(|node| !topology.is_promotable(*node)) {
            return Err(NotPromoted::NoStandby(topology.name_of(other)));
        }
        if me == founder {
            self.votes_here().map_err(NotPromoted::NoCopy)?;
            let time = machine::wall();
            let majority = self.local.wall_clocks().borrow().majority(Instant::now());
            if majority.is_some_and(|majority| majority.nearest(time).abs_diff(time) > MAX_CLOCK_ERROR) {
                return Err(NotPromoted::WrongClock(topology.name_of(me)));
            }
        }
        let mut answers = self.discovery.ask_members(&self.local).await;
        // During a switchover the majority of this node's own site counts too.
        answers.push(Answer::own(self.local.info()));
        if successor(topology.cluster, &answers).is_some() {
            return Err(NotPromoted::Done);
        }
        if has_majority(&topology, &answers) {
            return Err(NotPromoted::StillServes);
        }
        let earlier = self.local.agreement().get();
        let earlier_founder =
            earlier.as_ref().filter(|earlier| !earlier.is_withdrawn).map(|earlier| earlier.founder);
        if let Some(other) =
            earlier_founder.filter(|other| *other != founder && topology.is_promotable(*other))
        {
            return Err(NotPromoted::OtherFounder(topology.name_of(other)));
        }
        let agreement = Agreement {
            cluster: topology.cluster,
            // Another standby may be ahead, and the founder must not take that for a change since the promotion.
            version: newest_topology(&answers, topology.cluster).unwrap_or(&topology).version,
            founder,
            founder_name: topology.name_of(founder),
            is_withdrawn: false,
        };
        self.replace_agreement(earlier, Some(agreement)).await?;
        info!(founder = topology.name_of(founder), "This standby has agreed to a promotion");
        Ok(())
    }

    /// Withdraws the agreement on an operator's command, so that another standby can be promoted, or the former site can start.
    pub async fn withdraw_agreement(&self) -> Result<(), NotPromoted> {
        let Some(agreement) = self.local.agreement().open() else { return Ok(()) };
        let mut answers = self.discovery.ask_members(&self.local).await;
        answers.push(Answer::own(self.local.info()));
        if successor(agreement.cluster, &answers).is_some() {
            return Err(NotPromoted::Done);
        }
        let founder = agreement.founder_name.clone();
        let withdrawn = Agreement { is_withdrawn: true, ..agreement.clone() };
        self.replace_agreement(Some(agreement), Some(withdrawn)).await?;
        warn!(
            founder,
            "An operator has withdrawn a promotion; the changes that its founder has acknowledged are lost"
        );
        Ok(())
    }

    /// Returns whether this node has agreed to found the next cluster itself.
    pub fn is_agreed_founder(&self) -> bool {
        self.agreed_founder() == Some(self.local.identity().id)
    }

    /// Returns the founder of an unfinished promotion, by its id in the former cluster. The founder itself reports it while it is alone.
    pub fn agreed_founder(&self) -> Option<NodeId> {
        let agreement = self.local.agreement().open()?;
        let topology = self.local.topology();
        // An agreement does not count once its founder has joined the serving site again, which it does under a new id.
        let counts = topology.cluster != agreement.cluster || topology.is_promotable(agreement.founder);
        counts.then_some(agreement.founder)
    }

    async fn replace_agreement(
        &self,
        earlier: Option<Agreement>,
        new: Option<Agreement>,
    ) -> Result<(), NotPromoted> {
        match self.local.agreement().replace(earlier, new).await {
            Ok(true) => Ok(()),
            Ok(false) => Err(NotPromoted::Overtaken),
            Err(error) => Err(NotPromoted::NotSaved(error.to_string())),
        }
    }
}
