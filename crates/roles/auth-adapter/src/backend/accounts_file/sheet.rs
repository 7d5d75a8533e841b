//! Reads accounts from a spreadsheet that was saved as CSV: a header row with the names of the columns, then one row
//! for each account.
//!
//! ```csv
//! user;password;domain
//! alice;alicepw;lab.test
//! 101;0123;lab.test
//! ```
//!
//! The columns are `user` or `username` with `domain`, or `uri`; `password` or `ha1`; and the other keys of
//! `[[account]]`. Their order and case are ignored, as are titles above them, spaces around a value and empty rows.
//! The separator is `;`, `,`, tab or `|`, as in the header row. An ambiguous row is refused.
//!
//! A cell with several addresses has commas, semicolons, spaces or line ends between them. One without a domain is in
//! that of the user.

use csv::{ReaderBuilder, StringRecord};
use placement::PresentityKey;
use settings::{Kind, Lines, Origin, Problem, Table, Value};

/// The content of a spreadsheet.
pub struct Sheet {
    /// One table for each account, with the keys of `[[account]]`.
    pub accounts: Vec<Value>,
    /// Columns that are not a key of an account.
    pub unused: Vec<String>,
}

/// Rows that may precede the header row, such as a title, a date and empty rows.
const ABOVE_NAMES: usize = 20;
const SEPARATORS: [char; 4] = [';', ',', '\t', '|'];
/// The columns that are copied unchanged.
pub const KEYS: [&str; 12] = [
    "password",
    "ha1",
    "blocked",
    "approve",
    "allowed",
    "max_expires",
    "max_subscriptions",
    "tenant",
    "publishes_for_domain",
    "publishes_for",
    "login",
    "addresses",
];
/// The columns with several addresses in one cell.
const LISTS: [&str; 3] = ["allowed", "publishes_for", "addresses"];

/// Reads the accounts of a spreadsheet.
pub fn read(text: &str) -> Result<Sheet, Problem> {
    let lines = Lines::of(text);
    let marked = text.trim_start().get(..4).filter(|mark| mark.eq_ignore_ascii_case("sep="));
    let marked =
        marked.and_then(|mark| text.trim_start()[mark.len()..].chars().next()).filter(char::is_ascii);
    let separators = marked.map_or(SEPARATORS.to_vec(), |marked| vec![marked]);
    for separator in separators {
        let mut rows = Rows::of(text, &lines, separator);
        let names = rows.by_ref().take(ABOVE_NAMES).find_map(|row| Columns::of(&row).transpose());
        if let Some(columns) = names {
            return columns?.accounts(rows);
        }
    }
    Err(Problem::new(
        "no row names the columns `user` and `password`: begin with one such as user,password,domain",
    ))
}

/// A row that is not empty.
struct Row<'a> {
    cells: StringRecord,
    line: usize,
    separator: char,
    /// The text of the row, with its quotes.
    written: &'a str,
}

struct Rows<'a> {
    text: &'a str,
    lines: &'a Lines,
    separator: char,
    /// The byte offset of each row, and its cells.
    records: std::iter::Peekable<std::vec::IntoIter<(usize, StringRecord)>>,
}

impl<'a> Rows<'a> {
    fn of(text: &'a str, lines: &'a Lines, separator: char) -> Rows<'a> {
        let mut reader = ReaderBuilder::new()
            .delimiter(separator as u8)
            .has_headers(false)
            .flexible(true)
            .from_reader(text.as_bytes());
        let begin = |record: &StringRecord| record.position().map_or(0, |position| position.byte() as usize);
        // Cannot fail: the text is UTF-8 and rows may have any length.
        let records = reader.records().flatten().map(|record| (begin(&record), record)).collect::<Vec<_>>();
        Rows { text, lines, separator, records: records.into_iter().peekable() }
    }
}

impl<'a> Iterator for Rows<'a> {
    type Item = Row<'a>;

    fn next(&mut self) -> Option<Row<'a>> {
        loop {
            let (begin, cells) = self.records.next()?;
            let end = self.records.peek().map_or(self.text.len(), |(next, _)| *next);
            // A record begins at the end of the previous one, so empty lines may precede its text.
            let written = self.text[begin..end].trim_start_matches(['\r', '\n']);
            let line = self.lines.line(end - written.len());
            let is_fence = cells.get(0).is_some_and(|first| first.trim_start().starts_with("```"));
            if is_fence || cells.iter().all(|cell| cell.trim().is_empty()) {
                continue;
            }
            return Some(Row { cells, line, separator: self.separator, written });
        }
    }
}

