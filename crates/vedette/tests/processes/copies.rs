//! Clusters with more managers than copies of each group.

use std::collections::BTreeMap;

use proto::v1::FollowBoardRequest;
use rpc::v1::readers_client::ReadersClient;
use test_kit::{Dialog, Phone, pidf, tag, until};

use crate::cluster::{Cluster, Number, is_ready};
use crate::kill::number;
use crate::office::Office;

/// They are in several groups.
const USERS: [&str; 8] = ["carol", "dave", "erin", "frank", "grace", "heidi", "ivan", "judy"];

/// A phone that publishes, its watcher, and a list with this user alone, which is mostly in another group.
struct Watched {
    name: &'static str,
    phone: Phone,
    etag: String,
    watcher: Phone,
    dialog: Dialog,
    cseq: u32,
    list: Phone,
}

impl Watched {
    fn begin(cluster: &Cluster, name: &'static str) -> Watched {
        let [mut phone, mut watcher, mut list] =
            [name, "bob", "bob"].map(|user| Phone::new(user, cluster.sip()));
        let etag = tag(&phone.publish("", 600, &pidf(name, "open", "before")));
        let (_, dialog) = watcher.subscribe(name);
        let cseq = number(&watcher.notified_of("before"));
        let address = format!("sip:with-{name}@vedette.test");
        until("a list", || !cluster.ctl(&["list", &address, &format!("{name}@vedette.test")]).is_null());
        cluster.until_all_have_applied();
        let new = Dialog {
            call_id: address.clone(),
            to: format!("<{address}>"),
            routes: Vec::new(),
            target: address,
        };
        let headers = "Event: presence\r\nExpires: 600\r\nSupported: eventlist\r\n\
                       Accept: application/pidf+xml, application/rlmi+xml, multipart/related\r\n";
        assert_eq!(list.subscribe_with(&new, headers, "").status(), Some(200));
        list.notified_of("before");
        phone.stop_repeating();
        watcher.stop_repeating();
        Watched { name, phone, etag, watcher, dialog, cseq, list }
    }

    fn change(&mut self, note: &str) {
        let published = self.phone.publish(&self.etag, 600, &pidf(self.name, "open", note));
        assert_eq!(published.status(), Some(200), "{}: {note}", self.name);
        let notified = number(&self.watcher.notified_of(note));
        assert!(notified > self.cseq, "{}: {note}", self.name);
        self.list.notified_of(note);
        assert_eq!(self.watcher.refresh(&self.dialog, 600).status(), Some(200), "{}: {note}", self.name);
        (self.etag, self.cseq) = (tag(&published), notified);
    }
}

#[test]
#[ignore = "long: .ci/full ignored"]
fn phones_and_lists_continue_while_a_manager_takes_its_part_and_gives_it_back() {
    let mut cluster = Cluster::start_with_copies();
    let (mut watched, mut rounds) = (USERS.map(|name| Watched::begin(&cluster, name)), 0);
    let mut change_while = |cluster: &Cluster, work: fn(&Cluster)| {
        std::thread::scope(|scope| {
            let work = scope.spawn(|| work(cluster));
            while !work.is_finished() {
                rounds += 1;
                watched.iter_mut().for_each(|user| user.change(&format!("round {rounds}.")));
                // Leaves the processor to other tests.
                std::thread::sleep(std::time::Duration::from_millis(300));
            }
        });
    };

    cluster.add_manager();
    change_while(&cluster, |cluster| until_spread(cluster, 4));
    change_while(&cluster, |cluster| {
        let groups = cluster.ctl(&["group"]);
        let has_left =
            |group: &&serde_json::Value| !group["managers"].as_array().unwrap().contains(&"manager-1".into());
        let returning =
            groups["groups"].as_array().unwrap().iter().find(has_left).unwrap()["group"].to_string();
        assert!(!cluster.ctl(&["member", "remove", "manager-2"]).is_null());
        until("the split of a group that has returned", || {
            !cluster.ctl(&["group", "split", &returning]).is_null()
        });
    });

    assert_eq!(slots_held(&cluster).into_values().collect::<Vec<_>>(), [1_024; 3]);
    // The managers answer in turn.
    for _ in 0..3 {
        let changes = || cluster.export().iter().filter(|line| line.contains("round ")).count();
        until("a whole record", || changes() == rounds * USERS.len());
    }
    cluster.terminate("manager-1");
    assert!(cluster.ends_well("manager-1"));
}

