//! The five steps. Each says what it does, does it, and prints what it has measured. A step fails if its result does not come.

use std::time::Duration;

use anyhow::{Context, ensure};
use http_api::json::{BackgroundWork, ClusterStatus, HealthStatus, PhonesServed};
use tokio::time::Instant;
use toml::Table;

use crate::api::{Owners, leader, replicas};
use crate::child::BILLING;
use crate::phone::{Key, Lamp, Published, Publisher, Watcher};
use crate::settings::{FOUNDERS, MAX_MANAGERS, Settings, address, manager_name};
use crate::stage::Stage;

/// The user whom all others watch.
pub const ALICE: &str = "alice";
/// Billing blocks the first of them.
const WATCHERS: [&str; 10] =
    ["bob", "carol", "dave", "erin", "frank", "grace", "heidi", "ivan", "judy", "ken"];

pub struct Phones {
    pub watchers: Vec<Watcher>,
    alice: Publisher,
}

/// Starts the cluster and runs all steps.
pub async fn run(stage: &mut Stage, build: &str) -> anyhow::Result<Phones> {
    start(stage, build).await.context("the cluster did not start")?;
    let mut phones = subscribe(stage).await.context("step 1 did not hold")?;
    publish(stage, &mut phones).await.context("step 2 did not hold")?;
    fail_over(stage, &mut phones).await.context("step 3 did not hold")?;
    grow(stage, &mut phones).await.context("step 4 did not hold")?;
    block_and_lose_billing(stage, &mut phones).await.context("step 5 did not hold")?;
    stage.check_processes()?;
    stage.console.say("\nAll five steps held.")?;
    Ok(phones)
}

async fn start(stage: &mut Stage, build: &str) -> anyhow::Result<()> {
    let began = Instant::now();
    stage.console.say(format!("A tour of Vedette {build}. It starts these processes:\n"))?;
    let Settings { billing, adapter, sip, api, .. } = stage.processes.settings;
    let pid = stage.processes.add_billing(&[&[ALICE][..], &WATCHERS].concat())?;
    announce(stage, BILLING, pid, &format!("gRPC {billing}  an example of a provider's system"))?;
    let job = format!("gRPC {adapter}  asks billing, and caches its answers");
    add_role(stage, "auth-adapter", "auth", stage.processes.settings.of_adapter(), &job)?;
    for number in 1..=FOUNDERS {
        add_manager(stage, number)?;
    }
    let job = format!("SIP  {sip}  spreads requests over the managers");
    add_role(stage, "dispatcher", "dispatcher", stage.processes.settings.of_dispatcher(), &job)?;
    let job = format!("HTTP {api}  for programs and browsers");
    add_role(stage, "api", "http", stage.processes.settings.of_api(), &job)?;

    stage.status_with("a healthy cluster", &|status| is_healthy(status, FOUNDERS)).await?;
    stage.console.say(format!(
        "\nThe cluster serves after {}. This page shows it live:\n\n   http://{api}/operator/cluster#token={}",
        time(began.elapsed()),
        stage.processes.settings.token
    ))
}

async fn subscribe(stage: &mut Stage) -> anyhow::Result<Phones> {
    stage.pause("let phones subscribe").await?;
    stage.console.say(
        "\n1. Phones subscribe\n   \
         Ten phones send a SUBSCRIBE for Alice's busy lamp, and the dispatcher spreads them over the managers.\n   \
         A manager asks billing about the account, and then owns the watcher: it sends the NOTIFYs.\n",
    )?;
    let dispatcher = stage.processes.settings.sip;
    let mut watchers = Vec::new();
    for user in WATCHERS {
        watchers.push(Watcher::start(user, ALICE, dispatcher).await?);
    }
    stage.keys_with(&watchers, "the first NOTIFY of each phone", &|key| key.lamp == Lamp::Idle).await?;

    let log = stage.processes.log(BILLING)?;
    let calls: Vec<_> = log.lines().filter(|line| line.starts_with("Authorise")).collect();
    for user in WATCHERS {
        ensure!(calls.iter().any(|call| call.contains(&address(user))), "billing was not asked about {user}");
    }
    let first = calls.iter().find(|call| call.contains(&address(WATCHERS[0]))).expect("each user has a call");
    stage.console.say(format!("   billing got {} gRPC calls, such as\n      {first}", calls.len()))?;
    stage
        .console
        .say("      (VERIFY: serve the phone if its digest matches the password hash in this answer)")?;
    let owners = spread_over(stage, FOUNDERS).await?;
    show_owners(stage, &owners)?;
    Ok(Phones { watchers, alice: Publisher::new(ALICE, dispatcher).await? })
}

