//! Formats the API's answers as text and tables. Pure.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{SystemTime, UNIX_EPOCH};

use http_api::json::{
    ClusterStatus, GroupCounts, History, ManagerStatus, Member, MemberSupport, NodeStatus, PresentityState,
    SeenCall, SetSource, Source, SourceChanged, Sources, UpgradeStatus, VerdictFinding, Watchers,
};
use http_api::long_lists::{self, ListExcerpt, ListRow, RowChoice};

use super::table::Align::{Left, Right, Whole};
use super::table::{Table, WIDTH, cut, printable, printable_lines};

/// Formats the managers, the totals and the work in the background. `remarks` follow the summary.
pub fn status(cluster: &ClusterStatus, choice: RowChoice, remarks: impl Iterator<Item = String>) -> String {
    let summary: Vec<_> = [summary(cluster)].into_iter().chain(totals(cluster)).chain(remarks).collect();
    let mut text = format!("{}\n\n{}", summary.join("\n"), members(cluster));
    if !cluster.work.is_empty() {
        text += &format!("\n{}", work(&cluster.work, choice));
    }
    for manager in &cluster.managers {
        if let Some(error) = &manager.error {
            text += &format!("\n{} does not answer: {}", manager.address, printable(error));
        }
    }
    text
}

/// Formats the counts of each node, and the state of each group at each node.
pub fn positions(cluster: &ClusterStatus) -> String {
    if nodes(cluster).all(|node| node.groups.is_empty()) {
        return String::new();
    }
    let names = Names::of(cluster);
    format!("\n{}\n{}", counts(cluster, &names), groups(cluster, &names))
}

/// Formats the state of a presentity with its document.
pub fn presence(state: &PresentityState) -> String {
    let counts = &state.counts;
    let counts = [
        counted(counts.publications, "publication"),
        counted(counts.sources, "API source"),
        counted(counts.bindings, "binding"),
    ];
    let lines = [
        ("presentity", state.presentity.clone()),
        ("status", or_dash(state.status.clone())),
        ("basic", state.basic.clone()),
        ("activities", or_dash(state.activities.join(", "))),
        ("notes", or_dash(state.notes.join(" | "))),
        ("held", counts.join(", ")),
        ("position", state.position.clone()),
    ];
    let lines = lines.map(|(name, value)| format!("{name:<10}  {}\n", printable(&value)));
    let calls: Vec<_> = state.calls.iter().map(call_line).collect();
    format!("{}{}\n{}", lines.concat(), calls.concat(), printable_lines(&state.document))
}

fn call_line(call: &SeenCall) -> String {
    let mut parts = vec![call.state.to_string()];
    parts.extend(call.direction.as_ref().map(ToString::to_string));
    parts.extend(call.since.as_ref().map(|since| format!("since {since}")));
    parts.extend(call.other_party.as_ref().map(|party| format!("with {}", party.uri)));
    format!("call        {}\n", printable(&parts.join(", ")))
}

/// Formats the sources of a presentity.
pub fn sources(found: &Sources) -> String {
    if found.sources.is_empty() {
        return format!("{} has no live source", printable(&found.presentity));
    }
    let head = [
        ("SOURCE", Whole),
        ("EVENT", Left),
        ("STATUS", Left),
        ("NOTE", Left),
        ("EXPIRES", Right),
        ("POSITION", Right),
    ];
    let mut table = Table::new(head);
    for source in &found.sources {
        table.row([
            source.source.clone(),
            source.event.clone(),
            or_dash(status_of(source)),
            or_dash(source.note.clone()),
            if source.expires == 0 { "never".to_owned() } else { span(source.expires.into()) },
            source.position.clone(),
        ]);
    }
    let total = counted(found.sources.len() as u32, "source");
    format!("{total} of {}\n\n{}", printable(&found.presentity), table.render())
}

fn status_of(source: &Source) -> String {
    let status = if source.status.is_empty() { &source.basic } else { &source.status };
    let reached = source.contacts.iter().map(|contact| contact.uri.as_str());
    Some(status.as_str())
        .into_iter()
        .filter(|status| !status.is_empty())
        .chain(reached)
        .collect::<Vec<_>>()
        .join(", ")
}

