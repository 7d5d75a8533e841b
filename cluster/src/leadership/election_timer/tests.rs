//! When a node asks for pre-votes, when it starts an election, and how it answers others.

use std::assert_matches;

use super::*;

const ME: NodeId = NodeId(1);

#[test]
fn a_follower_with_a_leader_waits() {
    let (mut election_timer, role, start) = follower();

    for beat in 1..100 {
        let now = start + ms(100 * beat);
        election_timer.leader_seen(now);
        assert_matches!(election_timer.next_step(&role, now + ms(99)), ElectionStep::Wait { until } if until > now + ms(99));
    }
}

#[test]
fn a_follower_asks_after_a_silence_between_the_two_bounds() {
    for id in 1..50 {
        let (mut election_timer, role, start) = follower_of(NodeId(id), &[&[id, 98, 99]]);
        let at = start + ms(1_000);
        election_timer.leader_seen(at);

        assert_matches!(election_timer.next_step(&role, at + ms(499)), ElectionStep::Wait { .. });
        assert_matches!(election_timer.next_step(&role, at + ms(750)), ElectionStep::Ask { .. });
    }
}

#[test]
fn the_delays_of_two_nodes_differ() {
    let due = |id| {
        let (mut election_timer, role, start) = follower_of(NodeId(id), &[&[id, 98, 99]]);
        match election_timer.next_step(&role, start) {
            ElectionStep::Wait { until } => until.duration_since(start),
            step => panic!("{step:?}"),
        }
    };

    assert_ne!(due(1), due(2));
    assert_ne!(due(2), due(3));
}

#[test]
fn an_election_on_slow_disks_is_left_undisturbed_for_longer() {
    let (mut election_timer, role, start) = follower();
    let now = start + ms(2_000);
    election_timer.set_sync_time(ms(300));

    election_timer.candidate_seen(now);

    assert!(election_timer.has_leader(&role, None, now + ms(1_600)));
    assert_matches!(election_timer.next_step(&role, now + ms(1_600)), ElectionStep::Wait { .. });
    assert_matches!(election_timer.next_step(&role, now + ms(2_000)), ElectionStep::Ask { .. });
}

#[test]
fn an_election_needs_the_pre_votes_of_a_majority() {
    let (mut election_timer, role, start) = follower_of(ME, &[&[1, 2, 3, 4, 5]]);
    let now = start + ms(2_000);
    let round = asked(&mut election_timer, &role, now);

    assert!(!election_timer.pre_vote_granted(round, NodeId(2), &role.voters, now + ms(1)));
    assert!(!election_timer.pre_vote_granted(round, NodeId(2), &role.voters, now + ms(2)));
    assert!(election_timer.pre_vote_granted(round, NodeId(5), &role.voters, now + ms(3)));
}

#[test]
fn during_a_change_of_members_both_majorities_must_agree() {
    let (mut election_timer, role, start) = follower_of(ME, &[&[1, 2, 3], &[1, 4, 5]]);
    let now = start + ms(2_000);
    let round = asked(&mut election_timer, &role, now);

    assert!(!election_timer.pre_vote_granted(round, NodeId(2), &role.voters, now));
    assert!(!election_timer.pre_vote_granted(round, NodeId(3), &role.voters, now));
    assert!(election_timer.pre_vote_granted(round, NodeId(4), &role.voters, now));
}

#[test]
fn the_pre_vote_of_an_unknown_node_does_not_count() {
    let (mut election_timer, role, start) = follower();
    let now = start + ms(2_000);
    let round = asked(&mut election_timer, &role, now);

    assert!(!election_timer.pre_vote_granted(round, NodeId(77), &role.voters, now));
}

#[test]
fn a_resumed_node_asks_first_and_a_message_of_the_leader_ends_the_round() {
    let (mut election_timer, role, start) = follower();
    let resumed = start + ms(60_000);
    let round = asked(&mut election_timer, &role, resumed);

    election_timer.leader_seen(resumed + ms(1));

    assert!(!election_timer.pre_vote_granted(round, NodeId(2), &role.voters, resumed + ms(2)));
    assert!(!election_timer.pre_vote_granted(round, NodeId(3), &role.voters, resumed + ms(2)));
    assert_matches!(election_timer.next_step(&role, resumed + ms(400)), ElectionStep::Wait { .. });
}