/// These rules share a cluster, because spreading its groups takes most of the time.
#[test]
fn groups_on_four_managers_follow_a_phone_and_serve_without_the_catalogue() {
    let mut cluster = Cluster::start_with_copies();
    cluster.add_manager();
    until_spread(&cluster, 4);

    the_subscriptions_in_all_groups_follow_a_phone_that_registers_from_a_new_address(&cluster);
    a_group_with_a_majority_serves_by_its_rules_while_the_catalogue_has_none_and_the_status_says_so(cluster);
}

fn the_subscriptions_in_all_groups_follow_a_phone_that_registers_from_a_new_address(cluster: &Cluster) {
    let mut before = Phone::new("bob", cluster.sip()).keeping_requests();
    before.register(600);
    for name in USERS {
        assert_eq!(before.subscribe(name).0.status(), Some(200), "{name}");
        before.notified_of(name);
    }

    let mut moved = Phone::new("bob", cluster.sip()).with_cseq(before.cseq()).keeping_requests();
    assert_eq!(moved.register(600).status(), Some(200));

    for name in USERS {
        let note = format!("{name} is back");
        tag(&Phone::new(name, cluster.sip()).publish("", 600, &pidf(name, "open", &note)));
        moved.notified_of(&note);
    }
}

#[test]
#[ignore = "long: .ci/full ignored"]
fn a_manager_without_all_groups_takes_a_whole_backup_and_its_folder_is_refused() {
    let mut cluster = Cluster::start_with_copies();
    let mut office = Office::fill(&mut cluster);
    cluster.start_manager(2);
    cluster.add_manager();
    until_spread(&cluster, 4);
    (1..=4).for_each(|manager| until("the record", || cluster.backs_up_record(manager)));

    let status = cluster.ctl_as("manager-1", &["status"]);
    assert_eq!(status["managers"].as_array().map(Vec::len), Some(4), "also those that the settings lack");

    let backup = cluster.backup();
    cluster.lose();

    assert!(cluster.run_restore(&cluster.data(4), 1).unwrap_err().contains("manager-4 does not hold group"));
    cluster.restore(&backup);
    office.assert_whole(&cluster);
}

#[test]
#[ignore = "long: .ci/full ignored"]
fn the_api_serves_the_other_users_while_a_group_has_no_majority_and_the_group_gets_the_rules_that_it_missed()
{
    let mut cluster = Cluster::start_with_copies();
    cluster.add_manager();
    cluster.add_manager();
    until_spread(&cluster, 5);
    let users: Vec<_> = (100..118).map(|number| format!("{number}@vedette.test")).collect();
    for user in &users {
        until("a person", || !cluster.ctl(&["people", "add", user]).is_null());
        until("a status", || !cluster.ctl(&["publish", user, "away"]).is_null());
    }
    let api = cluster.start_api();

    let (stopped, lost) = kill_the_majority_of_a_group(&mut cluster);

    until("a search that finds the users who are served", || {
        let served = users.iter().filter(|user| !cluster.ctl(&["presence", user]).is_null()).count();
        (1..users.len()).contains(&served)
            && cluster.ctl(&["people", "list", "--status", "away"])["count"] == served
    });
    for command in [
        &["audit"][..],
        &["audit", "--format", "csv"],
        &["history", "--from", "2020-01-01"],
        &["people", "list", "--status", "away"],
    ] {
        until("an answer with a warning", || {
            let output = cluster.asking(api).args(command).output().unwrap();
            output.status.success() && String::from_utf8_lossy(&output.stderr).contains("may be missing")
        });
    }
    let is_refused =
        |user: &&String| !cluster.asking(api).args(["presence", user]).output().unwrap().status.success();
    until("an API that is ready right after each refusal", || {
        let ready: Vec<_> = users.iter().filter(is_refused).map(|_| is_ready(api)).collect();
        !ready.is_empty() && !ready.contains(&false)
    });
    let survivor = cluster.grpc((1..=5).find(|manager| !lost.contains(manager)).unwrap());
    until("a board is refused only if no person of it has a state", || {
        opens_board(&survivor, &users) && users.chunks(1).any(|user| !opens_board(&survivor, user))
    });
    until("the refusal of a split", || {
        let output = cluster.asking(api).args(["group", "split", &stopped]).output().unwrap();
        String::from_utf8_lossy(&output.stderr).contains("no majority of the managers of group")
    });
    until("a rule", || !cluster.ctl(&["policy", "vedette.test", "block", "eve@vedette.test"]).is_null());

    lost.into_iter().for_each(|manager| cluster.start_manager(manager));

    for user in &users {
        until("the rule", || cluster.ctl(&["explain", "eve@vedette.test", user])["handling"] == "block");
    }
}