/// Formats the subscriptions and the following programs in one table.
pub fn watchers(found: &Watchers) -> String {
    let (watchers, followers) = (&found.watchers, &found.followers);
    if watchers.is_empty() && followers.is_empty() {
        return format!("{} has no watchers", printable(&found.presentity));
    }
    let head = [
        ("WATCHER", Left),
        ("EVENT", Left),
        ("STATE", Left),
        ("EXPIRES", Right),
        ("NODE", Left),
        ("CALL-ID", Left),
    ];
    let mut table = Table::new(head);
    for watcher in watchers {
        table.row([
            watcher.watcher.clone(),
            watcher.event.clone(),
            watcher.state.to_string(),
            span(watcher.expires.into()),
            node(&watcher.owner_name, watcher.owner),
            watcher.call_id.clone(),
        ]);
    }
    for follower in followers {
        let program = format!("program at {}", or_dash(follower.program.clone()));
        let dash = || "-".to_owned();
        let node = node(&follower.owner_name, follower.owner);
        table.row([program, dash(), "follows".to_owned(), dash(), node, dash()]);
    }
    let subscriptions = counted(watchers.len() as u32, "subscription");
    let following = match followers.len() {
        0 => String::new(),
        some => format!(", {} following", counted(some as u32, "program")),
    };
    format!("{subscriptions} to {}{following}\n\n{}", printable(&found.presentity), table.render())
}

fn node(name: &str, id: u64) -> String {
    if name.is_empty() { id.to_string() } else { name.to_owned() }
}

/// Formats the recorded changes, oldest first.
pub fn history(history: &History) -> String {
    if history.changes.is_empty() {
        return format!("{} has no recorded changes", printable(&history.presentity));
    }
    let head = [
        ("AT", Whole),
        ("SOURCE", Whole),
        ("WHAT", Left),
        ("STATUS", Left),
        ("NOTE", Left),
        ("POSITION", Right),
    ];
    let mut table = Table::new(head);
    for change in &history.changes {
        // A document without a status name still has the basic status.
        let state_text = if change.status.is_empty() { &change.basic } else { &change.status };
        table.row([
            change.at.clone(),
            change.source.clone(),
            change.what.clone(),
            or_dash(state_text.clone()),
            or_dash(change.note.clone()),
            change.position.clone(),
        ]);
    }
    let total = counted(history.changes.len() as u32, "change");
    format!("{total} of {}\n\n{}", printable(&history.presentity), table.render())
}

/// Formats one line of `watch`.
pub fn change(state: &PresentityState, now: SystemTime) -> String {
    let state_text = match &*state.status {
        "" => or_dash(state.activities.join(", ")),
        status => status.to_owned(),
    };
    let line =
        format!("{}  {:<6}  {state_text:<24}  {}", time(now), state.basic, or_dash(state.notes.join(" | ")));
    cut(&printable(&line), WIDTH)
}

/// The names of the columns of [`change`].
pub const CHANGE_HEADING: &str = "TIME       BASIC   STATUS                    NOTE";

pub fn published(done: &SourceChanged, set: &SetSource) -> String {
    let note = if set.note.is_empty() { String::new() } else { format!(" ({})", set.note) };
    let lifetime = match set.expires {
        0 => "until it is removed".to_owned(),
        seconds => format!("for {}", span(seconds)),
    };
    let SourceChanged { presentity, source, position, status, .. } = done;
    if !status.is_empty() && set.contacts.is_empty() {
        let kept = if note.is_empty() { note } else { format!("; the note{note} stays {lifetime}") };
        return printable(&format!(
            "{presentity} has no chosen status, and is {status}{kept}, position {position}"
        ));
    }
    let reached: Vec<_> = set.contacts.iter().map(|contact| contact.uri.as_str()).collect();
    let state_text = match (&*set.status, &*reached) {
        (status, []) => status.to_owned(),
        ("", reached) => format!("reached at {}", reached.join(", ")),
        (status, reached) => format!("{status}, reached at {}", reached.join(", ")),
    };
    printable(&format!(
        "{presentity} is {state_text}{note} {lifetime}, by source {source}, position {position}"
    ))
}

pub fn removed(done: &SourceChanged) -> String {
    let SourceChanged { presentity, source, position, .. } = done;
    printable(&format!("source {source} of {presentity} is removed, position {position}"))
}