/// The columns of the header row.
struct Columns {
    /// `user`, or a whole address.
    user: usize,
    domain: Option<usize>,
    others: Vec<(usize, &'static str)>,
    unused: Vec<String>,
    /// The number of cells in the header row.
    width: usize,
    /// The number of cells that every row needs.
    needed: usize,
}

impl Columns {
    /// Returns `None` unless the row names both the user and the password.
    fn of(row: &Row<'_>) -> Result<Option<Columns>, Problem> {
        let name = |cell: &str| cell.trim().to_ascii_lowercase().replace([' ', '-'], "_");
        let names: Vec<_> = row.cells.iter().map(name).collect();
        let of = |known: &[&str]| {
            let mut found = (0..).zip(&names).filter(|(_, name)| known.contains(&name.as_str()));
            match (found.next(), found.next()) {
                (Some((_, first)), Some((_, second))) => {
                    let reason = format!("the columns `{first}` and `{second}` mean the same: keep one");
                    Err(Problem::new(reason).on_line(row.line))
                }
                (found, _) => Ok(found.map(|(at, _)| at)),
            }
        };
        let (Some(user), true) = (
            of(&["user", "username", "user_name", "uri"])?,
            names.iter().any(|name| name == "password" || name == "ha1"),
        ) else {
            return Ok(None);
        };
        let domain = of(&["domain"])?;
        let others = KEYS.iter().map(|key| Ok(of(&[key])?.map(|at| (at, *key))));
        let others: Vec<_> = others.collect::<Result<Vec<_>, Problem>>()?.into_iter().flatten().collect();
        let is_used =
            |at: usize| at == user || Some(at) == domain || others.iter().any(|(used, _)| *used == at);
        let unused = (0..).zip(&names).filter(|(at, name)| !name.is_empty() && !is_used(*at));
        let unused = unused.map(|(_, name)| name.clone()).collect();
        let secret = others.first().map_or(0, |(at, _)| *at);
        let needed = 1 + user.max(secret).max(domain.unwrap_or(0));
        Ok(Some(Columns { user, domain, unused, width: width(&row.cells), needed, others }))
    }

    fn accounts(self, rows: Rows<'_>) -> Result<Sheet, Problem> {
        let accounts = rows.map(|row| self.account(&row)).collect::<Result<_, _>>()?;
        Ok(Sheet { accounts, unused: self.unused })
    }