#[test]
fn pre_votes_from_before_a_pause_do_not_count() {
    let (mut election_timer, role, start) = follower();
    let now = start + ms(2_000);
    let round = asked(&mut election_timer, &role, now);

    assert!(!election_timer.pre_vote_granted(round, NodeId(2), &role.voters, now + ms(200)));
}

#[test]
fn pre_votes_of_an_earlier_round_do_not_count() {
    let (mut election_timer, role, start) = follower();
    let now = start + ms(2_000);
    let round = asked(&mut election_timer, &role, now);
    asked(&mut election_timer, &role, now + ms(450));

    assert!(!election_timer.pre_vote_granted(round, NodeId(2), &role.voters, now + ms(451)));
}

#[test]
fn without_a_majority_it_asks_again_after_a_random_time() {
    let (mut election_timer, role, start) = follower();
    let now = start + ms(2_000);
    asked(&mut election_timer, &role, now);

    assert_matches!(election_timer.next_step(&role, now + ms(199)), ElectionStep::Wait { .. });
    assert_matches!(election_timer.next_step(&role, now + ms(450)), ElectionStep::Ask { .. });
}

#[test]
fn a_candidate_whose_election_does_not_finish_asks_again() {
    let (mut election_timer, role, start) = follower();
    let now = start + ms(2_000);
    let round = asked(&mut election_timer, &role, now);
    assert!(election_timer.pre_vote_granted(round, NodeId(2), &role.voters, now));

    assert_matches!(election_timer.next_step(&role, now + ms(199)), ElectionStep::Wait { .. });
    assert_matches!(election_timer.next_step(&role, now + ms(450)), ElectionStep::Ask { .. });
}

#[test]
fn another_candidate_is_given_time_and_ends_the_round() {
    let (mut election_timer, role, start) = follower();
    let now = start + ms(2_000);
    let round = asked(&mut election_timer, &role, now);

    election_timer.candidate_seen(now + ms(1));

    assert!(!election_timer.pre_vote_granted(round, NodeId(2), &role.voters, now + ms(2)));
    assert!(election_timer.has_leader(&role, None, now + ms(200)));
    assert!(!election_timer.has_leader(&role, None, now + ms(201)));
}

#[test]
fn another_candidate_against_a_live_leader_changes_nothing() {
    let (mut election_timer, role, start) = follower();
    election_timer.leader_seen(start + ms(100));

    election_timer.candidate_seen(start + ms(549));

    assert!(!election_timer.has_leader(&role, None, start + ms(550)));
}

#[test]
fn a_follower_reports_a_leader_for_the_length_of_a_lease() {
    let (mut election_timer, role, start) = follower();
    election_timer.leader_seen(start + ms(100));

    assert!(election_timer.has_leader(&role, None, start + ms(549)));
    assert!(!election_timer.has_leader(&role, None, start + ms(550)));
}

#[test]
fn a_leader_without_a_majority_reports_no_leader() {
    let (mut election_timer, role, start) = follower();
    let leading = RaftRole { leading_since: Some(start), ..role };
    let now = start + ms(5_000);
    election_timer.next_step(&leading, now);

    assert!(!election_timer.has_leader(&leading, None, now));
    assert!(!election_timer.has_leader(&leading, Some(now - ms(450)), now));
    assert!(election_timer.has_leader(&leading, Some(now - ms(449)), now));
}

#[test]
fn a_new_leader_is_given_time_to_be_acknowledged() {
    let (election_timer, role, start) = follower();
    let leading = RaftRole { leading_since: Some(start), ..role };

    assert!(election_timer.has_leader(&leading, None, start + ms(449)));
    assert!(!election_timer.has_leader(&leading, None, start + ms(450)));
}

#[test]
fn a_deposed_leader_waits_like_a_follower() {
    let (mut election_timer, role, start) = follower();
    let leading = RaftRole { leading_since: Some(start), ..role.clone() };
    election_timer.next_step(&leading, start + ms(5_000));

    assert_matches!(election_timer.next_step(&role, start + ms(5_499)), ElectionStep::Wait { .. });
}

#[test]
fn a_single_voter_starts_an_election_without_asking() {
    let (mut election_timer, role, start) = follower_of(ME, &[&[1]]);

    assert_eq!(election_timer.next_step(&role, start + ms(2_000)), ElectionStep::Elect);
}