/// Formats the feature levels of the managers and the next step of the upgrade.
pub fn upgrade(upgrade: &UpgradeStatus) -> String {
    let UpgradeStatus { level, next, prevented, members } = upgrade;
    let silent = silent_members(upgrade);
    let summary = match (next, &**prevented) {
        (0, "") if !silent.is_empty() => format!(
            "the cluster is at level {level}, the highest that the answering managers support; there is no answer from {silent}"
        ),
        (0, "") => format!("the cluster is at level {level}, the highest that its managers support"),
        (0, prevented) => format!("not finished: {prevented}"),
        // A manager serves only at its own level and the one before.
        (next, _) if members.iter().any(|member| member.supports > level + 1) => format!(
            "the cluster does not serve at level {level}; start the newer release at all managers, or raise the cluster to level \
             {next} by `vedette ctl upgrade finish`"
        ),
        (next, _) => format!(
            "the cluster is at level {level} and can be raised to level {next} by `vedette ctl upgrade finish`; \
             until then each manager can be downgraded to the release of level {level}"
        ),
    };
    let mut table = Table::new([("MANAGER", Left), ("SUPPORTS", Left)]);
    for MemberSupport { name, supports, error, .. } in members {
        let supports = if *supports == 0 { error.clone() } else { format!("level {supports}") };
        table.row([name.clone(), supports]);
    }
    format!("{}\n\n{}", printable(&summary), table.render())
}

/// Returns the names of the members that do not answer; empty if all answer.
pub fn silent_members(upgrade: &UpgradeStatus) -> String {
    let silent = upgrade.members.iter().filter(|member| member.supports == 0);
    printable(&silent.map(|member| &*member.name).collect::<Vec<_>>().join(", "))
}

/// Formats the time of day in UTC, like the logs.
pub fn time(now: SystemTime) -> String {
    let seconds = now.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    format!("{:02}:{:02}:{:02}Z", seconds / 3600 % 24, seconds / 60 % 60, seconds % 60)
}

/// Formats the first lines of a command that lists every row; empty for a short list.
pub fn opening_sum(list: &[impl ListRow]) -> String {
    if !long_lists::is_long(list) {
        return String::new();
    }
    format!("{}\n\n", printable(&long_lists::sum(list)))
}

/// Formats the sums that follow an excerpt.
pub fn sums(sums: &[String]) -> String {
    sums.iter().map(|sum| format!("{} `--all` shows each.\n", printable(sum))).collect()
}

fn work(all: &[http_api::json::Work], choice: RowChoice) -> String {
    let excerpt = ListExcerpt::of(all, choice);
    let mut table = Table::new([("WORK", Left), ("STATE", Whole), ("LAST SUCCESS", Whole), ("REMARK", Left)]);
    for work in excerpt.rows {
        let last_success = work.health.last_success.clone().unwrap_or_else(|| "never".to_owned());
        table.row([work.title(), work.health.status.to_string(), last_success, work.remark()]);
    }
    table.render() + &sums(&excerpt.sums)
}

fn summary(cluster: &ClusterStatus) -> String {
    let (all, reachable) = (cluster.managers.len(), cluster.managers.iter().filter(|m| m.reachable).count());
    let members = newest(cluster).map_or(0, |node| node.members.len());
    let managers = match all - reachable {
        0 if members > all => {
            format!("{}, {} not asked yet", counted(members as u32, "manager"), members - all)
        }
        0 => format!("{}, all answer", counted(all as u32, "manager")),
        away => format!("{}, {away} not answering", counted(all as u32, "manager")),
    };
    let mut clusters: Vec<_> =
        nodes(cluster).map(|node| format!("cluster {}, level {}", node.cluster, node.level)).collect();
    clusters.sort_unstable();
    clusters.dedup();
    [managers].into_iter().chain(clusters).collect::<Vec<_>>().join("; ")
}

/// Counts each group once, at the replica that has applied the most.
fn totals(cluster: &ClusterStatus) -> Option<String> {
    let mut groups: Vec<_> =
        nodes(cluster).flat_map(|node| &node.groups).filter(|group| group.group != 0).collect();
    groups.sort_by_key(|group| (group.group, Reverse(group.applied)));
    groups.dedup_by_key(|group| group.group);
    if groups.is_empty() {
        return None;
    }
    let sum = |count: fn(&GroupCounts) -> u64| groups.iter().map(|group| count(&group.counts)).sum::<u64>();
    Some(format!(
        "totals: presentities {}, publications {}, bindings {}, subscriptions {}",
        sum(|counts| counts.presentities),
        sum(|counts| counts.publications),
        sum(|counts| counts.bindings),
        sum(|counts| counts.subscriptions)
    ))
}