    fn account(&self, row: &Row<'_>) -> Result<Value, Problem> {
        let refused = |reason: String| Problem::new(reason).on_line(row.line);
        if let Some(reason) = misquoted(row.written, row.separator) {
            return Err(refused(reason.to_owned()));
        }
        let (found, separator) = (width(&row.cells), row.separator);
        if found > self.width {
            return Err(refused(format!(
                "this row has {found} cells and the names have {}: put a value that holds {separator:?} in quotes, or name the column",
                self.width
            )));
        }
        if row.cells.len() < self.needed {
            return Err(refused(format!(
                "this row has {} cells and needs {}: write all of them, with {separator:?} between",
                row.cells.len(),
                self.needed
            )));
        }
        let cell = |at: usize, name: &str| {
            let cell = plain(row.cells.get(at).unwrap_or_default());
            match damage(cell).filter(|_| !LISTS.contains(&name)) {
                Some(damage) => Err(refused(format!("`{name}` {damage}"))),
                None => Ok(cell),
            }
        };
        let domain = self.domain.map_or(Ok(""), |at| cell(at, "domain"))?;
        let uri = address(cell(self.user, "user")?, domain).map_err(refused)?;
        let origin = Origin::Line(row.line);
        let value = |text: String| Value::new(Kind::Text(text), &origin);
        let mut account = Table::from([("uri".to_owned(), value(uri))]);
        for (at, key) in &self.others {
            let text = cell(*at, key)?;
            if text.is_empty() {
                continue;
            }
            let content = if LISTS.contains(key) {
                let uris = list(text).map_err(|reason| refused(format!("`{key}` {reason}")))?;
                Value::new(Kind::List(uris.into_iter().map(value).collect()), &origin)
            } else {
                value(text.to_owned())
            };
            account.insert((*key).to_owned(), content);
        }
        Ok(Value::new(Kind::Table(account), &origin))
    }
}

/// Returns the number of cells up to the last one that is not empty.
fn width(cells: &StringRecord) -> usize {
    (0..cells.len()).rfind(|at| !cells[*at].trim().is_empty()).map_or(0, |last| last + 1)
}

/// Splits a cell with several addresses, which may have brackets and quotes as in TOML.
fn list(cell: &str) -> Result<Vec<String>, String> {
    let cell = cell.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(cell);
    let mut addresses = Vec::new();
    for part in cell.split([',', ';', '\r', '\n']) {
        let words: Vec<_> = part.split_whitespace().map(|word| word.trim_matches('"')).collect();
        // `anna maria@lab.test` may be one address or two, and `030 1234` one number or two.
        if words.len() > 1 && !words.iter().all(|word| word.contains('@')) {
            return Err(format!(
                "holds {:?}: write a comma between two addresses, %20 for a space within a name, and a number without spaces",
                part.trim()
            ));
        }
        for word in words {
            if let Some(damage) = damage(word) {
                return Err(damage.to_owned());
            }
            addresses.push(word.to_owned());
        }
    }
    Ok(addresses)
}

/// Removes `="..."`, which some exports write around `0123` so that a spreadsheet does not convert it to a number.
pub(super) fn plain(cell: &str) -> &str {
    let cell = cell.trim();
    cell.strip_prefix("=\"").and_then(|rest| rest.strip_suffix('"')).unwrap_or(cell)
}

/// Detects a value that a spreadsheet or an export has damaged.
pub(super) fn damage(cell: &str) -> Option<&'static str> {
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let shortened = cell.split_once("E+").is_some_and(|(number, exponent)| {
        is_number(exponent) && is_number(&number.replacen([',', '.'], "", 1))
    });
    if shortened {
        Some("is a number that the spreadsheet has shortened: format the column as text and enter it again")
    } else if ["#NAME?", "#REF!", "#VALUE!", "#N/A", "#NUM!", "#DIV/0!"].contains(&cell) {
        Some("holds the spreadsheet's own error: format the column as text and enter it again")
    } else if cell.contains(char::is_control) {
        Some("holds a line end or another control character: remove it")
    } else {
        None
    }
}

/// Detects quotes that the CSV parser would interpret differently from what was meant.
fn misquoted(written: &str, separator: char) -> Option<&'static str> {
    let mut rest = written.trim_end_matches(['\r', '\n']);
    loop {
        let cell = rest.trim_start_matches(' ');
        let behind = match cell.strip_prefix('"') {
            Some(_) if cell.len() < rest.len() => {
                return Some("a blank stands before a quote: remove the blank");
            }
            Some(quoted) => {
                let quoted = quoted.replace("\"\"", "  ");
                let Some(end) = quoted.find('"') else {
                    return Some("a quote is not closed: write \"\" for a quote within quotes");
                };
                &cell[end + 2..]
            }
            None => &cell[cell.find(separator).unwrap_or(cell.len())..],
        };
        match behind.trim_start_matches(' ').strip_prefix(separator) {
            Some(next) => rest = next,
            None if behind.trim().is_empty() => return None,
            None => return Some("a text follows a closed quote: write \"\" for a quote within quotes"),
        }
    }
}

/// Returns the address of a user; `user` may be a whole address.
pub(super) fn address(user: &str, domain: &str) -> Result<String, String> {
    let name = ["sip:", "sips:"].iter().find_map(|scheme| user.strip_prefix(scheme)).unwrap_or(user);
    if name.is_empty() {
        return Err("the user is empty: fill the column or remove the row".to_owned());
    }
    let (name, domain) = match (name.rsplit_once('@'), domain) {
        (None, "") => return Err(format!("{user:?} has no domain: add a column `domain`")),
        (None, domain) => (name, domain),
        (Some((name, own)), domain) if domain.is_empty() || own.eq_ignore_ascii_case(domain) => (name, own),
        (Some(_), domain) => {
            return Err(format!(
                "{user:?} is in another domain than {domain:?}: keep one, or write %40 for an @ within the name"
            ));
        }
    };
    let key = PresentityKey::of_username(name, domain, None);
    key.map(|key| key.uri()).ok_or_else(|| {
        format!("{user:?} in the domain {domain:?} is not an address: write them as in alice and lab.test")
    })
}
