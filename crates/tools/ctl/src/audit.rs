//! `vedette ctl audit`: who changed what of whom.

use http_api::json::{Audit, AuditedChange};
use http_api::query::{AuditQuery, TableFormat};
use http_api::routes;

use super::client::Client;
use super::failure::Failure;
use super::output::Output;
use super::table::Align::{Left, Whole};
use super::table::Table;
use super::view::moment;
use super::warn;

/// The entries of a table without `--limit`.
const LATEST: u32 = 50;

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  vedette ctl audit                                 the latest 50 entries
  vedette ctl audit alice call-rules                who changed her forwards
  vedette ctl audit --from 2026-03-01 --to 2026-03-31 --format csv > march.csv")]
pub struct Args {
    /// Only entries that have each of these words in some field
    #[arg(value_name = "WORD")]
    words: Vec<String>,
    /// Only entries from a time such as 2026-03-01 or 2026-03-01T08:00:00Z on
    #[arg(long, visible_alias = "since", value_name = "TIME")]
    from: Option<String>,
    /// Only entries before a time; a date includes its day
    #[arg(long, value_name = "TIME")]
    to: Option<String>,
    /// The maximum number of entries, of which the latest are shown [default: 50, and all as CSV]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    limit: Option<u32>,
    /// The format, instead of a table
    #[arg(long, value_name = "F", value_parser = ["csv"])]
    format: Option<String>,
}

pub async fn run(client: &Client, args: Args, out: &mut Output<'_>) -> Result<(), Failure> {
    let Args { words, from, to, limit, format } = args;
    let query = AuditQuery {
        search: Some(words.join(" ")).filter(|search| !search.is_empty()),
        from,
        to,
        limit: limit.or(format.is_none().then_some(LATEST)).map(|count| count.to_string()),
        format: format.is_some().then_some(TableFormat::Csv),
    };
    if format.is_some() {
        return client.export(routes::AUDIT.query(&query), out.writer).await;
    }
    let audit = client.call(routes::AUDIT.query(&query)).await?;
    out.answer(&audit, view)?;
    if audit.partial {
        warn("only changes of the directory are audited, because `manager.audit` is off");
    }
    if limit.is_none() && audit.entries.len() >= LATEST as usize {
        eprintln!(
            "vedette ctl: these are the latest {LATEST} entries; --limit or --format csv gives earlier ones"
        );
    }
    Ok(())
}

pub fn view(audit: &Audit) -> String {
    if audit.entries.is_empty() {
        return "no entries".to_owned();
    }
    let mut table =
        Table::new([("TIME", Whole), ("WHO", Left), ("DOOR", Whole), ("WHOM", Left), ("WHAT", Left)]);
    let named = |address, name: &str| if name.is_empty() { address } else { format!("{address} ({name})") };
    for AuditedChange { at, who, door, what, whom, detail, who_name, whom_name, .. } in
        audit.entries.iter().cloned()
    {
        table.row([
            moment(&at),
            named(who, &who_name),
            door.into(),
            named(whom, &whom_name),
            if detail.is_empty() { what } else { format!("{what}: {detail}") },
        ]);
    }
    table.render()
}
