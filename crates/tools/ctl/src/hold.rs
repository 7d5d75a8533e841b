//! `vedette ctl hold release`: lets a cluster that was restored under another secret have effects outside.

use http_api::routes;

use super::client::Client;
use super::failure::Failure;
use super::output::Output;

#[derive(Clone, Copy, Debug, clap::Subcommand)]
pub enum Step {
    /// Start the connectors, PBXs, peers and calendars; this cannot be undone
    Release,
}

pub async fn run(client: &Client, step: Step, out: &mut Output<'_>) -> Result<(), Failure> {
    let Step::Release = step;
    client.call(routes::RELEASE_HOLD).await?;
    out.answer(&serde_json::json!({ "is_held": false }), |_| {
        "the cluster is released: its connectors, PBXs, peers and calendars run".to_owned()
    })
}
