use std::assert_matches;
use std::sync::LazyLock;

use placement::SlotTable;

use super::*;
use crate::config::DeclaredMember;

#[test]
fn the_first_site_founds_the_cluster_unless_the_other_one_takes_itself_for_the_first() {
    let mut list = declared();
    list.members[2].site = "far".into();
    let decided = |digest| {
        let far = NodeInfo { site: "far".into(), declared: digest, ..node("c", 1) };
        decide(&node("a", 2), &list, &[answer_of(&node("b", 3)), answer_of(&far)])
    };

    assert_matches!(decided(0), BootstrapAction::Found(founders) if founders.len() == 2);
    assert_eq!(decided(7), BootstrapAction::Refuse(StartRefusal::ListsDiffer("c".into())));
}

#[test]
fn the_lowest_id_founds_the_cluster_when_all_answer() {
    let (a, b, c) = (node("a", 7), node("b", 3), node("c", 9));

    assert_eq!(
        decide(&b, &declared(), &[answer_of(&a), answer_of(&c)]),
        BootstrapAction::Found(founders(&[&a, &b, &c]))
    );
    assert_eq!(
        decide(&a, &declared(), &[answer_of(&b), answer_of(&c)]),
        BootstrapAction::Wait(WaitReason::Founder("b".into()))
    );
    for answers in [vec![], vec![answer_of(&a), no_answer("c")], vec![no_answer("a"), answer_of(&c)]] {
        let verdict = decide(&b, &declared(), &answers);
        assert_matches!(verdict, BootstrapAction::Wait(WaitReason::NoAnswer(_)));
    }
}

#[test]
fn no_cluster_is_founded_while_quarantined_data_exists() {
    let (a, b, c) = (node("a", 7), set_aside("b", 3), set_aside("c", 9));
    let waiting = |who: &[&str]| {
        BootstrapAction::Wait(WaitReason::DataSetAside(who.iter().map(ToString::to_string).collect()))
    };

    assert_eq!(decide(&b, &declared(), &[answer_of(&a), answer_of(&c)]), waiting(&["b", "c"]));
    assert_eq!(decide(&a, &declared(), &[answer_of(&b), answer_of(&c)]), waiting(&["b", "c"]));
    assert_eq!(decide(&b, &declared(), &[answer_of(&a), answer_of(&node("c", 9))]), waiting(&["b"]));
    // The silent node may have the data.
    let verdict = decide(&b, &declared(), &[answer_of(&a), no_answer("c")]);
    assert_matches!(verdict, BootstrapAction::Wait(WaitReason::NoAnswer(_)));
}

#[test]
fn a_node_with_quarantined_data_joins_an_existing_cluster() {
    let (a, b, c) = (node("a", 7), node("b", 3), node("c", 9));
    let living = with(&b, &bootstrapped(&initial(1, &[&a, &b, &c])));

    let verdict =
        decide(&set_aside("c", 4), &declared(), &[answer_of(&set_aside("a", 8)), answer_of(&living)]);

    assert_eq!(verdict, BootstrapAction::Join { cluster: ClusterId(1), level: 1, at: vec!["b:1".into()] });
}

#[test]
fn the_wait_for_quarantined_data_names_the_members_and_the_remedy() {
    let text = WaitReason::DataSetAside(vec!["b".into(), "c".into()]).to_string();

    assert!(text.contains(": b, c belonged to one and set their stores aside; start a member"), "{text}");
    assert!(
        text.ends_with("or empty all data folders, quarantine included, to start over, which loses all data"),
        "{text}"
    );
}

#[test]
fn silent_members_are_named_with_the_reason() {
    let BootstrapAction::Wait(waiting) =
        decide(&node("a", 1), &declared(), &[answer_of(&node("b", 2)), no_answer("c")])
    else {
        panic!("nothing is bootstrapped without all");
    };

    assert_eq!(waiting.to_string(), "waiting for c (c:1: connection refused)");
}

#[test]
fn an_address_that_leads_to_another_member_is_no_answer() {
    let astray = Answer { name: "c".into(), ..answer_of(&node("b", 2)) };

    let verdict = decide(&node("a", 1), &declared(), &[answer_of(&node("b", 2)), astray]);

    assert_eq!(verdict, BootstrapAction::Wait(WaitReason::NoAnswer(vec!["c (b:1 answers as b)".into()])));
}

#[test]
fn different_member_lists_are_refused() {
    let other = NodeInfo { declared: 99, ..node("b", 2) };

    let verdict = decide(&node("a", 1), &declared(), &[answer_of(&other), no_answer("c")]);

    assert_eq!(verdict, BootstrapAction::Refuse(StartRefusal::ListsDiffer("b".into())));
}