fn members(cluster: &ClusterStatus) -> String {
    let head = [
        ("NAME", Left),
        ("ADDRESS", Left),
        ("SIP", Left),
        ("STATE", Left),
        ("UPTIME", Right),
        ("LEADS", Left),
        ("ID", Right),
    ];
    let mut rows = Vec::new();
    let mut known: BTreeMap<_, _> =
        nodes(cluster).flat_map(|node| &node.members).map(|m| (m.grpc.as_str(), m)).collect();
    for ManagerStatus { address, status, .. } in &cluster.managers {
        let member = known.remove(address.as_str());
        if let Some(node) = status {
            // The address that the manager advertises may differ from the one that the API uses.
            let sip = node.members.iter().find(|member| member.node == node.node).map(|m| m.sip.clone());
            known.retain(|_, member| member.node != node.node);
            rows.push([
                node.name.clone(),
                address.clone(),
                or_dash(sip.unwrap_or_default()),
                if node.is_standby { "standby" } else { "up" }.into(),
                span(node.uptime),
                leads(node),
                node.node.to_string(),
            ]);
        } else {
            rows.push(absent(member, address, "away"));
        }
    }
    rows.extend(known.values().map(|member| absent(Some(member), &member.grpc, "not asked")));
    rows.sort();
    let mut table = Table::new(head);
    rows.into_iter().for_each(|row| table.row(row));
    let zones = nodes(cluster).flat_map(|node| &node.members).map(|member| (&*member.zone, &*member.name));
    let versions = nodes(cluster).map(|node| (&*node.version, &*node.name));
    table.render() + &managers_by("zone", zones) + &managers_by("version", versions) + &delays(cluster)
}

/// Formats the sync time of each manager, and the age of the oldest due NOTIFY. Managers before version 0.5.0 report neither.
fn delays(cluster: &ClusterStatus) -> String {
    let mut measured: Vec<_> = nodes(cluster).filter(|node| node.sync_micros > 0).collect();
    if measured.is_empty() {
        return String::new();
    }
    measured.sort_by_key(|node| &node.name);
    let sync_time = |node: &&NodeStatus| format!("{} {:.1} ms", node.name, node.sync_micros as f64 / 1_000.0);
    let sync_times = Vec::from_iter(measured.iter().map(sync_time)).join(", ");
    let ages = nodes(cluster)
        .flat_map(|node| node.groups.iter().map(|group| (group.counts.due_notify_ms, &node.name)));
    let oldest = match ages.max() {
        None | Some((0, _)) => "none".to_owned(),
        Some((age_ms, manager)) => format!("{:.1} s at {manager}", age_ms as f64 / 1_000.0),
    };
    format!("sync time: {}\noldest due NOTIFY: {}\n", printable(&sync_times), printable(&oldest))
}

/// Formats a line with the managers for each value of a property. `managers` has pairs of a value and a name.
fn managers_by<'a>(property: &str, managers: impl Iterator<Item = (&'a str, &'a str)>) -> String {
    let mut by_value = BTreeMap::<_, BTreeSet<_>>::new();
    for (value, name) in managers.filter(|(value, _)| !value.is_empty()) {
        by_value.entry(value).or_default().insert(name);
    }
    let line = |(value, names): (&str, BTreeSet<&str>)| {
        printable(&format!("{property} {value}: {}", Vec::from_iter(names).join(", "))) + "\n"
    };
    by_value.into_iter().map(line).collect()
}

/// Formats the row of a manager that did not answer.
fn absent(member: Option<&Member>, address: &str, state: &str) -> [String; 7] {
    let of = |part: fn(&Member) -> String| or_dash(member.map(part).unwrap_or_default());
    let dash = || "-".to_owned();
    [
        of(|member| member.name.clone()),
        address.to_owned(),
        of(|member| member.sip.clone()),
        state.to_owned(),
        dash(),
        dash(),
        of(|member| member.node.to_string()),
    ]
}

fn groups(cluster: &ClusterStatus, names: &Names) -> String {
    // After a restore the positions are so long that they would break even short names.
    let name = if nodes(cluster).all(|node| node.name.len() <= "manager-10".len()) { Whole } else { Left };
    let head = [
        ("GROUP", Whole),
        ("NODE", name),
        ("ROLE", name),
        ("LEADER", name),
        ("TERM", Right),
        ("LAST LOG", Right),
        ("COMMITTED", Right),
        ("APPLIED", Right),
        ("SNAPSHOT", Right),
    ];
    let mut table = Table::new(head);
    let mut rows: Vec<_> =
        nodes(cluster).flat_map(|node| node.groups.iter().map(move |group| (group, node))).collect();
    rows.sort_by_key(|(group, node)| (group.group, &node.name));
    for (group, node) in rows {
        let leader = match group.leader {
            0 => if node.is_standby { "-" } else { "none" }.to_owned(),
            leader => names.name(leader),
        };
        let positions = [group.term, group.last_log, group.committed, group.applied, group.snapshot];
        let texts = [group_name(group.group), names.name(node.node), group.role.to_string(), leader];
        table.row(texts.into_iter().chain(positions.map(|position| position.to_string())));
    }
    table.render()
}

