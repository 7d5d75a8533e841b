//! `vedette ctl calendar`: the calendar of a user, and its health.

use std::path::PathBuf;

use http_api::json::{HealthStatus, ShownCalendar};
use http_api::names::FILE;
use http_api::query::CalendarQuery;
use http_api::routes;
use serde_json::json;

use super::client::Client;
use super::failure::Failure;
use super::output::Output;
use super::table::printable;
use super::view::{fields, moment};
use super::{calls, names, path_flag, secret, warn};

#[derive(Debug, clap::Args)]
#[command(
    arg_required_else_help = false,
    after_help = "\
Examples:
  vedette ctl calendar set alice https://example.com/alice.ics --do-not-disturb
  vedette ctl calendar set alice alice.ics
  vedette ctl calendar set alice --url          asks for a secret URL
  vedette ctl calendar show alice
  vedette ctl calendar remove alice

docs/calendars.md describes the options and the health."
)]
pub struct Args {
    #[command(subcommand)]
    step: Step,
}

#[derive(Debug, clap::Subcommand)]
enum Step {
    /// Show the calendar, and whether it can be read
    Show { person: String },
    /// Replace the calendar and all its options
    Set(Set),
    /// Remove the calendar
    #[command(visible_alias = "delete")]
    Remove { person: String },
}

#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("content").required(true).args(["source", "url", "url_file"]))]
struct Set {
    person: String,
    /// A URL, which is read again and again, or an iCalendar file; - is the standard input
    #[arg(value_name = "URL|FILE", value_parser = path_flag())]
    source: Option<PathBuf>,
    /// The URL; without a value it is asked for, or read from the standard input
    #[arg(long)]
    url: Option<Option<String>>,
    /// Read the URL from a file
    #[arg(long, value_name = "FILE", value_parser = path_flag())]
    url_file: Option<PathBuf>,
    /// The mail addresses of the owner, whose declined meetings do not count
    #[arg(long, value_name = "LIST")]
    owner: Option<String>,
    /// The zone of whole days and of times without one, such as Europe/Berlin
    #[arg(long, value_name = "ZONE")]
    time_zone: Option<String>,
    /// Meetings mean "do not disturb"
    #[arg(long)]
    do_not_disturb: bool,
    /// Watchers see the titles of meetings that are not private
    #[arg(long)]
    shows_titles: bool,
}

pub async fn run(client: &Client, args: Args, out: &mut Output<'_>) -> Result<(), Failure> {
    let (Step::Show { person } | Step::Set(Set { person, .. }) | Step::Remove { person }) = &args.step;
    let address = names::address(client, person.clone()).await?;
    let is_shown = matches!(args.step, Step::Show { .. });
    let calendar = match args.step {
        Step::Show { .. } => client.call(routes::CALENDAR.at([&address])).await?,
        Step::Set(set) => {
            let calendar = set.send(client, &address).await?;
            if calendar.health.status == HealthStatus::Unknown && !out.as_json {
                eprintln!(
                    "vedette ctl: the URL is being read; `vedette ctl calendar show {address}` has the result"
                );
            }
            calendar
        }
        Step::Remove { .. } => {
            client.call(routes::REMOVE_CALENDAR.at([&address])).await?;
            return out
                .answer(&json!({ "removed": address }), |_| format!("removed the calendar of {address}"));
        }
    };
    let is_new = |remark: &&String| !calendar.health.passed_over.contains(remark);
    calendar.passed_over.iter().filter(is_new).chain([&calendar.warning]).for_each(|warning| warn(warning));
    let meeting =
        if is_shown && !out.as_json { present_meeting(client, &address).await } else { String::new() };
    out.answer(&calendar, |calendar| view(&address, calendar, meeting.clone()))
}

/// Returns the status that the calendar sets at this moment; empty if the sources cannot be read.
async fn present_meeting(client: &Client, address: &str) -> String {
    let Ok(found) = client.call(routes::SOURCES.at([address])).await else { return String::new() };
    match found.sources.iter().find(|source| source.source == "icalendar") {
        Some(meeting) => format!("{} ({})", meeting.status, meeting.note),
        None => "no meeting".to_owned(),
    }
}

impl Set {
    async fn send(self, client: &Client, address: &str) -> Result<ShownCalendar, Failure> {
        let typed =
            self.source.as_ref().and_then(|source| source.to_str()).filter(|source| source.contains("://"));
        let url =
            secret::of_flags("URL", self.url, self.url_file.as_deref()).await?.or(typed.map(str::to_owned));
        let query = CalendarQuery {
            owner: self.owner,
            time_zone: self.time_zone,
            do_not_disturb: self.do_not_disturb.then_some(true),
            shows_titles: self.shows_titles.then_some(true),
        };
        let call = routes::SET_CALENDAR.at([address]).query(&query);
        let call = match url {
            Some(url) => call.body(&ShownCalendar {
                url,
                do_not_disturb: self.do_not_disturb,
                shows_titles: self.shows_titles,
                ..ShownCalendar::default()
            }),
            None => call.file(FILE, calls::bytes(&self.source.unwrap_or_default())?),
        };
        client.call(call).await
    }
}

fn view(address: &str, calendar: &ShownCalendar, meeting: String) -> String {
    let ShownCalendar { url, health, .. } = calendar;
    let time = |at: &Option<String>| at.as_deref().map(moment).unwrap_or_default();
    let status = if calendar.do_not_disturb { "do not disturb" } else { "in a meeting" };
    let fields = fields([
        ("calendar of", address.to_owned()),
        (
            "from",
            if url.is_empty() {
                format!("a file; meetings kept: {}", calendar.busy.len())
            } else {
                url.clone()
            },
        ),
        ("owner", calendar.owner.join(", ")),
        ("time zone", calendar.time_zone.clone()),
        (
            "meetings mean",
            format!("{status}{}", if calendar.shows_titles { ", with their titles" } else { "" }),
        ),
        ("at present", meeting),
        ("complete until", time(&calendar.cut_at)),
        ("health", health.status.to_string()),
        ("last success", time(&health.last_success)),
        ("last failure", time(&health.last_failure)),
        ("last error", health.last_error.clone().unwrap_or_default()),
    ]);
    health.passed_over.iter().fold(fields, |text, remark| format!("{text}\n{}", printable(remark)))
}