#[test]
fn duplicate_ids_and_names_are_refused() {
    let (a, same_id) = (node("a", 1), node("b", 1));
    let same_name = Answer { address: "old:1".into(), ..answer_of(&node("a", 5)) };

    assert_eq!(
        decide(&a, &declared(), &[answer_of(&same_id)]),
        BootstrapAction::Refuse(StartRefusal::SameId("b".into()))
    );
    let refused = StartRefusal::SameName { name: "a".into(), id: NodeId(5), address: "old:1".into() };
    assert_eq!(decide(&a, &declared(), &[same_name]), BootstrapAction::Refuse(refused));
}

#[test]
fn an_initial_topology_that_lists_this_node_is_adopted_though_members_are_silent() {
    let (a, b, c) = (node("a", 7), node("b", 3), node("c", 9));
    let initial = initial(1, &[&a, &b, &c]);
    let founder = NodeInfo { topology: Some(initial.clone()), ..b };

    assert_eq!(
        decide(&c, &declared(), &[no_answer("a"), answer_of(&founder)]),
        BootstrapAction::Adopt(initial)
    );
}

#[test]
fn a_new_node_waits_for_a_bootstrap_and_joins_a_bootstrapped_cluster() {
    let (a, b, c) = (node("a", 7), node("b", 3), node("c", 9));
    let initial = initial(1, &[&a, &b, &c]);
    let (incomplete, bootstrapped) = (with(&b, &initial), with(&b, &bootstrapped(&initial)));
    let newcomer = node("c", 4);

    let waiting = decide(&newcomer, &declared(), &[answer_of(&a), answer_of(&incomplete)]);
    let joining = decide(&newcomer, &declared(), &[answer_of(&a), answer_of(&bootstrapped)]);

    assert_eq!(waiting, BootstrapAction::Wait(WaitReason::Bootstrap(ClusterId(1))));
    assert_eq!(joining, BootstrapAction::Join { cluster: ClusterId(1), level: 1, at: vec!["b:1".into()] });
}

#[test]
fn a_bootstrapped_cluster_takes_precedence_over_an_interrupted_bootstrap() {
    let (a, b, c) = (node("a", 7), node("b", 3), node("c", 9));
    let one = with(&a, &initial(1, &[&a, &b, &c]));
    let two = with(&b, &bootstrapped(&initial(2, &[&a, &b, &c])));

    assert_matches!(decide(&c, &declared(), &[answer_of(&one), answer_of(&two)]), BootstrapAction::Adopt(it) if it.is_bootstrapped());
    let both = [answer_of(&with(&a, &bootstrapped(&initial(1, &[&a])))), answer_of(&two)];
    let refused = StartRefusal::TwoClusters(ClusterId(1), ClusterId(2));
    assert_eq!(decide(&c, &declared(), &both), BootstrapAction::Refuse(refused));
}

#[test]
fn an_undeclared_node_waits_for_the_cluster_and_joins_it() {
    let (a, b, c) = (node("a", 7), node("b", 3), node("c", 9));
    // The founders' list may have changed since.
    let d = NodeInfo { declared: 43, supports: 2, ..node("d", 1) };
    let incomplete = [answer_of(&a), answer_of(&b), answer_of(&c)];
    let bootstrapped = with(&b, &Topology { level: 2, ..bootstrapped(&initial(1, &[&a, &b, &c])) });

    assert_eq!(decide(&d, &declared(), &incomplete), BootstrapAction::Wait(WaitReason::Founder("b".into())));
    let joins = BootstrapAction::Join { cluster: ClusterId(1), level: 2, at: vec!["b:1".into()] };
    assert_eq!(decide(&d, &declared(), &[answer_of(&bootstrapped), no_answer("a"), no_answer("c")]), joins);
    assert_eq!(
        decide(&b, &declared(), &[answer_of(&a), answer_of(&c)]),
        BootstrapAction::Found(founders(&[&a, &b, &c]))
    );
}

#[test]
fn a_removed_name_waits_until_an_operator_allows_it() {
    let (a, b) = (node("a", 7), node("b", 3));
    let topology = Topology { barred: [("c".into(), 9)].into(), ..bootstrapped(&initial(1, &[&a, &b])) };

    let verdict = decide(&node("c", 5), &declared(), &[answer_of(&with(&a, &topology))]);

    let BootstrapAction::Wait(waiting) = verdict else { panic!("{verdict:?}") };
    assert!(waiting.to_string().ends_with("it joins again after `vedette ctl member add c`"), "{waiting}");
}

