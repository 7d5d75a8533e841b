//! `vedette ctl people import`: sends a file, or names a source, and shows what changes.

use std::path::PathBuf;

use http_api::json::{ImportAbsentee, ImportLine, Imported, ImportedRow, Refusal};
use http_api::names::{FILE, NDJSON};
use http_api::query::{ImportOrigin, ImportQuery};
use http_api::routes;
use provisioning::RowAction;

use crate::client::{Client, MAX_ANSWER};
use crate::failure::Failure;
use crate::output::Output;
use crate::table::Align::{Left, Right, Whole};
use crate::table::{Table, printable};
use crate::terminal::Progress;
use crate::view::or_dash;
use crate::{calls, names, path_flag, warn};

/// The entries of a list that are shown; `--json` has all.
const MAX_LISTED: usize = 100;

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  vedette ctl people import staff.xlsx --preview
  vedette ctl people import freepbx.csv --domain acme.example
  vedette ctl people import --from pbx --domain acme.example
  vedette ctl people import staff.csv --column 'Tel. intern=extension' --encoding windows-1250 --skip 7,12
  vedette ctl people import entra.csv --hide-missing --block-disabled --preview
  vedette ctl people import staff.csv --same 4 --different 9

A file has a row of names such as extension,name,department,email, or is the export of a PBX, Outlook, Entra or Google. An empty
cell changes nothing. ROWS are lines of the file, or addresses with their domain. docs/import.md lists the columns.")]
pub struct Args {
    /// A CSV or xlsx file; - is the standard input
    #[arg(required_unless_present = "from", value_parser = path_flag())]
    file: Option<PathBuf>,
    /// Instead of a file: the accounts file or billing, the extensions of the PBX, or the rows that wait for a decision
    #[arg(long, value_name = "SOURCE", conflicts_with = "file")]
    from: Option<Origin>,
    /// The domain of rows without one, or of the PBX; not needed if there is only one
    #[arg(long)]
    domain: Option<String>,
    /// Show what would change, row by row, and change nothing
    #[arg(long, visible_alias = "dry-run")]
    preview: bool,
    /// Read a column as extension, name, department, email, person_id, sip_password, ignore, auto, ...; kept for the tenant
    #[arg(long, value_name = "NAME=MEANING", conflicts_with = "from")]
    column: Vec<String>,
    /// The encoding of a CSV file, such as windows-1250 [default: detected]
    #[arg(long, conflicts_with = "from")]
    encoding: Option<String>,
    #[command(flatten)]
    answers: Answers,
    /// The list has everybody: show who is missing
    #[arg(long)]
    complete: bool,
    /// Hide the people who are missing from the list
    #[arg(long)]
    hide_missing: bool,
    /// Block the people whose rows are disabled accounts or guests
    #[arg(long)]
    block_disabled: bool,
    /// Neither hide nor block these people, such as rooms
    #[arg(long, value_name = "ADDRESSES")]
    keep: Vec<String>,
}

