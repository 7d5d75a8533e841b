mod verdicts;

use std::time::Duration;

use http_api::json::{Change, Contact, Follower, GroupStatus, Member, PresentityCounts, Watcher};

pub use self::verdicts::judged;
use super::*;

#[test]
fn status_begins_with_the_verdict_and_ends_with_the_positions() {
    let cluster =
        ClusterStatus { managers: vec![away(3), up(2, "follower"), up(1, "leader")], ..Default::default() };

    let expected = "\
Phones are served, but a part has failed.
Can fail without harm: nothing.
fault:   Manager m3 does not answer: Connection refused (os error 111).
         Start it, or check its network. If it is gone for good: `vedette ctl member remove m3`.

3 managers, 1 not answering; cluster 0000000000000abc, level 1
totals: presentities 3, publications 2, bindings 0, subscriptions 5

NAME  ADDRESS         SIP             STATE  UPTIME  LEADS      ID
m1    127.0.0.1:7101  127.0.0.1:7201  up     1h 02m  system, 1   1
m2    127.0.0.1:7102  127.0.0.1:7202  up     1h 02m  -           2
m3    127.0.0.1:7103  127.0.0.1:7203  away        -  -           3

127.0.0.1:7103 does not answer: Connection refused (os error 111)

NODE  PRESENTITIES  PUBLICATIONS  SOURCES  BINDINGS  SUBSCRIPTIONS  OWNED  DIRTY
m1               3             2        0         0              5      0      0
m2               3             2        0         0              5      0      0

GROUP   NODE  ROLE      LEADER  TERM  LAST LOG  COMMITTED  APPLIED  SNAPSHOT
system  m1    leader    m1         2        42         41       41        10
system  m2    follower  m1         2        42         41       41        10
1       m1    leader    m1         2        42         41       41        10
1       m2    follower  m1         2        42         41       41        10
";
    assert_eq!(status(&cluster), expected);
}

#[test]
fn status_shows_the_sync_time_and_the_age_of_the_oldest_due_notify() {
    let mut manager = up(1, "leader");
    manager.status.as_mut().unwrap().groups[1].counts.due_notify_ms = 7_300;
    manager.status.as_mut().unwrap().sync_micros = 240_400;

    let text = status(&ClusterStatus { managers: vec![manager], ..Default::default() });

    assert!(text.contains("\noldest due NOTIFY: 7.3 s at m1\n"), "{text}");
    assert!(text.contains("\nsync time: m1 240.4 ms\n"), "{text}");
}

#[test]
fn status_names_the_managers_of_each_zone() {
    let mut manager = up(1, "leader");
    for (member, zone) in manager.status.as_mut().unwrap().members.iter_mut().zip(["a", "b", "a"]) {
        member.zone = zone.into();
    }

    let text = status(&ClusterStatus { managers: vec![manager], ..Default::default() });

    assert!(text.contains("\nzone a: m1, m3\nzone b: m2\n"), "{text}");
}

#[test]
fn an_upgrade_shows_the_supported_levels_and_the_next_step() {
    let member =
        |node, supports| MemberSupport { node, name: format!("m{node}"), supports, error: "".into() };
    let open = UpgradeStatus { level: 1, next: 2, prevented: "".into(), members: vec![member(1, 2)] };
    let away = MemberSupport { error: "does not answer at 127.0.0.1:7103: no answer".into(), ..member(3, 0) };
    let prevented = "the cluster stays at level 1: m2 runs an older release, which supports level 1".into();
    let mixed =
        UpgradeStatus { next: 0, prevented, members: vec![member(1, 2), member(2, 1), away], ..open.clone() };
    let done = UpgradeStatus { level: 2, next: 0, ..open.clone() };

    assert!(upgrade(&open).contains("can be raised to level 2 by `vedette ctl upgrade finish`"));
    assert!(upgrade(&done).starts_with("the cluster is at level 2, the highest that its managers support"));
    let expected = "\
not finished: the cluster stays at level 1: m2 runs an older release, which supports level 1

MANAGER  SUPPORTS
m1       level 2
m2       level 1
m3       does not answer at 127.0.0.1:7103: no answer";
    assert_eq!(upgrade(&mixed).trim_end(), expected);
}

