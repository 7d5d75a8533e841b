//! State that must outlast the loss of a cluster.

use test_kit::{Dialog, Phone, pidf, tag, until};

use crate::cluster::Cluster;
use crate::kill::number;

/// In several groups, if there are several.
const USERS: [&str; 6] = ["carol", "dave", "erin", "frank", "grace", "heidi"];
/// More than the state has of a user.
const CHANGES: usize = 36;

/// Two phones, and the rules and the history of some users.
pub struct Office {
    alice: Phone,
    bob: Phone,
    dialog: Dialog,
    tag: String,
    /// Of the last NOTIFY.
    cseq: u32,
    stored: Vec<String>,
}

impl Office {
    /// Kills manager 2 at the end, so manager 3 has stored the last change.
    pub fn fill(cluster: &mut Cluster) -> Office {
        let (mut alice, mut bob) = (Phone::new("alice", cluster.sip()), Phone::new("bob", cluster.sip()));
        let first = tag(&alice.publish("", 600, &pidf("alice", "open", "first")));
        let (_, dialog) = bob.subscribe("alice");
        bob.notified_of("first");
        for user in USERS.map(|user| format!("{user}@vedette.test")) {
            until("a rule", || !cluster.ctl(&["policy", &user, "block", "eve@vedette.test"]).is_null());
            for note in (0..if user.starts_with("carol") { CHANGES } else { 2 }).map(|note| note.to_string())
            {
                until("a change", || !cluster.ctl(&["publish", &user, "away", "--note", &note]).is_null());
            }
        }
        until("a deletion", || cluster.ctl(&["history", "dave@vedette.test", "--delete"])["deleted"] == true);
        cluster.until_all_have_the_log();
        cluster.kill(2);
        let tag = tag(&alice.publish(&first, 600, &pidf("alice", "open", "the last one")));
        let cseq = number(&bob.notified_of("the last one"));
        let mut stored = Vec::new();
        until("the export", || {
            stored = Office::read(cluster);
            stored.iter().any(|line| line.contains("the last one"))
        });
        assert!(stored.len() > CHANGES + USERS.len(), "{stored:?}");
        Office { alice, bob, dialog, tag, cseq, stored }
    }

    pub fn assert_whole(&mut self, cluster: &Cluster) {
        let restored = loop {
            // The lost cluster may have repeated its NOTIFY.
            match number(&self.bob.notified_of("the last one")) {
                cseq if cseq >> 12 < (self.cseq >> 12) + 1_000 => {}
                cseq => break cseq,
            }
        };
        self.cseq = restored;
        // The NOTIFY shows only that one group serves.
        let mut found = Vec::new();
        until("the rules and the export", || {
            found = Office::read(cluster);
            found.len() > USERS.len()
        });
        assert_eq!(found, self.stored);
        self.assert_continues(cluster, "in the new cluster");
    }

    pub fn assert_continues(&mut self, cluster: &Cluster, note: &str) {
        assert_eq!(self.bob.refresh(&self.dialog, 600).status(), Some(200));
        self.tag = tag(&self.alice.publish(&self.tag, 600, &pidf("alice", "open", note)));
        assert!(number(&self.bob.notified_of(note)) > self.cseq);
        until("the export", || {
            let now = Office::read(cluster);
            now.iter().any(|line| line.contains(note)) && self.stored.iter().all(|line| now.contains(line))
        });
    }

    /// Returns the rules of each user, and the lines of the export.
    fn read(cluster: &Cluster) -> Vec<String> {
        let rules =
            USERS.map(|user| cluster.ctl(&["policy", &format!("{user}@vedette.test")])["rules"].to_string());
        if !rules.iter().all(|rules| rules.contains("eve@")) {
            return Vec::new();
        }
        rules.into_iter().chain(cluster.export()).collect()
    }
}
