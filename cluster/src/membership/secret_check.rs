//! Refuses a start whose secrets the other members do not accept. The rule is in [`placement::secrets`].

use std::cmp::Ordering;
use std::collections::BTreeMap;

use placement::secrets;

use crate::membership::bootstrap::{StartRefusal, WaitReason};
use crate::membership::node_info::{Answer, NodeInfo};

/// Compares the secrets of this start with those of all nodes that answered, members or not, except nodes of other
/// clusters. If as many nodes reject the secrets as accept them, the start waits for more members.
pub fn check(me: &NodeInfo, answers: &[Answer]) -> Result<Option<WaitReason>, StartRefusal> {
    let others =
        answers.iter().filter_map(Answer::expected).filter(|info| match (me.cluster(), info.cluster()) {
            (Some(ours), Some(theirs)) => ours == theirs,
            _ => true,
        });
    // One node may answer at two addresses.
    let members: BTreeMap<_, _> = others.chain([me]).map(|info| (info.id, info)).collect();
    let members = members.values().map(|info| (info.name.as_str(), info.secrets.as_slice()));
    let Some(conflict) = secrets::conflict(&me.secrets, members) else { return Ok(None) };
    match conflict.weight() {
        Ordering::Greater => Err(StartRefusal::OtherSecret(conflict)),
        Ordering::Equal => Ok(Some(WaitReason::OtherSecret(conflict))),
        Ordering::Less => Ok(None),
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::membership::bootstrap::tests::{answer_of, bootstrapped, initial, no_answer, node, with};

    const OLD: u64 = 0xa;
    const NEW: u64 = 0xb;

    fn having(node: NodeInfo, secrets: &[u64]) -> NodeInfo {
        NodeInfo { secrets: secrets.into(), ..node }
    }

    #[test]
    fn a_start_with_an_unaccepted_secret_is_refused() {
        let others = [answer_of(&having(node("b", 3), &[OLD])), answer_of(&having(node("c", 9), &[OLD]))];

        let refused = check(&having(node("a", 7), &[NEW]), &others).unwrap_err().to_string();

        assert!(
            refused.contains("b signs with secret 000000000000000a, which this process does not have"),
            "{refused}"
        );
        assert!(refused.contains("c signs with secret"), "{refused}");
        assert_eq!(check(&having(node("a", 7), &[OLD, NEW]), &others), Ok(None));
        assert!(check(&having(node("a", 7), &[NEW, OLD]), &others).is_err());
    }

    #[test]
    fn a_tie_between_two_secrets_waits_for_more_members() {
        let (a, b) = (having(node("a", 7), &[OLD]), answer_of(&having(node("b", 3), &[OLD])));
        let wrong = answer_of(&having(node("c", 9), &[NEW]));

        assert_matches!(check(&a, &[no_answer("b"), wrong.clone()]), Ok(Some(WaitReason::OtherSecret(_))));
        assert_eq!(check(&a, &[b, wrong]), Ok(None));
    }

    #[test]
    fn nodes_without_secret_names_and_other_clusters_do_not_count() {
        let a = having(node("a", 7), &[NEW]);
        let [ours, theirs] = [1, 2].map(|cluster| bootstrapped(&initial(cluster, &[&a])));
        let stranger = answer_of(&with(&having(node("b", 3), &[OLD]), &theirs));

        assert_eq!(check(&with(&a, &ours), &[stranger, answer_of(&node("c", 9))]), Ok(None));
    }
}