#[test]
fn learners_and_nodes_without_members_never_start_an_election() {
    for sets in [&[][..], &[&[2, 3, 4][..]][..]] {
        let (mut election_timer, role, start) = follower_of(ME, sets);

        assert_matches!(election_timer.next_step(&role, start + ms(60_000)), ElectionStep::Wait { .. });
    }
}

#[test]
fn a_node_that_never_had_a_leader_asks_sooner() {
    let start = Instant::now();
    let (_, role, _) = follower();
    let mut election_timer = ElectionTimer::new(ME, GroupId(1), &RaftTimings::default(), start);

    assert_matches!(election_timer.next_step(&role, start + ms(450)), ElectionStep::Ask { .. });
}

#[test]
fn late_answers_make_the_rounds_rare_and_timely_answers_frequent_again() {
    let (mut election_timer, role, start) = follower();
    let mut now = start + ms(2_000);

    let pause = pause_after_rounds(&mut election_timer, &role, &mut now, Some(ms(200)));
    assert!((MAX_BACKOFF / 2..MAX_BACKOFF + ms(450)).contains(&pause), "{pause:?}");

    assert!(pause_after_rounds(&mut election_timer, &role, &mut now, Some(ms(199))) <= ms(450));
}

#[test]
fn a_node_without_any_answer_keeps_asking_often() {
    let (mut election_timer, role, start) = follower();
    let mut now = start + ms(2_000);

    assert!(pause_after_rounds(&mut election_timer, &role, &mut now, None) <= ms(450));
}

#[test]
fn an_earlier_overload_does_not_delay_the_replacement_of_a_leader() {
    let (mut election_timer, role, start) = follower();
    let mut now = start + ms(2_000);
    pause_after_rounds(&mut election_timer, &role, &mut now, Some(ms(900)));
    asked(&mut election_timer, &role, now);

    election_timer.leader_seen(now);

    assert_matches!(election_timer.next_step(&role, now + ms(750)), ElectionStep::Ask { .. });
}

#[test]
fn late_answers_hardly_delay_the_election_of_a_single_group() {
    let (mut election_timer, role, start) = follower();

    for round in 2..20 {
        let step = election_timer.next_step(&role, start + ms(700 * round));
        assert_matches!(step, ElectionStep::Ask { .. });
        election_timer.majority_answered(ms(300));
    }
}

#[test]
fn a_node_whose_rounds_begin_late_asks_rarely_even_without_an_answer() {
    let (mut election_timer, role, start) = follower();
    election_timer.set_group_count(32);

    let steps = (1..=60).map(|second| election_timer.next_step(&role, start + ms(1_000 * second)));
    let rounds = steps.filter(|step| matches!(step, ElectionStep::Ask { .. })).count();

    assert!((6..20).contains(&rounds), "{rounds}");
}

/// Plays 20 rounds of one of 32 groups with this answer time, and advances `now` to the next round. Returns the last pause.
fn pause_after_rounds(
    election_timer: &mut ElectionTimer,
    role: &RaftRole,
    now: &mut Instant,
    answer_time: Option<Duration>,
) -> Duration {
    election_timer.set_group_count(32);
    let mut pause = Duration::ZERO;
    for _ in 0..20 {
        asked(election_timer, role, *now);
        if let Some(answer_time) = answer_time {
            election_timer.majority_answered(answer_time);
        }
        let ElectionStep::Wait { until } = election_timer.next_step(role, *now) else { panic!("no pause") };
        pause = until - *now;
        *now = until;
    }
    pause
}

fn follower() -> (ElectionTimer, RaftRole, Instant) {
    follower_of(ME, &[&[1, 2, 3]])
}

fn follower_of(me: NodeId, sets: &[&[u64]]) -> (ElectionTimer, RaftRole, Instant) {
    let start = Instant::now();
    let set = |set: &&[u64]| set.iter().copied().map(NodeId).collect::<BTreeSet<_>>();
    let role = RaftRole { voters: Voters::new(sets.iter().map(set).collect()), ..RaftRole::default() };
    let mut election_timer = ElectionTimer::new(me, GroupId(1), &RaftTimings::default(), start);
    election_timer.leader_seen(start);
    (election_timer, role, start)
}

fn asked(election_timer: &mut ElectionTimer, role: &RaftRole, now: Instant) -> u64 {
    match election_timer.next_step(role, now) {
        ElectionStep::Ask { round } => round,
        step => panic!("{step:?}"),
    }
}

fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}