#[test]
fn an_upgrade_promises_nothing_about_a_silent_manager_or_a_skipped_release() {
    let member =
        |node, supports| MemberSupport { node, name: format!("m{node}"), supports, error: "".into() };
    let silent =
        UpgradeStatus { level: 4, next: 0, prevented: "".into(), members: vec![member(1, 4), member(2, 0)] };
    let skipped =
        UpgradeStatus { level: 3, next: 4, members: vec![member(1, 5), member(2, 0)], ..silent.clone() };

    assert!(upgrade(&silent).contains("the answering managers support; there is no answer from m2"));
    assert!(upgrade(&skipped).starts_with("the cluster does not serve at level 3"));
    assert!(!upgrade(&skipped).contains("downgraded"));
}

#[test]
fn a_status_without_a_verdict_says_so_and_shows_the_managers() {
    let text = crate::status::text(
        &ClusterStatus { managers: vec![up(1, "leader")], ..Default::default() },
        RowChoice::FirstProblems,
    );

    assert!(text.starts_with("the API server is too old") && text.contains("\nm1 "), "{text}");
}

#[test]
fn managers_without_a_leader_are_reported() {
    let mut cut_off = up(2, "follower");
    cut_off.status.as_mut().unwrap().groups[1].leader = 0;

    let text = status(&ClusterStatus {
        managers: vec![up(1, "leader"), cut_off, up(3, "follower")],
        ..Default::default()
    });

    assert_eq!(text.lines().nth(2), Some("fault:   Manager m2 has no current copy of group 1."));
}

#[test]
fn a_drained_manager_is_named_above_the_tables() {
    let mut drained = up(2, "follower");
    drained.status.as_mut().unwrap().is_withdrawn = true;

    let text = status(&ClusterStatus { managers: vec![up(1, "leader"), drained], ..Default::default() });

    assert!(text.contains("\nwarning: Manager m2 is drained or leaving.\n"), "{text}");
}

#[test]
fn a_cluster_without_any_answer_is_still_displayed() {
    let text = status(&ClusterStatus { managers: vec![away(1)], ..Default::default() });

    assert!(text.starts_with("Phones are not served."), "{text}");
    assert!(text.contains("1 manager, 1 not answering\n\nNAME"), "{text}");
    assert!(!text.contains("GROUP"), "{text}");
}

#[test]
fn status_fits_the_screen_with_long_names_and_large_numbers() {
    let mut node = up(u64::MAX, "candidate");
    node.address = "vedette-manager-0.vedette-managers.presence.svc.cluster.local:7101".into();
    let status_of = node.status.as_mut().unwrap();
    status_of.name = "vedette-manager-0.vedette-managers".into();
    let group = &mut status_of.groups[0];
    (group.leader, group.last_log, group.applied) = (0, 1_000_000_000_000, 1_000_000_000_000);

    let text = status(&ClusterStatus { managers: vec![node], ..Default::default() });

    assert!(text.lines().all(|line| line.chars().count() <= WIDTH), "{text}");
    assert!(text.contains("none"), "{text}");
}

#[test]
fn presence_shows_the_state_and_the_document() {
    let expected = "\
presentity  sip:alice@vedette.test
status      -
basic       open
activities  away, meal
notes       Lunch | Back at two
held        2 publications, 1 API source, 0 bindings
position    812.3

<presence>
  <tuple/>
</presence>";
    assert_eq!(presence(&alice()), expected);
}

#[test]
fn a_change_is_one_line_that_fits_the_screen() {
    let now = UNIX_EPOCH + Duration::from_secs(86_400 + 3_723);
    assert_eq!(change(&alice(), now), "01:02:03Z  open    away, meal                Lunch | Back at two");
    let busy = PresentityState { status: "donotdisturb".into(), notes: vec![], ..alice() };
    assert_eq!(change(&busy, now), "01:02:03Z  open    donotdisturb              -");

    let notes = vec![format!("two\nlines\u{1b}[2J{}", "x".repeat(200))];
    let line = change(&PresentityState { notes, ..alice() }, now);
    assert!(line.chars().count() == WIDTH && !line.contains(char::is_control), "{line}");
}

