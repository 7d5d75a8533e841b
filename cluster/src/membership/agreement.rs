//! A standby's agreement to a promotion. It is on the disk before it is given, because the founder may return with its new cluster at any
//! time, and would then discard what the former site has acknowledged meanwhile.
//!
//! While the agreement lasts, the standby refuses another founder, and the former site does not start without the founder
//! (`rejoin_check`). The founder's own agreement marks its cluster as unknown to the others.
//!
//! An operator's withdrawal stays in the same file, and spreads to the other members. They ignore the founder from then on, and the founder
//! stops when it meets one of them. Otherwise a founder that was only paused would replace the cluster that the operator has chosen.
//!
//! The file stays when the store is set aside or restored: a standby sets its store aside before the founder has admitted it.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use placement::{ClusterId, NodeId};
use tracing::warn;

use crate::atomic_file::{self, FileError};
use crate::disk_space::release_reserve;
use crate::machine;
use crate::membership::data_folder::AGREEMENT;
use crate::membership::node_info::{Answer, NodeInfo, info_of, newest_topology};
use crate::membership::succession::has_majority;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Agreement {
    /// The cluster that the promotion replaces.
    pub cluster: ClusterId,
    /// The newest version of that cluster's topology among the members that answered.
    pub version: u64,
    /// The founder's id in that cluster.
    pub founder: NodeId,
    pub founder_name: String,
    pub is_withdrawn: bool,
}

/// The agreement of this node, in its data folder and in memory. Clones share their state.
#[derive(Clone)]
pub struct AgreementFile(Arc<Shared>);

struct Shared {
    data: PathBuf,
    /// Held during a change, so that a reader of `saved` does not wait for the disk.
    changing: Mutex<()>,
    saved: Mutex<Option<Agreement>>,
}

impl Agreement {
    /// Returns the agreement of a node after these answers: it takes over a withdrawal, and drops an agreement that has ended.
    pub fn after(present: Option<&Agreement>, me: &NodeInfo, answers: &[Answer]) -> Option<Agreement> {
        let mut withdrawals =
            withdrawals(me, answers).filter(|withdrawal| !withdrawal.has_ended(me, answers));
        // The withdrawal of an earlier promotion must not end the agreement to the next founder.
        let withdrawal =
            withdrawals.find(|withdrawal| present.is_none_or(|own| own.founder == withdrawal.founder));
        match present {
            Some(own) if own.is_withdrawn || withdrawal.is_none() => {
                Some(own.clone()).filter(|own| !own.has_ended(me, answers))
            }
            _ => withdrawal,
        }
    }

    /// Returns whether an operator has withdrawn the promotion of this node, which has founded its cluster and is still alone in it.
    pub fn is_revoked(&self, me: &NodeInfo, answers: &[Answer]) -> bool {
        let mut infos = answers.iter().filter_map(Answer::expected);
        self.is_lone_founder(me, answers) && infos.any(|info| info.withdrawn_founder == Some(self.founder))
    }

    /// At the start of the founder: returns a cluster that may have acknowledged changes since the promotion. That is the former
    /// cluster, or the cluster of a later promotion.
    pub fn overtaken_by(&self, me: &NodeInfo, answers: &[Answer]) -> Option<ClusterId> {
        let own = me.cluster().filter(|_| self.is_lone_founder(me, answers))?;
        // Each start of a voter changes the topology, so the version also shows a site that has served and is down again.
        let former = newest_topology(answers, self.cluster);
        let has_committed = former.is_some_and(|former| former.version > self.version);
        if has_committed || self.former_cluster_serves(me, answers) || self.is_revoked(me, answers) {
            return Some(self.cluster);
        }
        let topologies = answers.iter().filter_map(|answer| answer.expected()?.topology.as_ref());
        let mut begun = topologies.filter(|theirs| theirs.is_bootstrapped()).map(|theirs| theirs.cluster);
        begun.find(|theirs| *theirs != own && theirs.succeeds(self.cluster) && !theirs.succeeds(own))
    }

    /// An agreement ends when the former cluster serves again, or when two nodes know the new cluster. A withdrawal must last while the
    /// founder may return with its cluster.
    fn has_ended(&self, me: &NodeInfo, answers: &[Answer]) -> bool {
        if me.cluster() != Some(self.cluster) {
            return has_peer(me, answers);
        }
        if !self.is_withdrawn {
            return self.former_cluster_serves(me, answers);
        }
        let founder =
            if me.name == self.founder_name { Some(me) } else { info_of(answers, &self.founder_name) };
        founder.is_some_and(|founder| founder.cluster() == Some(self.cluster))
    }