fn counts(cluster: &ClusterStatus, names: &Names) -> String {
    let head = [
        ("NODE", Left),
        ("PRESENTITIES", Right),
        ("PUBLICATIONS", Right),
        ("SOURCES", Right),
        ("BINDINGS", Right),
        ("SUBSCRIPTIONS", Right),
        ("OWNED", Right),
        ("DIRTY", Right),
    ];
    let mut table = Table::new(head);
    let mut by_name = Vec::from_iter(nodes(cluster));
    by_name.sort_by_key(|node| &node.name);
    for node in by_name {
        let sum = |count: fn(&GroupCounts) -> u64| {
            node.groups.iter().map(|group| count(&group.counts)).sum::<u64>()
        };
        let sums = [
            sum(|counts| counts.presentities),
            sum(|counts| counts.publications),
            sum(|counts| counts.sources),
            sum(|counts| counts.bindings),
            sum(|counts| counts.subscriptions),
            sum(|counts| counts.owned),
            sum(|counts| counts.dirty),
        ];
        table.row([names.name(node.node)].into_iter().chain(sums.map(|sum| sum.to_string())));
    }
    table.render()
}

/// The names of the nodes by ID, from all answers.
pub struct Names<'a>(BTreeMap<u64, &'a str>);

impl<'a> Names<'a> {
    pub fn of(cluster: &'a ClusterStatus) -> Names<'a> {
        let members = nodes(cluster)
            .flat_map(|node| node.members.iter().map(|member| (member.node, member.name.as_str())));
        let themselves = nodes(cluster).map(|node| (node.node, node.name.as_str()));
        Names(members.chain(themselves).filter(|(_, name)| !name.is_empty()).collect())
    }

    pub fn name(&self, node: u64) -> String {
        self.0.get(&node).map_or_else(|| node.to_string(), |name| (*name).to_owned())
    }
}

pub fn nodes(cluster: &ClusterStatus) -> impl Iterator<Item = &NodeStatus> {
    cluster.managers.iter().filter_map(|manager| manager.status.as_ref())
}

pub fn findings(cluster: &ClusterStatus) -> impl Iterator<Item = &VerdictFinding> {
    cluster.verdict.iter().flat_map(|verdict| &verdict.findings)
}

/// Returns the answer with the newest topology.
pub fn newest(cluster: &ClusterStatus) -> Option<&NodeStatus> {
    nodes(cluster).max_by_key(|node| node.directory)
}

fn leads(node: &NodeStatus) -> String {
    let led: Vec<_> =
        node.groups.iter().filter(|g| g.leader == node.node).map(|g| group_name(g.group)).collect();
    or_dash(led.join(", "))
}

/// Group 0 has the directory; the others have presentities.
fn group_name(group: u32) -> String {
    if group == 0 { "system".to_owned() } else { group.to_string() }
}

/// Formats a duration in its two largest units.
pub fn span(seconds: u64) -> String {
    match seconds {
        0..60 => format!("{seconds}s"),
        60..3600 => format!("{}m {:02}s", seconds / 60, seconds % 60),
        3600..86_400 => format!("{}h {:02}m", seconds / 3600, seconds / 60 % 60),
        _ => format!("{}d {:02}h", seconds / 86_400, seconds / 3600 % 24),
    }
}

/// Writes a line for each field that has a value, with the values below each other.
pub fn fields<'n>(fields: impl AsRef<[(&'n str, String)]>) -> String {
    let given = || fields.as_ref().iter().filter(|(_, value)| !value.is_empty());
    let width = given().map(|(name, _)| name.len()).max().unwrap_or_default();
    given().map(|(name, value)| format!("{name:<width$}  {}\n", printable(value))).collect()
}

/// Shortens a time of the API to whole seconds.
pub fn moment(text: &str) -> String {
    text.parse::<jiff::Timestamp>().map_or(text.to_owned(), |at| format!("{at:.0}"))
}

pub fn counted(count: u32, what: &str) -> String {
    if count == 1 { format!("1 {what}") } else { format!("{count} {what}s") }
}

pub fn or_dash(text: String) -> String {
    if text.is_empty() { "-".to_owned() } else { text }
}

#[cfg(test)]
pub mod tests;
