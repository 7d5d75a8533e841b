//! Detects that another cluster has replaced this one, for instance after a new installation.
//!
//! A dispatcher never joins an unrelated cluster by itself (see `known`). If another cluster answers at every configured address for a
//! while, and its own at none, it must be restarted.
//!
//! Pure: time is an argument.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

/// The last answer from each address; none for an address that did not answer.
#[derive(Debug, Default)]
pub struct ForeignClusters(BTreeMap<String, LastAnswer>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LastAnswer {
    Ours,
    /// The topology of another cluster, since this time.
    Other(u64, Instant),
}

impl ForeignClusters {
    pub fn ours(&mut self, address: &str) {
        self.0.insert(address.to_owned(), LastAnswer::Ours);
    }

    pub fn other(&mut self, address: &str, cluster: u64, now: Instant) {
        match self.0.get(address) {
            Some(LastAnswer::Other(known, _)) if *known == cluster => {}
            _ => drop(self.0.insert(address.to_owned(), LastAnswer::Other(cluster, now))),
        }
    }

    pub fn silent(&mut self, address: &str) {
        self.0.remove(address);
    }

    /// Returns the cluster that has answered at all `configured` addresses for this time. `learned` are the addresses in the
    /// topology.
    pub fn successor(
        &mut self,
        configured: &[String],
        learned: &[String],
        lasting: Duration,
        now: Instant,
    ) -> Option<u64> {
        self.0.retain(|address, _| configured.contains(address) || learned.contains(address));
        if self.0.values().any(|answer| *answer == LastAnswer::Ours) {
            return None;
        }
        let others = configured.iter().map(|address| match self.0.get(address) {
            Some(LastAnswer::Other(cluster, since)) if now - *since >= lasting => Some(*cluster),
            _ => None,
        });
        others.collect::<Option<Vec<_>>>()?.first().copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LASTING: Duration = Duration::from_secs(30);

    #[test]
    fn another_cluster_at_every_address_for_half_a_minute_has_replaced_this_one() {
        let start = Instant::now();
        let addresses = [address("a"), address("b")];
        let mut foreign_clusters = ForeignClusters::default();

        foreign_clusters.other("a", 7, start);
        assert_eq!(
            foreign_clusters.successor(&addresses, &[], LASTING, start + LASTING),
            None,
            "b was not asked"
        );
        foreign_clusters.other("b", 7, start + second(3));
        foreign_clusters.other("a", 7, start + second(30));
        assert_eq!(foreign_clusters.successor(&addresses, &[], LASTING, start + LASTING), None);

        assert_eq!(foreign_clusters.successor(&addresses, &[], LASTING, start + second(33)), Some(7));
    }

    #[test]
    fn one_address_that_is_silent_or_has_this_cluster_prevents_a_replacement() {
        let start = Instant::now();
        let (configured, learned) = ([address("a"), address("b")], [address("c")]);
        let mut foreign_clusters = ForeignClusters::default();
        let all_foreign = |foreign_clusters: &mut ForeignClusters| {
            ["a", "b"].into_iter().for_each(|address| foreign_clusters.other(address, 7, start));
        };
        let successor = |foreign_clusters: &mut ForeignClusters| {
            foreign_clusters.successor(&configured, &learned, LASTING, start + LASTING)
        };

        all_foreign(&mut foreign_clusters);
        foreign_clusters.silent("b");
        assert_eq!(successor(&mut foreign_clusters), None);
        all_foreign(&mut foreign_clusters);
        foreign_clusters.ours("c");
        assert_eq!(successor(&mut foreign_clusters), None, "a member of this cluster answers");

        foreign_clusters.silent("c");
        assert_eq!(successor(&mut foreign_clusters), Some(7));
    }

    fn address(name: &str) -> String {
        name.to_owned()
    }

    fn second(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }
}