    /// A peer replaces the former cluster also without the founder, and needs the founder for a majority.
    fn is_lone_founder(&self, me: &NodeInfo, answers: &[Answer]) -> bool {
        let has_founded = me.cluster().is_some_and(|own| own.succeeds(self.cluster));
        has_founded && me.name == self.founder_name && !has_peer(me, answers)
    }

    /// A voter that waits at its start answers too, so only the voters count whose start is committed.
    fn former_cluster_serves(&self, me: &NodeInfo, answers: &[Answer]) -> bool {
        let mut answers = answers.to_vec();
        answers.push(Answer::own(me.clone()));
        let Some(former) = newest_topology(&answers, self.cluster).cloned() else { return false };
        let has_started = |info: &NodeInfo| {
            former.members.get(&info.id).is_some_and(|member| member.incarnation == info.incarnation)
        };
        answers.retain(|answer| answer.expected().is_some_and(has_started));
        has_majority(&former, &answers)
    }

    fn text(&self) -> String {
        let Agreement { cluster, version, founder, founder_name, is_withdrawn } = self;
        format!(
            "cluster {cluster}\nversion {version}\nfounder {founder}\nname {founder_name}\nwithdrawn {is_withdrawn}\n"
        )
    }

    fn parse(content: &[u8]) -> Option<Agreement> {
        let mut lines = std::str::from_utf8(content).ok()?.lines();
        let mut value = |name| lines.next()?.strip_prefix(name);
        Some(Agreement {
            cluster: ClusterId::parse(value("cluster ")?)?,
            version: value("version ")?.parse().ok()?,
            founder: NodeId(value("founder ")?.parse().ok()?),
            founder_name: value("name ")?.to_owned(),
            is_withdrawn: value("withdrawn ")?.parse().ok()?,
        })
    }
}

/// Makes the founders of withdrawn promotions count as silent, so that no rule takes their clusters for successors.
pub fn ignore_withdrawn(me: &NodeInfo, answers: &mut [Answer]) {
    let infos = answers.iter().filter_map(Answer::expected).chain([me]);
    let withdrawn: Vec<_> = infos.filter_map(|info| info.withdrawn_founder.zip(info.cluster())).collect();
    for answer in answers {
        let founded = answer.expected().and_then(|info| info.agreed_founder.zip(info.cluster()));
        let Some((founder, cluster)) = founded else { continue };
        if withdrawn.iter().any(|(other, former)| *other == founder && cluster.succeeds(*former)) {
            answer.info = Err("its promotion was withdrawn".to_owned());
        }
    }
}

/// Returns the withdrawals that the members of this node's cluster report.
fn withdrawals<'a>(me: &'a NodeInfo, answers: &'a [Answer]) -> impl Iterator<Item = Agreement> + 'a {
    answers.iter().filter_map(Answer::expected).filter_map(|info| {
        let founder = info.withdrawn_founder?;
        let topology = info.topology.as_ref().filter(|theirs| Some(theirs.cluster) == me.cluster())?;
        Some(Agreement {
            cluster: topology.cluster,
            version: topology.version,
            founder,
            founder_name: topology.members.get(&founder)?.name.clone(),
            is_withdrawn: true,
        })
    })
}

/// Returns whether another node belongs to the cluster of this node.
fn has_peer(me: &NodeInfo, answers: &[Answer]) -> bool {
    let mut infos = answers.iter().filter_map(Answer::expected);
    infos.any(|info| info.id != me.id && info.cluster() == me.cluster())
}

impl AgreementFile {
    /// Has no agreement until [`load`](AgreementFile::load).
    pub fn new(data: &Path) -> AgreementFile {
        let data = data.to_owned();
        AgreementFile(Arc::new(Shared { data, changing: Mutex::default(), saved: Mutex::default() }))
    }

    /// Reads the file, and blocks.
    pub fn load(&self) -> Result<(), FileError> {
        const REMEDY: &str = "it has an agreement to a promotion, or its withdrawal. Remove the file once no promotion is unfinished";
        let path = self.0.path();
        *self.0.saved.lock() = match atomic_file::read(&path) {
            Ok(None) => None,
            Ok(Some(text)) => Some(Agreement::parse(&text).ok_or_else(|| FileError::damaged(&path, REMEDY))?),
            Err(FileError::Damaged { .. }) => return Err(FileError::damaged(&path, REMEDY)),
            Err(unread) => return Err(unread),
        };
        Ok(())
    }