#[test]
fn watchers_are_listed_in_a_table() {
    let watcher = Watcher {
        tenant: String::new(),
        watcher: "sip:bob@vedette.test".into(),
        event: "presence".into(),
        state: "active".into(),
        expires: 605,
        owner: 2,
        owner_name: "m2".into(),
        call_id: "f81d4fae@10.0.0.9".into(),
    };
    let presentity = "sip:alice@vedette.test".to_owned();
    let mut found = Watchers { presentity, watchers: vec![watcher], followers: vec![] };

    let expected = "\
1 subscription to sip:alice@vedette.test

WATCHER               EVENT     STATE   EXPIRES  NODE  CALL-ID
sip:bob@vedette.test  presence  active  10m 05s  m2    f81d4fae@10.0.0.9
";
    assert_eq!(watchers(&found), expected);
    found.watchers.clear();
    assert_eq!(watchers(&found), "sip:alice@vedette.test has no watchers");

    let (program, owner_name) = ("192.0.2.7:41002".into(), "m1".into());
    found.followers.push(Follower { program, owner: 1, owner_name });
    let expected = "\
0 subscriptions to sip:alice@vedette.test, 1 program following

WATCHER                     EVENT  STATE    EXPIRES  NODE  CALL-ID
program at 192.0.2.7:41002  -      follows        -  m1    -
";
    assert_eq!(watchers(&found), expected);
}

#[test]
fn sources_are_listed_in_a_table() {
    let source = |source: &str, status: &str, expires| Source {
        source: source.into(),
        event: "presence".into(),
        status: status.into(),
        basic: "open".into(),
        activities: vec![],
        note: String::new(),
        contacts: vec![],
        expires,
        position: "9.0".into(),
    };
    let contact = Contact { uri: "tel:+4930".into(), priority: 0.8 };
    let reached = Source { contacts: vec![contact], ..source("ctl", "away", 0) };
    let sources_of = vec![reached, source("phone 192.0.2.7:5060", "", 60)];
    let mut found = Sources { presentity: "sip:alice@vedette.test".into(), sources: sources_of };

    let expected = "\
2 sources of sip:alice@vedette.test

SOURCE                EVENT     STATUS           NOTE  EXPIRES  POSITION
ctl                   presence  away, tel:+4930  -       never       9.0
phone 192.0.2.7:5060  presence  open             -      1m 00s       9.0
";
    assert_eq!(sources(&found), expected);
    found.sources.clear();
    assert_eq!(sources(&found), "sip:alice@vedette.test has no live source");
}

#[test]
fn changes_are_listed_in_a_table() {
    let change = |position: &str, what: &str, status: &str, basic: &str| Change {
        position: position.into(),
        at: "2026-03-01T08:00:00.000Z".into(),
        source: "portal".into(),
        what: what.into(),
        status: status.into(),
        basic: basic.into(),
        activities: vec![],
        note: String::new(),
    };
    let changes = vec![change("7.0", "said", "away", "open"), change("9.1", "said", "", "closed")];
    let mut found = History { presentity: "sip:alice@vedette.test".into(), changes, warning: String::new() };

    let expected = "\
2 changes of sip:alice@vedette.test

AT                        SOURCE  WHAT  STATUS  NOTE  POSITION
2026-03-01T08:00:00.000Z  portal  said  away    -          7.0
2026-03-01T08:00:00.000Z  portal  said  closed  -          9.1
";
    assert_eq!(history(&found), expected);
    found.changes.clear();
    assert_eq!(history(&found), "sip:alice@vedette.test has no recorded changes");
}

