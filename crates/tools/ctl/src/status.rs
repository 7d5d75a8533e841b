//! `vedette ctl status`: the verdict, then the processes and totals, and last the positions in the logs.

use http_api::json::{
    BackgroundWork, ClusterStatus, FoundingSetting, ManagerStatus, Pbxs, SeenProcess, SeenRole, Verdict,
};
use http_api::long_lists::{ListExcerpt, RowChoice};
use http_api::routes;

use crate::client::Client;
use crate::failure::Failure;
use crate::output::Output;
use crate::table::Align::{Left, Whole};
use crate::table::{Table, WIDTH, printable, printable_lines};
use crate::{group, pbx, view};

/// The width of the severity before a finding.
const LABEL: usize = "warning: ".len();
const NO_VERDICT: &str = "the API server is too old to send a verdict: use the `vedette ctl` of its release";

/// Returns the meaning of the flag `--all`.
pub fn rows(wants_all: bool) -> RowChoice {
    if wants_all { RowChoice::All } else { RowChoice::FirstProblems }
}

pub async fn run(client: &Client, choice: RowChoice, out: &mut Output<'_>) -> Result<(), Failure> {
    let cluster: ClusterStatus = client.call(routes::STATUS).await?;
    let pbxs = if out.as_json { None } else { pbx::for_status(client).await };
    out.answer(&cluster, |cluster| with_pbxs(cluster, pbxs.as_ref(), choice))?;
    if !out.as_json {
        write!(out.writer, "{}", printable_lines(&view::positions(&cluster)))?;
    }
    Ok(())
}

/// Prints only the verdict, and fails unless the cluster is well.
pub async fn check(client: &Client, choice: RowChoice, out: &mut Output<'_>) -> Result<(), Failure> {
    let verdict = client.call(routes::STATUS).await?.verdict;
    let verdict = verdict.ok_or_else(|| Failure::NotDone(NO_VERDICT.to_owned()))?;
    // A reader that ends early must not turn the exit status into a success.
    let printed = out.answer(&verdict, |verdict| verdict_text(verdict, choice));
    if verdict.is_well { printed } else { Err(Failure::NotDone("the cluster is not well".to_owned())) }
}

pub async fn settings(client: &Client, out: &mut Output<'_>) -> Result<(), Failure> {
    let ClusterStatus { settings, managers, verdict, .. } = client.call(routes::STATUS).await?;
    if settings.is_empty() {
        return Err(Failure::NotDone(why_no_settings(&managers).to_owned()));
    }
    let managers = managers
        .iter()
        .map(|manager| manager.status.as_ref().map_or(&manager.address, |status| &status.name));
    let processes = verdict.iter().flat_map(|verdict| &verdict.processes);
    let dispatchers = processes.filter(|process| process.role == SeenRole::Dispatcher && process.is_running);
    for name in managers.chain(dispatchers.map(|process| &process.name)) {
        if !settings.iter().any(|setting| setting.processes.contains(name)) {
            crate::warn(&format!("{name} reports no settings, so its values may differ"));
        }
    }
    out.answer(&settings, |settings| settings_file(settings))
}

fn why_no_settings(managers: &[ManagerStatus]) -> &'static str {
    if managers.iter().any(|manager| manager.reachable) {
        "the status has no settings: use the operator's token, with an API server and a running manager of 0.6.0 or later"
    } else {
        "the status has no settings, because no manager answers: start the managers, or check `http.managers` and the network to them"
    }
}

/// Returns TOML that makes another cluster behave alike, with the origins as comments.
fn settings_file(settings: &[FoundingSetting]) -> String {
    let mut text = String::new();
    for entries in settings.chunk_by(|one, other| one.key == other.key) {
        for (number, FoundingSetting { key, value, set_by, founded_by, processes }) in
            entries.iter().enumerate()
        {
            let mut origin = if set_by.is_empty() {
                format!("default of a cluster founded by {founded_by}")
            } else if set_by == key {
                "set".to_owned()
            } else {
                format!("follows {set_by}")
            };
            if processes.is_empty() {
                origin += "; no dispatcher reports its own setting";
            } else if entries.len() > 1 {
                origin += &format!(", at {}", processes.join(", "));
            }
            // TOML refuses a second line with the same key.
            let line = format!("{}{key} = {value}", if number > 0 { "# " } else { "" });
            text += &format!("{line:<44}  # {}\n", printable(&origin));
        }
    }
    text
}

/// Formats the status without the positions.
fn with_pbxs(cluster: &ClusterStatus, pbxs: Option<&Pbxs>, choice: RowChoice) -> String {
    let Some(pbxs) = pbxs else { return text(cluster, choice) };
    // The work of a PBX has only its links. Beside the table of PBXs, it would show a relayed PBX as unknown, and give a second sum.
    let mut cluster = cluster.clone();
    cluster.work.retain(|work| work.kind != BackgroundWork::Pbx);
    format!("{}\n\n{}\n", text(&cluster, choice).trim_end(), pbx::in_status(pbxs, choice).trim_end())
}

/// Formats the status without the PBXs and the positions.
pub fn text(cluster: &ClusterStatus, choice: RowChoice) -> String {
    let managers = view::status(cluster, choice, group::changes(cluster).into_iter());
    let Some(verdict) = &cluster.verdict else { return format!("{NO_VERDICT}\n\n{managers}") };
    format!("{}\n{}{managers}", verdict_text(verdict, choice), processes(&verdict.processes))
}