#[test]
fn an_id_that_was_replaced_before_it_adopted_is_not_used_again() {
    let (a, b, c) = (node("a", 7), node("b", 3), node("c", 9));
    let mut topology = bootstrapped(&initial(1, &[&a, &b]));
    topology.gone.insert(c.id, 20);

    let verdict = decide(&c, &declared(), &[answer_of(&with(&a, &topology))]);

    assert_eq!(verdict, BootstrapAction::UseNewId(StartRefusal::Gone { name: "c".into(), id: c.id }));
}

#[test]
fn a_build_below_the_clusters_level_does_not_join() {
    let (a, b) = (node("a", 7), node("b", 3));
    let topology = Topology { level: 5, ..bootstrapped(&initial(1, &[&a, &b])) };

    let verdict = decide(&b, &declared(), &[answer_of(&with(&a, &topology))]);

    assert_eq!(verdict, BootstrapAction::Refuse(StartRefusal::OldBuild { needed: 5, ours: 1 }));
}

#[test]
fn a_newer_build_joins_at_the_level_of_the_cluster() {
    let (a, c) = (node("a", 7), node("c", 3));
    let newer = NodeInfo { level: 2, supports: 2, ..node("c", 9) };

    let verdict = decide(&newer, &declared(), &[answer_of(&with(&a, &bootstrapped(&initial(1, &[&a, &c]))))]);

    assert_eq!(verdict, BootstrapAction::Join { cluster: ClusterId(1), level: 1, at: vec!["a:1".into()] });
}

#[test]
fn a_cluster_starts_at_the_highest_level_that_all_founders_support() {
    let founded = |levels: [u32; 3]| {
        let [a, b, c] = [("a", 3), ("b", 7), ("c", 9)].map(|(name, id)| node(name, id));
        let [a, b, c] = [(a, levels[0]), (b, levels[1]), (c, levels[2])].map(|(node, level)| NodeInfo {
            level,
            supports: level,
            ..node
        });
        match decide(&a, &declared(), &[answer_of(&b), answer_of(&c)]) {
            BootstrapAction::Found(founders) => {
                Topology::initial(ClusterId(1), SlotTable::round_robin(1), founders).level
            }
            verdict => panic!("{verdict:?}"),
        }
    };

    assert_eq!((founded([2, 2, 2]), founded([2, 1, 2]), founded([1, 2, 2])), (2, 1, 1));
}

pub fn declared() -> Declared {
    let member =
        |name: &str| DeclaredMember { name: name.into(), grpc: format!("{name}:1"), site: String::new() };
    Declared { members: ["a", "b", "c"].map(member).into(), groups: 1 }
}

pub fn node(name: &str, id: u64) -> NodeInfo {
    NodeInfo {
        name: name.into(),
        id: NodeId(id),
        incarnation: 1,
        declared: 42,
        sip: format!("{name}:2"),
        advertise: String::new(),
        level: 1,
        supports: 1,
        secrets: Vec::new(),
        set_aside: false,
        agreed_founder: None,
        withdrawn_founder: None,
        topology: None,
        moved: Vec::new(),
        site: String::new(),
    }
}

fn set_aside(name: &str, id: u64) -> NodeInfo {
    NodeInfo { set_aside: true, ..node(name, id) }
}

pub fn with(node: &NodeInfo, topology: &Topology) -> NodeInfo {
    NodeInfo { topology: Some(topology.clone()), ..node.clone() }
}

pub fn initial(cluster: u64, nodes: &[&NodeInfo]) -> Topology {
    // The model needs very many of them.
    static SLOTS: LazyLock<SlotTable> = LazyLock::new(|| SlotTable::round_robin(1));
    Topology::initial(ClusterId(cluster), SLOTS.clone(), founders(nodes))
}

pub fn bootstrapped(initial: &Topology) -> Topology {
    Topology { version: 10, members_version: 10, ..initial.clone() }
}

pub fn answer_of(node: &NodeInfo) -> Answer {
    Answer { name: node.name.clone(), address: format!("{}:1", node.name), info: Ok(node.clone()) }
}

pub fn no_answer(name: &str) -> Answer {
    Answer { name: name.into(), address: format!("{name}:1"), info: Err("connection refused".into()) }
}

fn founders(nodes: &[&NodeInfo]) -> BTreeMap<NodeId, Member> {
    nodes.iter().map(|node| (node.id, node.member(&format!("{}:1", node.name)))).collect()
}