    pub fn get(&self) -> Option<Agreement> {
        self.0.saved.lock().clone()
    }

    /// Returns the agreement unless it is withdrawn.
    pub fn open(&self) -> Option<Agreement> {
        self.get().filter(|agreement| !agreement.is_withdrawn)
    }

    pub fn withdrawn(&self) -> Option<Agreement> {
        self.get().filter(|agreement| agreement.is_withdrawn)
    }

    /// Saves the result of [`Agreement::after`]. `earlier` is the agreement from before the questions, because older answers must not end
    /// a newer agreement.
    pub async fn follow(&self, earlier: Option<Agreement>, me: &NodeInfo, answers: &[Answer]) {
        let next = Agreement::after(earlier.as_ref(), me, answers);
        if next != earlier
            && let Err(error) = self.replace(earlier, next).await
        {
            warn!(%error, "Cannot save the end or the withdrawal of a promotion");
        }
    }

    /// Saves `new` if the present agreement is `expected`. Returns whether it was.
    pub async fn replace(
        &self,
        expected: Option<Agreement>,
        new: Option<Agreement>,
    ) -> Result<bool, FileError> {
        let shared = self.0.clone();
        // The whole change is one piece of work, so the file and the memory agree also if the caller is cancelled.
        let change = machine::blocking(move || {
            let _changing = shared.changing.lock();
            if *shared.saved.lock() != expected {
                return Ok(false);
            }
            shared.save(new.as_ref())?;
            *shared.saved.lock() = new;
            Ok(true)
        });
        change.await.map_err(FileError::io(&self.0.path()))?
    }
}

impl Shared {
    fn save(&self, agreement: Option<&Agreement>) -> Result<(), FileError> {
        let path = self.path();
        let Some(agreement) = agreement else {
            atomic_file::existing(fs::remove_file(&path)).map_err(FileError::io(&path))?;
            return File::open(&self.data).and_then(|data| data.sync_all()).map_err(FileError::io(&path));
        };
        let write = || atomic_file::write(&path, agreement.text().as_bytes());
        write().or_else(|_| {
            // A full disk must not prevent a promotion.
            release_reserve(&self.data);
            write()
        })
    }

    fn path(&self) -> PathBuf {
        self.data.join(AGREEMENT)
    }
}

#[cfg(test)]
mod tests {
    use placement::Topology;

    use super::*;
    use crate::membership::bootstrap::tests::{answer_of, bootstrapped, initial, node, with};
    use crate::membership::data_folder;

    #[tokio::test]
    async fn an_agreement_outlasts_a_restart_and_a_quarantine_until_it_is_removed() {
        let data = tempfile::tempdir().unwrap();
        let restarted = || {
            let file = AgreementFile::new(data.path());
            file.load().unwrap();
            file
        };

        assert!(restarted().replace(None, Some(agreement())).await.unwrap());
        data_folder::set_aside(data.path()).unwrap();

        assert!(!restarted().replace(None, None).await.unwrap(), "another change came first");
        assert_eq!(restarted().get(), Some(agreement()));
        assert!(restarted().replace(Some(agreement()), None).await.unwrap());
        assert_eq!(restarted().get(), None);
    }

    #[tokio::test]
    async fn an_agreement_that_cannot_be_saved_is_not_given() {
        let data = tempfile::tempdir().unwrap();
        let file = AgreementFile::new(&data.path().join("missing"));

        assert!(file.replace(None, Some(agreement())).await.is_err());
        assert_eq!(file.get(), None);
    }

    #[test]
    fn a_damaged_file_is_refused_with_its_remedy() {
        let data = tempfile::tempdir().unwrap();
        fs::write(data.path().join(AGREEMENT), "damaged").unwrap();

        let refusal = AgreementFile::new(data.path()).load().unwrap_err();

        assert!(refusal.to_string().contains("Remove the file"), "{refusal}");
    }

    #[test]
    fn an_agreement_ends_when_the_former_site_serves_and_not_while_that_site_waits_at_its_start() {
        let standby = with(&node("s", 8), &former());

        assert!(agreement().has_ended(&standby, &voters(1)));
        assert!(!agreement().has_ended(&standby, &voters(1)[..1]));
        assert!(!agreement().has_ended(&standby, &voters(2)));
    }

