//! The cluster's secret: a node with another one is refused, and it is replaced in three steps.

use cluster::NodeLimits;

use crate::harness::{Cluster, until};

const OLD: u64 = 1;
const NEW: u64 = 2;

fn restart(cluster: &mut Cluster, at: usize, secrets: &[u64]) -> Result<(), String> {
    cluster.stop(at);
    cluster.nodes[at].secrets = secrets.into();
    cluster.try_run(at).map_err(|refused| refused.to_string())
}

/// Returns the secrets of all members according to the topology of every node.
fn all_have(cluster: &Cluster, secrets: &[u64]) -> bool {
    let has = |at: usize| cluster.topology(at).members.values().all(|member| member.secrets == secrets);
    (0..3).all(has)
}

#[test]
fn a_secret_is_replaced_in_three_steps_and_not_in_fewer() {
    let mut cluster = Cluster::start(1, NodeLimits::default());
    until("all say what they have", || all_have(&cluster, &[OLD]));

    for wrong in [&[NEW][..], &[NEW, OLD]] {
        let refused = restart(&mut cluster, 1, wrong).unwrap_err();
        assert!(refused.contains("manager-1") && refused.contains("`secrets` = [old, new]"), "{refused}");
    }
    for step in [&[OLD, NEW][..], &[NEW, OLD], &[NEW]] {
        for at in [1, 2, 0] {
            restart(&mut cluster, at, step).unwrap();
        }
        until("all say what they have", || all_have(&cluster, step));
    }
}

#[test]
fn at_level_1_no_topology_entry_names_secrets() {
    let mut cluster = Cluster::prepare(1, NodeLimits::default());
    cluster.nodes.iter_mut().for_each(|place| place.levels.supports = 1);
    cluster.be_born();

    until("all have started", || (0..3).all(|at| (0..3).all(|of| cluster.knows_start_of(at, of))));
    assert!(all_have(&cluster, &[]));
    let refused = restart(&mut cluster, 1, &[NEW]).unwrap_err();
    assert!(refused.contains("manager-1 signs with secret"), "{refused}");
}