async fn publish(stage: &mut Stage, phones: &mut Phones) -> anyhow::Result<()> {
    stage.pause("send a PUBLISH").await?;
    stage.console.say(
        "\n2. One PUBLISH\n   \
         Alice takes a call, and her phone sends one PUBLISH, which gets its 200 when a majority has it on disk.\n   \
         Raft brings the change to every manager, and each manager notifies the watchers that it owns.\n",
    )?;
    let owners = spread_over(stage, FOUNDERS).await?;
    let before =
        replicas(&stage.status_with("a healthy cluster", &|status| is_healthy(status, FOUNDERS)).await?);

    let began = Instant::now();
    let (published, keys) = change_lamps(stage, &mut phones.alice, &phones.watchers, Lamp::Busy).await?;

    let status = stage
        .status_with("the publication at every manager", &|status| is_replicated(status, FOUNDERS))
        .await?;
    show_published(stage, &published, began, "")?;
    for (name, replica) in replicas(&status) {
        let applied_before = before.get(&name).with_context(|| format!("{name} was no member"))?.applied;
        let owned = keys.iter().filter(|key| owner_of(&owners, key.user) == name);
        let lamps: Vec<_> =
            owned.map(|key| format!("{} {}", key.user, time(key.changed_at - began))).collect();
        stage.console.say(format!(
            "   {name}  {:8}  log position {applied_before} -> {}  lamps: {}",
            replica.role.to_string(),
            replica.applied,
            lamps.join(", ")
        ))?;
    }
    Ok(())
}

async fn fail_over(stage: &mut Stage, phones: &mut Phones) -> anyhow::Result<()> {
    stage.pause("kill the leader").await?;
    stage.console.say(
        "\n3. kill -9 of the leader\n   \
         The leader is killed, and in the same moment Alice hangs up.\n   \
         The other managers elect a leader, and continue the dialogs of the dead one: no phone subscribes again.\n",
    )?;
    let owners_before = spread_over(stage, FOUNDERS).await?;
    let keys_before = stage.keys_with(&phones.watchers, "busy lamps", &|key| key.lamp == Lamp::Busy).await?;
    let status = stage.status_with("a healthy cluster", &|status| is_healthy(status, FOUNDERS)).await?;
    let (victim, _) = leader(&status).expect("a healthy cluster has a leader");

    let began = Instant::now();
    let pid = stage.processes.kill(&victim)?;
    stage.console.say(format!("   killed {victim} (pid {pid})"))?;
    let (published, keys) = change_lamps(stage, &mut phones.alice, &phones.watchers, Lamp::Idle).await?;

    ensure_same_dialogs(&keys_before, &keys)?;
    let status = stage.status_with("a new leader", &|status| leader(status).is_some()).await?;
    let (successor, replica) = leader(&status).expect("the status has a leader");
    let owners = stage.owners_with(ALICE, "new owners", &|owners| !owners.contains_key(&victim)).await?;
    stage.console.say(format!("   {successor} leads in term {}", replica.term))?;
    show_published(stage, &published, began, " from the kill")?;
    show_lamps(stage, &keys, began, " from the kill, in the same dialogs")?;
    stage
        .console
        .say("   these watchers have a new owner, whose CSeq numbers begin above all of the old one:")?;
    for (old, new) in
        keys_before.iter().zip(&keys).filter(|(old, _)| owner_of(&owners_before, old.user) == victim)
    {
        let owner = owner_of(&owners, new.user);
        stage
            .console
            .say(format!("      {:5}  now at {owner}, CSeq {} -> {}", new.user, old.cseq, new.cseq))?;
    }

    stage.pause(&format!("start {victim} again")).await?;
    let began = Instant::now();
    stage.processes.start(&victim)?;
    let has_caught_up = |status: &ClusterStatus| {
        is_healthy(status, FOUNDERS)
            && replicas(status).values().all(|each| each.applied >= replica.committed)
    };
    stage.status_with(&format!("the return of {victim}"), &has_caught_up).await?;
    stage.console.say(format!(
        "   {victim} starts again with its disk, and has caught up after {}",
        time(began.elapsed())
    ))
}

