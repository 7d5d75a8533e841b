//! Members are added and removed while the others serve.

use cluster::{Keys, MemberAction, MemberState, NodeLimits, NotChanged};
use placement::GroupId;

use crate::harness::{Cluster, GROUP, patient, until};

#[test]
fn a_cluster_grows_from_one_to_three_members_and_back() {
    let mut cluster = Cluster::prepare_many(1, 2, patient());
    cluster.be_born();
    cluster.propose(0, GROUP, 0..20);
    cluster.ledger(0, GROUP).until_outcomes(0..20);

    // Both start at once and are admitted one after another.
    let newcomers = [cluster.newcomer(), cluster.newcomer()];
    for at in newcomers {
        cluster.begin(at).unwrap();
    }
    for at in newcomers {
        cluster.entered(at).unwrap();
    }

    cluster.until_members(&[0, 1, 2]);
    for at in newcomers {
        cluster.ledger(at, GROUP).until("the commands of before", |page| page.state.len() == 20);
    }
    // Any two are a majority now.
    cluster.kill(0);
    cluster.commit(1, GROUP, 0..20);
    cluster.run(0);

    cluster.leave(1);
    cluster.until_members(&[0, 2]);
    cluster.leave(0);
    cluster.until_members(&[2]);

    cluster.commit(2, GROUP, 0..20);
    assert_eq!(cluster.topology(2).members.len(), 1);
    let last = cluster.wish(2, MemberAction::Remove, 2).unwrap_err();
    assert_eq!(last, NotChanged::Last(cluster.nodes[2].name.clone()));
}

#[test]
fn removals_that_are_asked_for_together_are_all_granted() {
    let mut cluster = Cluster::prepare_many(7, 1, patient());
    cluster.be_born();
    let leader = cluster.leader(GroupId::SYSTEM);
    let members = cluster.node(leader).members();

    let mut results: Vec<Result<(), NotChanged>> = Vec::new();
    // All members run. Asking each of them for each removal would overload a busy machine, and make them look silent.
    let silent = std::collections::BTreeSet::new();
    // A busy machine commits late. A removal that another one has overtaken is no reason to ask again.
    until("answers in time", || {
        let removals = (1..=4).map(|n| {
            members.change_without(&cluster.nodes[(leader + n) % 7].name, MemberAction::Remove, &silent)
        });
        results = cluster.runtime(leader).block_on(futures_util::future::join_all(removals));
        !results.iter().any(|result| matches!(result, Err(NotChanged::NotCommitted)))
    });

    assert_eq!(results, vec![Ok(()); 4]);
}

#[test]
fn a_removed_leader_transfers_its_groups_and_joins_again_only_with_permission() {
    let mut cluster = Cluster::start(2, patient());
    let removed = cluster.leader(GROUP);
    let others = [(removed + 1) % 3, (removed + 2) % 3];
    cluster.propose(others[0], GROUP, 0..20);

    cluster.wish_at_last(others[0], MemberAction::Remove, removed);

    let reason = cluster.ended(removed);
    let name = cluster.nodes[removed].name.clone();
    assert_eq!(
        reason,
        format!("{name} was removed from the cluster; `vedette ctl member add {name}` lets it join again")
    );
    cluster.stop(removed);
    cluster.until_members(&others);
    assert!(cluster.ledger(others[0], GROUP).until_outcomes(0..20).all_committed(0..20));
    // A process supervisor restarts it.
    cluster.begin(removed).unwrap();
    until("it waits", || cluster.waiting(removed).contains(&format!("vedette ctl member add {name}")));
    assert_eq!(cluster.topology(others[0]).members.len(), 2);

    cluster.wish_at_last(others[1], MemberAction::Add, removed);

    cluster.entered(removed).unwrap();
    cluster.until_voters(&[0, 1, 2]);
}

#[test]
fn a_removed_founder_joins_again_although_its_settings_list_no_member() {
    let mut cluster = Cluster::prepare_many(1, 1, patient());
    cluster.be_born();
    let newcomer = cluster.newcomer();
    cluster.run(newcomer);
    cluster.until_members(&[0, newcomer]);
    cluster.wish_at_last(newcomer, MemberAction::Remove, 0);
    cluster.ended(0);
    cluster.stop(0);
    cluster.until_members(&[newcomer]);

    cluster.wish_at_last(newcomer, MemberAction::Add, 0);
    cluster.run(0);

    cluster.until_voters(&[0, newcomer]);
}

#[test]
fn an_unreachable_member_is_removed_and_one_whose_vote_is_needed_is_not() {
    let mut cluster = Cluster::start(1, patient());
    cluster.kill(2);

    until("it is missed", || {
        matches!(cluster.wish(0, MemberAction::Remove, 1), Err(NotChanged::NoMajority { .. }))
    });
    cluster.wish_at_last(0, MemberAction::Remove, 2);

    cluster.until_members(&[0, 1]);
    cluster.commit(1, GROUP, 0..5);
}

#[test]
fn a_drained_member_votes_and_leads_no_group_until_it_restarts() {
    let mut cluster = Cluster::start(3, patient());
    let drained = cluster.leader(GROUP);
    let other = (drained + 1) % 3;
    let parts = |cluster: &Cluster| {
        let status = cluster.members_status(other);
        let drained = &cluster.nodes[drained].name;
        status.members.into_iter().find(|member| member.name == *drained).unwrap().state
    };

    cluster.wish_at_last(other, MemberAction::Drain, drained);

    until("it leads no group", || {
        let groups = [0, 1, 2, 3].map(GroupId);
        groups.into_iter().all(|group| cluster.leader_of(other, group).is_some_and(|at| at != drained))
    });
    assert_eq!(parts(&cluster), MemberState::Drained);
    cluster.until_voters(&[0, 1, 2]);
    cluster.stop(drained);
    cluster.run(drained);
    until("it is back", || parts(&cluster) == MemberState::Voter);
}

#[test]
fn a_node_with_another_secret_is_refused_with_its_name() {
    let mut cluster = Cluster::start(1, NodeLimits::default());
    let stranger = cluster.newcomer();
    cluster.nodes[stranger].secrets = vec![2];

    let refused = cluster.try_run(stranger).expect_err("it does not know the secret").to_string();

    assert!(refused.contains("manager-1 signs with secret"), "{refused}");
    // It names the right secret but has another key.
    cluster.nodes[stranger].secrets = vec![1];
    cluster.nodes[stranger].keys = Some(Keys::new([[2; 32]]));
    cluster.begin(stranger).unwrap();
    until("its reason to wait", || cluster.waiting(stranger).contains("another `secret` than the cluster"));
    assert_eq!(cluster.topology(0).members.len(), 3);
}