fn a_group_with_a_majority_serves_by_its_rules_while_the_catalogue_has_none_and_the_status_says_so(
    mut cluster: Cluster,
) {
    until("a rule", || !cluster.ctl(&["policy", "vedette.test", "block", "eve@vedette.test"]).is_null());

    [3, 4].into_iter().for_each(|manager| cluster.kill(manager));

    until("the catalogue in the status", || {
        cluster.ctl(&["status"]).to_string().contains("no majority of the catalogue")
    });
    let subscribe = |watcher, user| Phone::new(watcher, cluster.sip()).subscribe(user).0.status();
    // Some groups have both remaining managers, but may still elect a leader.
    let mut status = None;
    until("a group that serves", || {
        let served = USERS.into_iter().find(|user| subscribe("bob", user) == Some(200));
        status = served.and_then(|user| subscribe("eve", user));
        status.is_some_and(|status| status < 500)
    });
    assert_eq!(status, Some(403));
}

/// Returns whether a manager accepts a stream with the states of these users.
fn opens_board(manager: &str, users: &[String]) -> bool {
    let presentities = users.iter().map(|user| format!("sip:{user}")).collect();
    let request = FollowBoardRequest { presentities, with_states: true, ..Default::default() };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        let channel = tonic::transport::Channel::from_shared(manager.to_owned()).unwrap().connect_lazy();
        ReadersClient::new(channel).follow_board(request).await.is_ok()
    })
}

/// Kills two of the three replicas of a group. Returns the number of the group, and the managers.
fn kill_the_majority_of_a_group(cluster: &mut Cluster) -> (String, [Number; 2]) {
    let groups = cluster.ctl(&["group"]);
    let number = |name: &serde_json::Value| name.as_str().unwrap()["manager-".len()..].parse().unwrap();
    for group in groups["groups"].as_array().unwrap() {
        let [first, _, last] = &group["managers"].as_array().unwrap()[..] else { continue };
        let pair = [first, last].map(number);
        pair.into_iter().for_each(|manager| cluster.kill(manager));
        until("the rules of the domain", || !cluster.ctl(&["policy", "vedette.test"]).is_null());
        return (group["group"].to_string(), pair);
    }
    panic!("no group has three replicas: {groups}");
}

/// Waits until each manager has its part of the 18 copies of six groups. Each step has its own time.
fn until_spread(cluster: &Cluster, managers: u64) {
    let part = 168 * (18 / managers)..=171 * 18_u64.div_ceil(managers) + 1;
    let mut slots = BTreeMap::new();
    for _ in 0..200 {
        until("a split or a move", || std::mem::replace(&mut slots, slots_held(cluster)) != slots);
        if slots.values().filter(|count| part.contains(count)).count() as u64 == managers {
            return until("the last move to end", || {
                let groups = cluster.ctl(&["group"]);
                groups["steps_left"] == 0 && groups["moving"].as_array().is_some_and(Vec::is_empty)
            });
        }
    }
    panic!("the groups do not come to rest: {slots:?}");
}

fn slots_held(cluster: &Cluster) -> BTreeMap<String, u64> {
    let mut slots = BTreeMap::new();
    for group in cluster.ctl(&["group"])["groups"].as_array().into_iter().flatten() {
        for manager in group["managers"].as_array().into_iter().flatten().filter_map(|name| name.as_str()) {
            *slots.entry(manager.to_owned()).or_default() += group["slots"].as_u64().unwrap_or_default();
        }
    }
    slots
}