async fn grow(stage: &mut Stage, phones: &mut Phones) -> anyhow::Result<()> {
    stage.pause("add two managers").await?;
    stage.console.say(
        "\n4. Two more managers\n   \
         Two managers start with empty disks, join by themselves, and copy the state.\n   \
         The leader gives them their share of the watchers, and Alice takes another call.\n",
    )?;
    let keys_before = stage.keys_with(&phones.watchers, "idle lamps", &|key| key.lamp == Lamp::Idle).await?;

    let began = Instant::now();
    for number in FOUNDERS + 1..=MAX_MANAGERS {
        add_manager(stage, number)?;
    }
    stage.status_with("five voting managers", &|status| is_healthy(status, MAX_MANAGERS)).await?;
    let owners = spread_over(stage, MAX_MANAGERS).await?;
    stage.console.say(format!("   five managers vote and own watchers after {}", time(began.elapsed())))?;
    show_owners(stage, &owners)?;

    let began = Instant::now();
    let (_, keys) = change_lamps(stage, &mut phones.alice, &phones.watchers, Lamp::Busy).await?;
    ensure_same_dialogs(&keys_before, &keys)?;
    show_lamps(stage, &keys, began, ", in the same dialogs")
}

async fn block_and_lose_billing(stage: &mut Stage, phones: &mut Phones) -> anyhow::Result<()> {
    stage.pause("let billing block an account").await?;
    stage.console.say(
        "\n5. Billing blocks an account, and then fails\n   \
         Billing reports on a gRPC stream that Bob is blocked, and his manager ends his subscription.\n   \
         Then billing is killed and Alice hangs up: the auth-adapter's cached answers keep the others served.\n",
    )?;
    let (bob, others) = phones.watchers.split_at(1);
    let keys_before = stage.keys_with(others, "busy lamps", &|key| key.lamp == Lamp::Busy).await?;

    let began = Instant::now();
    stage.processes.command_billing(&format!("block {}", address(bob[0].user)))?;
    let is_rejected =
        |key: &Key| matches!(&key.lamp, Lamp::Unsubscribed(reason) if reason.contains("rejected"));
    let ended = stage.keys_with(bob, "the last NOTIFY of the blocked account", &is_rejected).await?.remove(0);
    stage.console.say(format!(
        "   {} has {} after {}",
        ended.user,
        ended.lamp,
        time(ended.changed_at - began)
    ))?;

    stage.pause("kill billing").await?;
    let began = Instant::now();
    let pid = stage.processes.kill(BILLING)?;
    stage
        .status_with("the report that billing fails", &|status| {
            billing(status) == Some(&HealthStatus::Failing)
        })
        .await?;
    stage.console.say(format!(
        "   killed billing (pid {pid}); the status reports it after {}",
        time(began.elapsed())
    ))?;
    let began = Instant::now();
    let (published, keys) = change_lamps(stage, &mut phones.alice, others, Lamp::Idle).await?;
    ensure_same_dialogs(&keys_before, &keys)?;
    ensure!(matches!(bob[0].key()?.lamp, Lamp::Unsubscribed(_)), "the blocked account has a lamp again");
    show_published(stage, &published, began, "")?;
    show_lamps(stage, &keys, began, &format!(", and {} stays out", ended.user))
}

fn add_manager(stage: &mut Stage, number: usize) -> anyhow::Result<()> {
    let settings = &stage.processes.settings;
    let file = settings.of_manager(number, stage.processes.folder());
    let job = format!("gRPC {}  replicates by Raft, and sends NOTIFYs", settings.grpc(number));
    add_role(stage, &manager_name(number), "manager", file, &job)
}

fn add_role(stage: &mut Stage, name: &str, role: &str, settings: Table, job: &str) -> anyhow::Result<()> {
    let pid = stage.processes.add_role(name, role, &settings)?;
    announce(stage, name, pid, job)
}

