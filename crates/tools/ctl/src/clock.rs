//! `vedette ctl clock`: shows whether the clocks of the managers agree, and confirms their time.

use http_api::json::{BackgroundWork, ConfirmTime, Work};
use http_api::routes;
use jiff::{SignedDuration, Timestamp};

use super::client::Client;
use super::failure::Failure;
use super::output::Output;
use super::table::printable;
use super::terminal::confirm;
use super::view::span;

#[derive(Clone, Copy, Debug, clap::Subcommand)]
pub enum Step {
    /// Show the time and the wrong clocks; the default
    Status,
    /// Confirm that the clocks of the managers and of this machine are right
    Confirm {
        /// Do not ask
        #[arg(long, short)]
        yes: bool,
    },
}

/// The status is some seconds old.
const TOLERANCE: SignedDuration = SignedDuration::from_secs(30);

pub async fn run(client: &Client, step: Option<Step>, out: &mut Output<'_>) -> Result<(), Failure> {
    match step.unwrap_or(Step::Status) {
        Step::Status => {
            let clock = client
                .call(routes::STATUS)
                .await?
                .work
                .into_iter()
                .find(|work| work.kind == BackgroundWork::Clock);
            let clock = clock.ok_or_else(|| {
                Failure::NotDone(
                    "no manager of version 0.4.0 or later answers; `vedette ctl status` shows the managers"
                        .into(),
                )
            })?;
            out.answer(&clock, |clock| describe(clock, Timestamp::now()))
        }
        Step::Confirm { yes } => {
            if !yes {
                confirm(&format!(
                    "What is too old by this time is deleted at once. Is it {:.0} now?",
                    Timestamp::now()
                ))?;
            }
            let now = Timestamp::now();
            client.call(routes::CONFIRM_TIME.body(&ConfirmTime { time: format!("{now:.0}") })).await?;
            let confirmed = serde_json::json!({ "time": format!("{now:.0}") });
            out.answer(&confirmed, |_| "the cluster has the time of the managers' clocks".to_owned())
        }
    }
}

fn describe(clock: &Work, now: Timestamp) -> String {
    let mut lines = Vec::new();
    let checked = clock.health.last_failure.as_ref().or(clock.health.last_success.as_ref());
    if let Some(time) = checked.and_then(|time| time.parse::<Timestamp>().ok()) {
        lines.push(format!("the managers' time is {time:.0}"));
        let difference = time.duration_since(now).abs();
        if difference > TOLERANCE {
            lines.push(format!(
                "the clock of this machine differs from it by {}",
                span(difference.as_secs().unsigned_abs())
            ));
        }
    }
    lines.push(
        if clock.is_failing() { "a clock is wrong" } else { "the clocks of the managers agree" }.to_owned(),
    );
    lines.push(printable(&clock.remark()));
    lines.join("\n").trim_end().to_owned()
}