/// Findings in a row that have the same remedy show it once.
fn verdict_text(verdict: &Verdict, choice: RowChoice) -> String {
    let mut text = format!("{}\n{}\n", verdict.headline(), verdict.tolerance());
    let findings = ListExcerpt::of(&verdict.findings, choice);
    for alike in findings.rows.chunk_by(|one, other| one.remedy == other.remedy) {
        for finding in alike {
            text += &wrapped(&format!("{}:", finding.severity), &finding.text);
        }
        text += &wrapped("", &alike[0].remedy);
    }
    text + &view::sums(&findings.sums)
}

pub fn wrapped(label: &str, text: &str) -> String {
    let mut lines = String::new();
    let mut line = format!("{label:LABEL$}");
    for word in printable(text).split_whitespace() {
        if line.len() > LABEL && line.len() + word.len() > WIDTH {
            lines += &format!("{}\n", line.trim_end());
            line = " ".repeat(LABEL);
        }
        line += &format!("{word} ");
    }
    format!("{lines}{}\n", line.trim_end())
}

fn processes(all: &[SeenProcess]) -> String {
    if all.is_empty() {
        return String::new();
    }
    let mut table = Table::new([
        ("PROCESS", Whole),
        ("ADDRESS", Left),
        ("STATE", Whole),
        ("VERSION", Whole),
        ("UDP LISTENERS", Left),
    ]);
    for process in all {
        let role = if process.role == SeenRole::ApiServer { "API server" } else { process.role.as_str() };
        let state = match (process.is_running, process.is_leaving) {
            (false, _) => format!("away for {}", view::span(process.silent_ms / 1_000)),
            (true, true) => "stopping".to_owned(),
            (true, false) => "up".to_owned(),
        };
        let mut listeners = process.listeners.clone();
        listeners
            .extend(process.absent_listeners.iter().map(|listener| format!("{listener} (not at this host)")));
        table.row(
            [role.to_owned(), process.name.clone(), state, process.version.clone(), listeners.join(", ")]
                .map(view::or_dash),
        );
    }
    table.render() + "\n"
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn missing_settings_are_blamed_on_the_token_only_if_a_manager_answers() {
        let manager =
            |reachable| ManagerStatus { address: "m:1".into(), reachable, error: None, status: None };

        assert!(why_no_settings(&[manager(false), manager(false)]).contains("no manager answers"));
        assert!(why_no_settings(&[manager(false), manager(true)]).contains("operator's token"));
    }

    #[test]
    fn the_status_has_each_pbx_once_and_one_sum() {
        let work = |number: usize| json!({ "kind": "pbx", "name": format!("c{number}.test"), "is_of_tenant": true, "health": { "status": "unknown" } });
        let pbx = |number: usize| {
            let state = json!({ "defined_in": "api", "relay_error": (number == 7).then_some("Silent.") });
            json!({ "domain": format!("c{number}.test"), "upstream": true, "state": state })
        };
        let work = serde_json::from_value((0..30).map(work).collect()).unwrap();
        let cluster = ClusterStatus { work, ..ClusterStatus::default() };
        let pbxs = Pbxs { pbxs: serde_json::from_value((0..30).map(pbx).collect()).unwrap() };

        let short = with_pbxs(&cluster, Some(&pbxs), RowChoice::FirstProblems);
        let whole = with_pbxs(&cluster, Some(&pbxs), RowChoice::All);

        assert!(
            short.matches("PBXs:").count() == 1 && short.contains("30 PBXs: 1 down, 29 relayed."),
            "{short}"
        );
        assert!(whole.matches("c9.test").count() == 1 && !whole.contains("unknown"), "{whole}");
    }

    #[test]
    fn the_status_of_a_provider_is_short_and_names_the_failing_pbxs() {
        let work = |number: usize| {
            let status = if number < 500 { "ok" } else { "failing" };
            json!({ "kind": "pbx", "name": format!("c{number}.test"), "is_of_tenant": false, "health": { "status": status } })
        };
        let finding = |number: usize| {
            let name = format!("pbx c{number}.test");
            json!({ "kind": "work_failing", "severity": "fault", "part": "work", "name": name, "text": name, "remedy": "Look." })
        };
        let verdict = json!({
            "is_well": false,
            "phones_served": "yes",
            "can_fail": { "managers": 0, "zones": 0, "sites": 0, "dispatchers": 0 },
            "findings": Vec::from_iter((500..1_000).map(finding)),
            "processes": [],
        });
        let cluster = ClusterStatus {
            work: serde_json::from_value((0..1_000).map(work).collect()).unwrap(),
            verdict: serde_json::from_value(verdict).unwrap(),
            ..ClusterStatus::default()
        };

        let short = text(&cluster, RowChoice::FirstProblems);
        let whole = text(&cluster, RowChoice::All);

        assert!(short.lines().count() < 40 && !short.contains("c0.test"), "{short}");
        for part in
            ["pbx c500.test  failing", "500 findings about PBXs.", "1000 PBXs: 500 failing, 500 ok.", "--all"]
        {
            assert!(short.contains(part), "{part}: {short}");
        }
        assert_eq!(whole.matches("pbx c").count(), 1_500);
    }
}