/// Publishes the state that gives Alice's lamp this look, and waits until these phones show it.
async fn change_lamps(
    stage: &mut Stage,
    alice: &mut Publisher,
    watchers: &[Watcher],
    lamp: Lamp,
) -> anyhow::Result<(Published, Vec<Key>)> {
    let began = Instant::now();
    let published = alice.publish(lamp == Lamp::Busy).await;
    // A process that has ended explains a failed PUBLISH better than the PUBLISH does.
    stage.check_processes()?;
    let published = published?;
    let has_changed = |key: &Key| key.lamp == lamp && key.changed_at >= began;
    let keys = stage.keys_with(watchers, &format!("each lamp to show {lamp}"), &has_changed).await?;
    Ok((published, keys))
}

/// Waits until so many managers own all watchers between them.
async fn spread_over(stage: &mut Stage, managers: usize) -> anyhow::Result<Owners> {
    let is_spread =
        |owners: &Owners| owners.len() == managers && owners.values().flatten().count() >= WATCHERS.len();
    stage.owners_with(ALICE, "watchers at every manager", &is_spread).await
}

fn ensure_same_dialogs(before: &[Key], after: &[Key]) -> anyhow::Result<()> {
    for (old, new) in before.iter().zip(after) {
        ensure!(old.local_tag == new.local_tag, "{} had to subscribe again", new.user);
        ensure!(old.cseq < new.cseq, "the CSeq of {} went from {} to {}", new.user, old.cseq, new.cseq);
    }
    Ok(())
}

/// Returns whether the verdict is good, billing answers, a dispatcher runs, and so many managers answer and vote.
fn is_healthy(status: &ClusterStatus, managers: usize) -> bool {
    let Some(verdict) = &status.verdict else { return false };
    verdict.is_well
        && verdict.phones_served == PhonesServed::Yes
        && verdict.processes.iter().any(|process| process.is_running && !process.listeners.is_empty())
        && billing(status) == Some(&HealthStatus::Ok)
        && replicas(status).len() == managers
        && leader(status).is_some_and(|(_, replica)| replica.voters.len() == managers)
}

/// Returns whether so many managers have Alice's publication.
fn is_replicated(status: &ClusterStatus, managers: usize) -> bool {
    replicas(status).values().filter(|replica| replica.counts.publications > 0).count() == managers
}

fn billing(status: &ClusterStatus) -> Option<&HealthStatus> {
    let work = status.work.iter().find(|work| work.kind == BackgroundWork::Billing)?;
    Some(&work.health.status)
}

fn owner_of<'a>(owners: &'a Owners, user: &str) -> &'a str {
    let found = owners.iter().find(|(_, users)| users.iter().any(|owned| owned == user));
    found.map_or("no manager", |(name, _)| name)
}

fn announce(stage: &Stage, name: &str, pid: u32, job: &str) -> anyhow::Result<()> {
    stage.console.say(format!("   {name:12}  pid {pid:<7}  {job}"))
}

fn show_owners(stage: &Stage, owners: &Owners) -> anyhow::Result<()> {
    for (name, users) in owners {
        stage.console.say(format!("   {name} owns {}", users.join(", ")))?;
    }
    Ok(())
}

fn show_published(stage: &Stage, published: &Published, began: Instant, remark: &str) -> anyhow::Result<()> {
    let mut line =
        format!("   the PUBLISH has its 200 after {}{remark}", time(published.accepted_at - began));
    if published.refusals > 0 {
        line += &format!("; before that the phone got 503 and tried again ({} x)", published.refusals);
    }
    stage.console.say(line)
}

/// Prints the time until the last of these keys has changed.
fn show_lamps(stage: &Stage, keys: &[Key], began: Instant, remark: &str) -> anyhow::Result<()> {
    let last = keys.iter().max_by_key(|key| key.changed_at).expect("there are watchers");
    stage.console.say(format!(
        "   {} lamps show \"{}\" after {}{remark}",
        keys.len(),
        last.lamp,
        time(last.changed_at - began)
    ))
}

fn time(duration: Duration) -> String {
    match duration.as_millis() {
        millis @ ..2_000 => format!("{millis} ms"),
        _ => format!("{:.1} s", duration.as_secs_f64()),
    }
}