    #[test]
    fn the_founder_keeps_its_agreement_until_another_node_has_joined_it() {
        assert!(!agreement().has_ended(&founder(), &voters(1)));
        assert!(agreement().has_ended(&founder(), &[member_of(&promoted(1))]));
    }

    #[test]
    fn a_founder_is_overtaken_by_a_former_site_that_serves_or_has_served() {
        let overtaken_by = |answers: &[Answer]| agreement().overtaken_by(&founder(), answers);
        let continued = Topology { version: 11, ..former() };

        assert_eq!(overtaken_by(&voters(1)), Some(former().cluster));
        assert_eq!(overtaken_by(&[member_of(&continued)]), Some(former().cluster));
        assert_eq!(overtaken_by(&[member_of(&former())]), None);
        assert_eq!(overtaken_by(&voters(2)), None, "the voters wait for the founder");
        assert_eq!(overtaken_by(&[member_of(&continued), member_of(&promoted(1))]), None, "it has a peer");
    }

    #[test]
    fn a_founder_is_overtaken_by_another_promotion_and_leaves_its_own_successor_to_the_rejoin_check() {
        let overtaken_by = |theirs: &Topology| agreement().overtaken_by(&founder(), &[member_of(theirs)]);
        let successor = Topology { cluster: promoted(1).cluster.successor(3), ..promoted(1) };

        assert_eq!(overtaken_by(&promoted(2)), Some(promoted(2).cluster));
        assert_eq!(overtaken_by(&successor), None);
    }

    #[test]
    fn a_withdrawal_spreads_and_lasts_until_the_founder_is_a_member_again() {
        let voter = with(&node("a", 1), &former());
        let rejoined = answer_of(&with(&node("f", 30), &former()));

        let learned = Agreement::after(None, &voter, &[withdrawing()]);

        assert!(learned.as_ref().is_some_and(|own| own.is_withdrawn && own.founder_name == "f"));
        assert_eq!(Agreement::after(Some(&agreement()), &voter, &[withdrawing()]), learned);
        assert_eq!(Agreement::after(learned.as_ref(), &voter, &voters(1)), learned);
        assert_eq!(Agreement::after(learned.as_ref(), &voter, &[withdrawing(), rejoined]), None);
    }

    #[test]
    fn a_withdrawal_leaves_the_agreement_to_another_founder() {
        let next = Agreement { founder: NodeId(8), founder_name: "s".into(), ..agreement() };
        let standby = with(&node("t", 7), &former());

        assert_eq!(Agreement::after(Some(&next), &standby, &[withdrawing()]), Some(next));
    }

    #[test]
    fn a_withdrawn_founder_is_ignored_and_stops() {
        let founder = NodeInfo { agreed_founder: Some(NodeId(9)), ..founder() };
        let mut answers = [answer_of(&founder), withdrawing()];

        ignore_withdrawn(&with(&node("a", 1), &former()), &mut answers);

        assert_eq!(answers.each_ref().map(|answer| answer.info.is_ok()), [false, true]);
        assert_eq!(agreement().overtaken_by(&founder, &[withdrawing()]), Some(former().cluster));
    }

    fn withdrawing() -> Answer {
        answer_of(&NodeInfo { withdrawn_founder: Some(NodeId(9)), ..with(&node("s", 8), &former()) })
    }

    fn agreement() -> Agreement {
        Agreement {
            cluster: former().cluster,
            version: 10,
            founder: NodeId(9),
            founder_name: "f".into(),
            is_withdrawn: false,
        }
    }

    fn former() -> Topology {
        let members = [node("a", 1), node("b", 2), node("c", 3), node("s", 8), node("f", 9)];
        Topology { standby: [NodeId(8), NodeId(9)].into(), ..bootstrapped(&initial(1, &members.each_ref())) }
    }

    fn promoted(random: u32) -> Topology {
        bootstrapped(&initial(former().cluster.successor(random).0, &[&node("f", 20)]))
    }

    fn founder() -> NodeInfo {
        with(&node("f", 20), &promoted(1))
    }

    /// Returns the answers of two of the three voters. The topology has their start 1.
    fn voters(incarnation: u64) -> [Answer; 2] {
        [node("a", 1), node("b", 2)]
            .map(|voter| answer_of(&NodeInfo { incarnation, ..with(&voter, &former()) }))
    }

    fn member_of(topology: &Topology) -> Answer {
        answer_of(&with(&node("s", 8), topology))
    }
}
