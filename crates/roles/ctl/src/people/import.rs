//! `vedette ctl people import`: sends a file, or names a source, and shows what changes.

use std::io::Write;
use std::path::PathBuf;

use http_api::json::{ImportLine, Imported, ImportedRow, Refusal};
use http_api::names::{FILE, NDJSON};
use http_api::query::{ImportOrigin, ImportQuery};
use http_api::routes;
use people::RowAction;

use crate::client::{Client, MAX_ANSWER};
use crate::failure::Failure;
use crate::table::Align::{Left, Right, Whole};
use crate::table::{Table, printable};
use crate::terminal::Progress;
use crate::view::or_dash;
use crate::{answer, calls, path_flag, warn};

/// The refused rows that are shown; `--json` has all.
const MAX_REFUSED: usize = 100;

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  vedette ctl people import staff.xlsx --preview
  vedette ctl people import freepbx.csv --domain acme.example
  vedette ctl people import --from pbx --domain acme.example

A file has a row of names such as extension,name,department,email, or is the export of a PBX, Outlook or Entra. An empty cell
changes nothing, and an import removes no person. docs/ctl.md lists the columns.")]
pub struct Args {
    /// A CSV or xlsx file; - is the standard input
    #[arg(required_unless_present = "from", value_parser = path_flag())]
    file: Option<PathBuf>,
    /// Instead of a file: the accounts file or billing, or the extensions of the PBX
    #[arg(long, value_name = "SOURCE", conflicts_with = "file")]
    from: Option<Origin>,
    /// The domain of rows without one, or of the PBX; not needed if there is only one
    #[arg(long)]
    domain: Option<String>,
    /// Show what would change, row by row, and change nothing
    #[arg(long, visible_alias = "dry-run")]
    preview: bool,
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum Origin {
    Accounts,
    Pbx,
}

pub async fn run(client: &Client, args: Args, as_json: bool, out: &mut impl Write) -> Result<(), Failure> {
    let Args { file, from, domain, preview } = args;
    let content = file.as_deref().map(calls::bytes).transpose()?.unwrap_or_default();
    if let Some(file) = file.filter(|_| content.is_empty()) {
        return Err(Failure::Usage(format!(
            "{} is empty: name a CSV or xlsx file with people",
            file.display()
        )));
    }
    let source = from.map(|from| match from {
        Origin::Accounts => ImportOrigin::Accounts,
        Origin::Pbx => ImportOrigin::Pbx,
    });
    let imported = send(client, &ImportQuery { source, domain, preview }, content).await?;
    imported.warnings.iter().for_each(|warning| warn(warning));
    answer(out, as_json, &imported, view)?;
    match imported.refused {
        0 => Ok(()),
        refused => Err(Failure::NotDone(format!(
            "{refused} of {} rows are refused, so nothing is changed: correct or remove them",
            imported.rows.len()
        ))),
    }
}

/// Shows the progress of an import, and returns its result. A refused import is a result too, with its rows.
async fn send(client: &Client, query: &ImportQuery, file: Vec<u8>) -> Result<Imported, Failure> {
    let mut progress = Progress::default();
    progress.show_line(|| "checking the rows".to_owned());
    let call = routes::IMPORT_PEOPLE.query(query).file(FILE, file).accepting(NDJSON);
    let mut response = client.open(call).await?;
    let mut line = Vec::new();
    while let Some(bytes) = response.chunk().await.map_err(broken)? {
        for part in bytes.split_inclusive(|byte| *byte == b'\n') {
            line.extend(part);
            if line.len() > MAX_ANSWER {
                return Err(broken("a line of the answer is too long"));
            }
            if !part.ends_with(b"\n") || line.trim_ascii().is_empty() {
                continue;
            }
            match serde_json::from_slice(&std::mem::take(&mut line)).map_err(broken)? {
                ImportLine::Progress { stored, total } => {
                    progress.show_line(|| format!("{stored} of {total} people stored"))
                }
                ImportLine::Done(imported) => return Ok(imported),
                ImportLine::Failed(Refusal { error, hint, .. }) => {
                    return Err(Failure::NotDone(format!("{error}; {hint}")));
                }
            }
        }
    }
    Err(broken("the answer ended early"))
}

fn broken(reason: impl std::fmt::Display) -> Failure {
    Failure::NotDone(format!("the import broke off ({reason}): run it again to store the other people"))
}

/// A preview shows the rows that change something. Refused rows follow the table, in which their reasons would be cut.
fn view(imported: &Imported) -> String {
    let Imported { preview, added, changed, same, skipped, refused, rows, .. } = imported;
    let mut text = String::new();
    if *preview && added + changed > 0 {
        let mut table = Table::new([
            ("LINE", Right),
            ("ACTION", Left),
            ("ADDRESS", Whole),
            ("NAME", Left),
            ("DEPARTMENT", Left),
        ]);
        for ImportedRow { line, address, name, department, action, detail } in rows {
            if RowAction::named(action).is_some_and(RowAction::stores) {
                let action = format!("{action} {detail}").trim_end().to_owned();
                table.row([
                    line.to_string(),
                    action,
                    address.clone(),
                    or_dash(name.clone()),
                    or_dash(department.clone()),
                ]);
            }
        }
        text += &(table.render() + "\n");
    }
    for row in
        rows.iter().filter(|row| RowAction::named(&row.action) == Some(RowAction::Refused)).take(MAX_REFUSED)
    {
        let whom = if row.address.is_empty() { String::new() } else { format!(" ({})", row.address) };
        text += &(printable(&format!("line {}{whom}: {}", row.line, row.detail)) + "\n");
    }
    if *refused > MAX_REFUSED {
        text += &format!("and {} more; --json shows all rows\n", refused - MAX_REFUSED);
    }
    let skipped = if *skipped > 0 { format!(", {skipped} skipped") } else { String::new() };
    text + &match (*refused, *preview) {
        (0, false) => format!("{added} added, {changed} changed, {same} unchanged{skipped}"),
        (0, true) => format!(
            "{added} to add, {changed} to change, {same} unchanged{skipped}; run it without --preview to store them"
        ),
        _ => format!("\n{added} to add, {changed} to change, {same} unchanged{skipped}, {refused} refused"),
    }
}
