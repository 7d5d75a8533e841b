//! Nodes with advertised addresses, while name servers still return an earlier address.

use test_kit::free_address;

use crate::harness::{Cluster, GROUP, patient, until};

/// Moves the node to a new address; its name still leads to the old one.
fn move_away(cluster: &mut Cluster, at: usize) {
    let address = Some(free_address());
    (cluster.nodes[at].hidden, cluster.nodes[at].advertise) = (address, address);
}

/// Waits until a command of each node is committed and applied by all.
fn all_take_part(cluster: &Cluster, tickets: std::ops::Range<u64>) {
    let before = cluster.ledger(0, GROUP).page().state.len();
    for at in 0..3 {
        cluster.propose(at, GROUP, tickets.clone());
    }
    let all = before + 3 * tickets.count();
    for at in 0..3 {
        cluster.ledger(at, GROUP).until("the commands of all", |page| page.state.len() >= all);
    }
}

#[test]
fn members_found_a_cluster_as_soon_as_one_of_them_is_reached_by_its_name() {
    let mut cluster = Cluster::prepare(1, patient());
    move_away(&mut cluster, 1);
    move_away(&mut cluster, 2);

    cluster.be_born();

    all_take_part(&cluster, 0..5);
}

#[test]
fn moved_members_find_each_other_before_their_names_lead_to_the_new_addresses() {
    let mut cluster = Cluster::start(1, patient());

    for at in [0, 1, 2] {
        cluster.stop(at);
        move_away(&mut cluster, at);
        cluster.run(at);
        let (id, address) = (cluster.id(at), cluster.nodes[at].advertise.unwrap().to_string());
        until("all have the new address", || {
            (0..3).all(|of| cluster.topology(of).members[&id].advertise == address)
        });
    }

    all_take_part(&cluster, 0..5);
}

/// As during an upgrade, when the log must not contain fields that the older release does not know.
#[test]
fn at_level_1_a_member_is_reached_at_the_address_in_its_answers() {
    let mut cluster = Cluster::prepare(1, patient());
    cluster.nodes.iter_mut().for_each(|place| place.levels.supports = 1);
    cluster.be_born();

    cluster.stop(1);
    move_away(&mut cluster, 1);
    cluster.run(1);

    all_take_part(&cluster, 0..5);
    assert!(cluster.topology(1).members.values().all(|member| member.advertise.is_empty()));
}

#[test]
fn a_member_is_dialled_by_its_name_if_another_node_answers_at_its_advertised_address() {
    let mut cluster = Cluster::prepare(1, patient());
    cluster.nodes[1].advertise = Some(cluster.nodes[2].address);
    cluster.nodes[2].advertise = Some(cluster.nodes[1].address);

    cluster.be_born();

    all_take_part(&cluster, 0..5);
}
