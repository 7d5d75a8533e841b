//! `vedette ctl history`: the recorded changes of a presentity or of many, and their deletion.

use http_api::query::{ExportFormat, ExportQuery, HistoryFormat, HistoryQuery};
use http_api::routes;

use super::client::Client;
use super::failure::Failure;
use super::output::Output;
use super::{names, view, warn};

/// The changes that the API returns without a range and a limit.
const LATEST: usize = 32;

#[derive(Debug, clap::Args)]
pub struct History {
    /// An address such as alice@vedette.test, or a domain. With --from alone: everybody
    #[arg(required_unless_present = "from")]
    uri: Option<String>,
    /// Only changes from a time such as 2026-03-01 or 2026-03-01T08:00:00Z on, or after a position
    #[arg(long, visible_alias = "since", value_name = "TIME")]
    from: Option<String>,
    /// Only changes before a time; a date includes its day
    #[arg(long, value_name = "TIME")]
    to: Option<String>,
    /// The maximum number of changes of a presentity, of which the latest are shown
    #[arg(long, value_name = "N")]
    limit: Option<u32>,
    /// The format, instead of a table
    #[arg(long, value_name = "F")]
    format: Option<Format>,
    /// Delete the recorded changes of this presentity at all managers
    #[arg(long, alias = "remove", requires = "uri", conflicts_with_all = ["from", "to", "limit", "format"])]
    delete: bool,
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum Format {
    Csv,
    Ndjson,
}

pub async fn run(client: &Client, args: History, out: &mut Output<'_>) -> Result<(), Failure> {
    let History { uri, from, to, limit, format, delete } = args;
    let uri = match uri {
        Some(uri) => Some(names::address_or_domain(client, uri).await?),
        None => None,
    };
    if let Some(position) = from.as_deref().filter(|from| is_position(from)) {
        eprintln!("vedette ctl: {position} is read as a log position; write a date as 2026-12-24");
    }
    let limit = limit.map(|limit| limit.to_string());

    let one = uri.as_deref().filter(|uri| uri.trim_start_matches(['*', '@']).contains(['@', ':']));

    match (one, format) {
        (_, _) if delete => {
            let Some(uri) = one else {
                return Err(Failure::Usage("--delete needs the address of one presentity".to_owned()));
            };
            let latest = HistoryQuery { limit: Some("1".into()), ..HistoryQuery::default() };
            let before = client.call(routes::HISTORY.at([uri]).query(&latest)).await;
            client.call(routes::DELETE_HISTORY.at([uri])).await?;
            if before.is_ok_and(|history| history.changes.is_empty()) {
                warn(&format!("{uri} had no recorded changes; check how the address is written"));
            }
            let deleted = serde_json::json!({ "presentity": uri, "deleted": true });
            out.answer(&deleted, |_| format!("Deleted the recorded changes of {uri}"))
        }
        (Some(uri), format) => {
            let format = match format {
                Some(Format::Csv) => HistoryFormat::Csv,
                Some(Format::Ndjson) => HistoryFormat::Ndjson,
                None => HistoryFormat::Json,
            };
            let query = HistoryQuery { format, since: from.clone(), to: to.clone(), limit: limit.clone() };
            // The warning of the API names parameters. It is replaced below by one that names flags.
            let response = client.open(routes::HISTORY.at([uri]).query(&query)).await?;
            let count = match format {
                HistoryFormat::Csv | HistoryFormat::Ndjson => {
                    let text = client.text(response).await?;
                    out.writer.write_all(text.as_bytes())?;
                    text.lines().count().saturating_sub(usize::from(format == HistoryFormat::Csv))
                }
                HistoryFormat::Json => {
                    let history = client.decoded(response).await?;
                    out.answer(&history, view::history)?;
                    history.changes.len()
                }
            };
            if count == 0 {
                let range = if from.is_some() || to.is_some() { " in this range" } else { "" };
                warn(&format!("{uri} has no recorded changes{range}; check how the address is written"));
            }
            if count >= LATEST && from.is_none() && to.is_none() && limit.is_none() {
                eprintln!(
                    "vedette ctl: these are the latest {LATEST} changes; --from or --limit gives earlier ones"
                );
            }
            Ok(())
        }
        (None, _) if limit.is_some() => Err(Failure::Usage(
            "--limit needs the address of one presentity; shorten an export with --from and --to".to_owned(),
        )),
        (None, format) => {
            let format = match format {
                Some(Format::Ndjson) => ExportFormat::Ndjson,
                None if out.as_json => ExportFormat::Ndjson,
                Some(Format::Csv) | None => ExportFormat::Csv,
            };
            let query = ExportQuery { format, domain: uri, from, to };
            client.export(routes::EXPORT_HISTORY.query(&query), out.writer).await
        }
    }
}

/// Detects `812.3`, which may also be meant as a day and a month.
fn is_position(text: &str) -> bool {
    text.split_once('.')
        .is_some_and(|(index, offset)| index.parse::<u64>().is_ok() && offset.parse::<u64>().is_ok())
}
