//! Reads accounts from the rows of a spreadsheet: a header row with the names of the columns (see `columns`), then one row for each
//! account.
//!
//! ```csv
//! user;password;domain
//! alice;alicepw;lab.test
//! 101;0123;lab.test
//! ```
//!
//! Titles above the header row, spaces around a value and empty rows are ignored. A user without a domain is in the served domain, if
//! there is exactly one.
//!
//! A cell with several addresses has commas, semicolons, spaces or line ends between them. One without a domain is in
//! that of the user.

use settings::{Problem, Table, Value, ValueOrigin, ValueSyntax};

use crate::cell::{self, address, damage, flag, list, number, plain};
use crate::columns::{Columns, KEYS, NO_NAMES};
use crate::content::Content;
use crate::holder::HolderField;
use crate::table::{Row, warning};

/// The content of a spreadsheet.
pub struct Sheet {
    /// One table for each account, with the keys of `[[account]]`.
    pub accounts: Vec<Value>,
    /// What was passed over, and possible mistakes.
    pub warnings: Vec<String>,
}

/// The columns with several addresses in one cell.
const LISTS: [&str; 3] = ["allowed", "publishes_for", "addresses"];
/// The columns with yes or no.
const FLAGS: [&str; 4] = ["blocked", "publishes_for_domain", "enabled", "disabled"];
/// Characters that come with text that was copied from a web page or a document.
const INVISIBLE: [char; 4] = ['\u{a0}', '\u{202f}', '\u{200b}', '\u{feff}'];

/// Reads the accounts. `served`: the served domains; empty if unknown.
pub fn accounts(content: &Content<'_>, served: &[String]) -> Result<Sheet, Problem> {
    let table = content.table(Columns::of)?.ok_or_else(|| Problem::new(NO_NAMES))?;
    let mut sheet = Sheet::of(&table.columns, table.rows, served)?;
    sheet.warnings.extend(table.unread.iter().map(|unread| unread.warning("accounts")));
    Ok(sheet)
}

impl Sheet {
    /// Reads the rows below the header row. `served`: the served domains; empty if unknown.
    fn of(
        columns: &Columns,
        rows: impl Iterator<Item = Result<Row, Problem>>,
        served: &[String],
    ) -> Result<Sheet, Problem> {
        let (mut accounts, mut without_password, mut with_decimals) = (Vec::new(), Vec::new(), Vec::new());
        let (mut with_invisible, mut heads, mut passed_over) = (Vec::new(), Vec::new(), Vec::new());
        let enabled = columns.others.iter().find(|(_, key)| *key == "enabled" && !columns.is_export);
        let mut not_ticked = Vec::new();
        for row in rows {
            let row = row?;
            let secrets = columns.others.iter().filter(|(_, key)| matches!(*key, "password" | "ha1"));
            let secrets: Vec<_> = secrets.filter_map(|(at, _)| row.cells.get(at)).collect();
            if secrets.is_empty() && columns.is_export {
                without_password.push(row.line.to_string());
                continue;
            }
            let secrets = secrets.into_iter().flatten().map(|secret| plain(secret));
            if secrets.clone().any(may_be_head) && Columns::of(&row).is_ok_and(|head| head.is_some()) {
                heads.push(row.line.to_string());
                continue;
            }
            if secrets.clone().any(|secret| secret.contains(INVISIBLE)) {
                with_invisible.push(row.line.to_string());
            }
            if secrets.clone().any(|secret| notation::without_decimals(secret) != secret) {
                with_decimals.push(row.line.to_string());
            }
            if enabled.is_some_and(|(at, key)| row.text(*at, key) == Ok("")) {
                not_ticked.push(row.line.to_string());
            }
            let mut account =
                row.account(columns, served).map_err(|reason| Problem::new(reason).on_line(row.line))?;
            let origin = ValueOrigin::Line(row.line);
            for field in HolderField::ALL {
                match columns.holder.read(&row, field) {
                    Ok(None) => {}
                    Ok(Some(text)) => drop(
                        account.insert(field.key().to_owned(), Value::new(ValueSyntax::Text(text), &origin)),
                    ),
                    Err(reason) => passed_over.push(format!("line {} ({reason})", row.line)),
                }
            }
            accounts.push(Value::new(ValueSyntax::Table(account), &origin));
        }
        let known = [&KEYS[..], &HolderField::ALL.map(HolderField::key)].concat();
        let with_hint = |name: &String| match settings::closest(name, &known).filter(|_| !columns.is_export) {
            Some(known) => format!("{name} (did you mean `{known}`?)"),
            None if ["active", "status"].contains(&&**name) => {
                format!("{name} (only `enabled` blocks an account)")
            }
            None => name.clone(),
        };
        let warnings = [
            ("these columns are not read", columns.unused.iter().map(with_hint).collect()),
            ("these lines repeat the header row, and get no account", heads),
            ("the extensions on these lines have no SIP password, and get no account", without_password),
            (
                "the passwords on these lines end with .0, which a program may have added to a number",
                with_decimals,
            ),
            (
                "the passwords on these lines have a no-break or an invisible space, which a phone's may lack",
                with_invisible,
            ),
            (
                "`enabled` is empty on these lines, so their accounts are active; write no to block them",
                not_ticked,
            ),
            (HolderField::PASSED_OVER, passed_over),
        ];
        Ok(Sheet { accounts, warnings: warnings.into_iter().filter_map(warning).collect() })
    }
}

