//! `vedette ctl status`: the members and groups, with what the commands about sites, groups and PBXs know.

use std::io::Write;

use http_api::json::ClusterStatus;
use http_api::routes;

use crate::client::Client;
use crate::failure::Failure;
use crate::{answer, group, pbx, site, view};

pub async fn run(client: &Client, as_json: bool, out: &mut impl Write) -> Result<(), Failure> {
    answer(out, as_json, &client.call(routes::STATUS).await?, text)?;
    if as_json { Ok(()) } else { pbx::add_to_status(client, out).await }
}

pub fn text(cluster: &ClusterStatus) -> String {
    view::status(cluster, site::silent_site(cluster).into_iter().chain(group::progress(cluster)))
}