#[derive(Debug, Default, PartialEq, clap::Args)]
pub struct Answers {
    /// Answer: the row is the person whom the question names
    #[arg(long, value_name = "ROWS")]
    same: Vec<String>,
    /// Answer: the row is another person; the present user of its number stays, without that number
    #[arg(long, value_name = "ROWS")]
    different: Vec<String>,
    /// Answer: the row is another person; erase the present user of its number. With --same: a colleague moves there
    #[arg(long, value_name = "ROWS")]
    replace: Vec<String>,
    /// Skip these rows
    #[arg(long, value_name = "ROWS")]
    skip: Vec<String>,
    /// The source has given its people new ids: answer --same wherever only the id is new
    #[arg(long)]
    new_ids: bool,
    /// Allow hiding or moving more than a fifth of a tenant within a day
    #[arg(long)]
    confirm: bool,
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum Origin {
    Accounts,
    Pbx,
    Waiting,
}

pub async fn run(client: &Client, args: Args, out: &mut Output<'_>) -> Result<(), Failure> {
    let content = args.file.as_deref().map(calls::bytes).transpose()?.unwrap_or_default();
    if let Some(file) = args.file.filter(|_| content.is_empty()) {
        return Err(Failure::Usage(format!(
            "{} is empty: name a CSV or xlsx file with people",
            file.display()
        )));
    }
    let source = args.from.map(|from| match from {
        Origin::Accounts => ImportOrigin::Accounts,
        Origin::Pbx => ImportOrigin::Pbx,
        Origin::Waiting => ImportOrigin::Waiting,
    });
    // A comma in the name of one column would separate two choices, and only letters and digits identify a column.
    let one_choice =
        |item: String| if item.matches('=').count() == 1 { item.replace(',', " ") } else { item };
    let query = ImportQuery {
        source,
        domain: args.domain,
        preview: args.preview,
        columns: list(args.column.into_iter().map(one_choice).collect()),
        encoding: args.encoding,
        complete: args.complete,
        hide_missing: args.hide_missing,
        block_disabled: args.block_disabled,
        keep: list(args.keep),
        ..args.answers.query()
    };
    show(&send(client, &query, content).await?, out)
}

/// Imports the extensions of a domain's PBX.
pub async fn from_pbx(client: &Client, domain: &str, preview: bool) -> Result<Imported, Failure> {
    let query = ImportQuery {
        source: Some(ImportOrigin::Pbx),
        domain: Some(domain.to_owned()),
        preview,
        ..ImportQuery::default()
    };
    send(client, &query, Vec::new()).await
}

/// Lists the stored questions, or answers some.
pub async fn questions(client: &Client, mut answers: Answers, out: &mut Output<'_>) -> Result<(), Failure> {
    let preview = answers == Answers::default();
    for rows in [&mut answers.same, &mut answers.different, &mut answers.replace, &mut answers.skip] {
        for row in std::mem::take(rows).iter().flat_map(|list| list.split(',')) {
            rows.push(names::in_only_domain(client, row.trim().to_owned()).await?);
        }
    }
    let query = ImportQuery { source: Some(ImportOrigin::Waiting), preview, ..answers.query() };
    let imported = send(client, &query, Vec::new()).await?;
    if preview { out.answer(&imported, open_questions) } else { show(&imported, out) }
}

impl Answers {
    fn query(self) -> ImportQuery {
        ImportQuery {
            same: list(self.same),
            different: list(self.different),
            replace: list(self.replace),
            skip: list(self.skip),
            new_ids: self.new_ids,
            confirm: self.confirm,
            ..ImportQuery::default()
        }
    }
}

fn list(items: Vec<String>) -> Option<String> {
    (!items.is_empty()).then(|| items.join(","))
}

fn open_questions(imported: &Imported) -> String {
    let (open, ready): (Vec<_>, Vec<_>) = imported.rows.iter().partition(|row| row.waits);
    let new_ids = open
        .iter()
        .filter_map(|row| row.question.as_ref())
        .filter(|question| question.event == "new_id")
        .count();
    let open = open.iter().map(|row| format!("{}: {}", row.address, row.detail));
    let ready =
        ready.iter().map(|row| format!("{} {}: {} {}", row.address, row.name, row.action, row.detail));
    let parts = [
        listed("open (answer with --same, --different or --skip, and the address)", open.collect()),
        listed("without a question (--confirm applies them)", ready.collect()),
        (new_ids > 1).then(|| {
            format!("If the source has given its people new ids, --new-ids answers {new_ids} of these.")
        }),
    ];
    let text = parts.into_iter().flatten().collect::<Vec<_>>().join("\n\n");
    if text.is_empty() { "No question is open.".to_owned() } else { text }
}

fn show(imported: &Imported, out: &mut Output<'_>) -> Result<(), Failure> {
    // The view lists the questions.
    imported
        .warnings
        .iter()
        .filter(|warning| out.as_json || !imported.repeated_questions.contains(warning))
        .for_each(|warning| warn(warning));
    out.answer(imported, view)?;
    match imported.refused {
        0 => Ok(()),
        refused => Err(Failure::NotDone(format!(
            "{refused} of {} rows are refused, so nothing is changed: correct them, or pass them over with --skip",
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
                ImportLine::Done(imported) => return Ok(*imported),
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

/// A preview shows the rows that change something. Waiting and refused rows follow the table, in which their reasons would be cut.
fn view(imported: &Imported) -> String {
    let mut parts = Vec::new();
    if imported.preview {
        let read = imported.columns.iter().filter(|column| column.meaning != "ignore");
        let read = read.map(|column| format!("{} = {}", column.name, column.meaning));
        parts.extend(listed("columns (correct them with --column)", read.collect()));
        if imported.added + imported.changed > 0 {
            parts.push(changes(&imported.rows));
        }
    }
    let waiting = imported.rows.iter().filter(|row| row.waits);
    parts.extend(listed(
        "undecided (decide with --same, --different or --skip)",
        waiting.map(with_reason).collect(),
    ));
    let is_stored = !imported.preview && imported.refused == 0;
    let (hidden, blocked) = if is_stored { ("hidden", "blocked") } else { ("to hide", "to block") };
    let title = if imported.needs_confirmation {
        "missing (--hide-missing --confirm hides them)"
    } else {
        "missing (--hide-missing hides them)"
    };
    parts.extend(listed(title, absent(&imported.missing, hidden)));
    parts.extend(listed(
        "disabled accounts and guests (--block-disabled blocks them)",
        absent(&imported.disabled, blocked),
    ));
    let refused =
        imported.rows.iter().filter(|row| RowAction::named(&row.action) == Some(RowAction::Refused));
    parts.extend(listed("refused", refused.map(with_reason).collect()));
    parts.push(imported.summary() + next_step(imported));
    parts.join("\n\n")
}

/// Returns the end of the last line: how to store what a preview shows.
fn next_step(imported: &Imported) -> &'static str {
    if !imported.preview || imported.refused > 0 || imported.rows.is_empty() {
        return "";
    }
    // `needs_confirmation` is also set if many people are only listed as missing, and such an import is stored without --confirm.
    let moves = imported.rows.iter().any(|row| !row.former_address.is_empty());
    if imported.needs_confirmation && (imported.hidden > 0 || moves) {
        "; run it without --preview and with --confirm to store them"
    } else {
        "; run it without --preview to store them"
    }
}

fn changes(rows: &[ImportedRow]) -> String {
    let mut table = Table::new([
        ("LINE", Right),
        ("ACTION", Left),
        ("ADDRESS", Whole),
        ("NAME", Left),
        ("DEPARTMENT", Left),
    ]);
    for row in rows.iter().filter(|row| RowAction::named(&row.action).is_some_and(RowAction::stores)) {
        let address = row.address.clone();
        let action = format!("{} {}", row.action, row.detail).trim_end().to_owned();
        table.row([
            row.line.to_string(),
            action,
            address,
            or_dash(row.name.clone()),
            or_dash(row.department.clone()),
        ]);
    }
    table.render().trim_end().to_owned()
}

fn with_reason(row: &ImportedRow) -> String {
    let whom = if row.address.is_empty() { String::new() } else { format!(" ({})", row.address) };
    format!("line {}{whom}: {}", row.line, row.detail)
}

fn absent(people: &[ImportAbsentee], change: &str) -> Vec<String> {
    let line = |person: &ImportAbsentee| {
        format!("{} {}: {}", person.address, person.name, if person.changed { change } else { "stays" })
    };
    people.iter().map(line).collect()
}

/// Returns lines below their title; `None` if there are no lines.
fn listed(title: &str, lines: Vec<String>) -> Option<String> {
    let mut text = format!("{title}:");
    for line in lines.iter().take(MAX_LISTED) {
        text += &format!("\n  {}", printable(line));
    }
    if lines.len() > MAX_LISTED {
        text += &format!("\n  and {} more; --json shows all", lines.len() - MAX_LISTED);
    }
    (!lines.is_empty()).then_some(text)
}
