//! `vedette ctl hold release`: lets a cluster that was restored under another secret have effects outside.

use std::io::Write;

use http_api::routes;

use super::client::Client;
use super::failure::Failure;

#[derive(Clone, Copy, Debug, clap::Subcommand)]
pub enum Step {
    /// Start the connectors, PBXs, peers and calendars; this cannot be undone
    Release,
}

pub async fn run(client: &Client, step: Step, as_json: bool, out: &mut dyn Write) -> Result<(), Failure> {
    let Step::Release = step;
    client.call(routes::RELEASE_HOLD).await?;
    super::answer(out, as_json, &serde_json::json!({ "is_held": false }), |_| {
        "the cluster is released: its connectors, PBXs, peers and calendars run".to_owned()
    })
}