#[test]
fn a_published_status_is_confirmed_with_its_position() {
    let done = SourceChanged {
        presentity: "sip:alice@vedette.test".into(),
        source: "ctl".into(),
        position: "9.0".into(),
        ..SourceChanged::default()
    };
    let set = SetSource {
        status: "away".into(),
        note: "Lunch".into(),
        expires: 3600,
        contacts: vec![],
        mailbox: None,
    };

    let line = published(&done, &set);
    assert_eq!(line, "sip:alice@vedette.test is away (Lunch) for 1h 00m, by source ctl, position 9.0");
    let set = SetSource { note: String::new(), expires: 0, ..set };
    let line = published(&done, &set);
    assert_eq!(line, "sip:alice@vedette.test is away until it is removed, by source ctl, position 9.0");
    let contact = Contact { uri: "tel:+4930".into(), priority: 0.8 };
    let line = published(&done, &SetSource { status: String::new(), contacts: vec![contact], ..set });
    assert!(line.starts_with("sip:alice@vedette.test is reached at tel:+4930 until"), "{line}");
}

#[test]
fn the_choice_available_is_answered_with_the_status_that_results() {
    let done = SourceChanged {
        presentity: "sip:a@b".into(),
        position: "9.0".into(),
        status: "unreachable".into(),
        ..SourceChanged::default()
    };
    let set = SetSource {
        status: "available".into(),
        note: String::new(),
        expires: 3600,
        contacts: vec![],
        mailbox: None,
    };

    assert_eq!(published(&done, &set), "sip:a@b has no chosen status, and is unreachable, position 9.0");
}

fn status(cluster: &ClusterStatus) -> String {
    format!(
        "{}\n{}",
        crate::status::text(&judged(cluster), RowChoice::FirstProblems).trim_end(),
        positions(cluster)
    )
}

fn alice() -> PresentityState {
    PresentityState {
        agent: None,
        presentity: "sip:alice@vedette.test".into(),
        position: "812.3".into(),
        basic: "open".into(),
        notes: vec!["Lunch".into(), "Back at two".into()],
        activities: vec!["away".into(), "meal".into()],
        status: String::new(),
        calls: vec![],
        counts: PresentityCounts { publications: 2, sources: 1, bindings: 0 },
        document: "<presence>\n  <tuple/>\n</presence>".into(),
    }
}

pub fn up(node: u64, role: &str) -> ManagerStatus {
    let member = |node| Member {
        zone: String::new(),
        node,
        name: format!("m{node}"),
        grpc: format!("127.0.0.1:{}", 7100 + node),
        sip: format!("127.0.0.1:{}", 7200 + node),
        site: String::new(),
        is_standby: false,
    };
    let counts = GroupCounts { presentities: 3, publications: 2, subscriptions: 5, ..GroupCounts::default() };
    let group = GroupStatus {
        group: 1,
        role: role.into(),
        leader: 1,
        term: 2,
        last_log: 42,
        committed: 41,
        applied: 41,
        snapshot: 10,
        voters: vec![1, 2, 3],
        slots: 1_024,
        counts,
        standby: None,
    };
    let system = GroupStatus { group: 0, counts: GroupCounts::default(), ..group.clone() };
    let (name, cluster) = (format!("m{node}"), "0000000000000abc".into());
    let (members, groups) = ((1..=3).map(member).collect(), vec![system, group]);
    let status = NodeStatus {
        version: String::new(),
        refuses_requests: false,
        copies: 0,
        holders: Vec::new(),
        steps_left: 0,
        sync_micros: 0,
        is_switching_sites: false,
        node,
        name,
        cluster,
        level: 1,
        directory: 9,
        diverged: vec![],
        uptime: 3_725,
        members,
        groups,
        splitting: None,
        is_standby: false,
        is_withdrawn: false,
    };
    let address = format!("127.0.0.1:710{}", node % 10);
    ManagerStatus { address, reachable: true, error: None, status: Some(status) }
}

pub fn away(node: u64) -> ManagerStatus {
    let error = Some("Connection refused (os error 111)".into());
    ManagerStatus { address: format!("127.0.0.1:710{node}"), reachable: false, error, status: None }
}