impl Row {
    fn account(&self, columns: &Columns, served: &[String]) -> Result<Table, String> {
        let user =
            &cell::user(self.text(columns.user, "user")?).map_err(|reason| format!("`user` {reason}"))?;
        let uri = address(user, self.domain(user, columns, served)?)?;
        let origin = ValueOrigin::Line(self.line);
        let value = |text: &str| Value::new(ValueSyntax::Text(text.to_owned()), &origin);
        let (mut account, mut is_blocked) = (Table::from([("uri".to_owned(), value(&uri))]), false);
        for &(at, key) in &columns.others {
            let (text, in_column) = (self.text(at, key)?, |reason| format!("`{key}` {reason}"));
            if text.is_empty() {
                // PHP writes false as an empty cell.
                is_blocked |= key == "enabled" && columns.is_export;
                continue;
            }
            let content = if LISTS.contains(&key) {
                let uris = list(text).map_err(in_column)?;
                Value::new(ValueSyntax::List(uris.into_iter().map(value).collect()), &origin)
            } else if FLAGS.contains(&key) {
                let is_yes = flag(text).map_err(in_column)?;
                if key != "publishes_for_domain" {
                    is_blocked |= is_yes != (key == "enabled");
                    continue;
                }
                Value::new(ValueSyntax::Boolean(is_yes), &origin)
            } else if key == "login" {
                value(number(text).map_err(in_column)?)
            } else {
                value(text)
            };
            account.insert(key.to_owned(), content);
        }
        account.insert("blocked".to_owned(), Value::new(ValueSyntax::Boolean(is_blocked), &origin));
        Ok(account)
    }

    /// Returns the domain of the row; empty if it has none, or if only `user` has it.
    fn domain<'a>(&'a self, user: &str, columns: &Columns, served: &'a [String]) -> Result<&'a str, String> {
        let domain = columns.domain.map_or(Ok(""), |at| self.text(at, "domain"))?;
        if !domain.is_empty() || user.contains('@') {
            return Ok(domain);
        }
        let context = columns.context.map_or(Ok(""), |at| self.text(at, "user_context"))?;
        Ok(match served {
            [only] => only,
            [] if context.contains('.') => context,
            _ => served.iter().find(|domain| domain.eq_ignore_ascii_case(context)).map_or("", String::as_str),
        })
    }

    /// Returns the text of a cell; `name` is that of its column.
    pub fn text(&self, at: usize, name: &str) -> Result<&str, String> {
        let text = match self.cells.get(&at) {
            Some(Ok(text)) => plain(text),
            Some(Err(damage)) => return Err(format!("`{name}` {damage}")),
            None => "",
        };
        match damage(text).filter(|_| !LISTS.contains(&name)) {
            Some(damage) => Err(format!("`{name}` {damage}")),
            None => Ok(text),
        }
    }
}

fn may_be_head(secret: &str) -> bool {
    ["password", "secret", "ha1"].iter().any(|name| secret.to_ascii_lowercase().ends_with(name))
}
