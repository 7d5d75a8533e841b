//! The meaning of the columns of a spreadsheet, by the names in its header row.
//!
//! The columns are `user` or `username` with `domain`, or `uri`; `password` or `ha1`; `enabled` or `disabled`; and the other keys of
//! `[[account]]`. Their order and case are ignored. The extension export of a PBX has other names:
//!
//! | PBX | user | password | others |
//! |---|---|---|---|
//! | FreePBX | `extension` | `secret` | its `user` and `password` are for logging in to a shared device |
//! | Grandstream UCM | `Extension` | `SIP/IAX Password` | `AuthID`, `Disable This Extension` |
//! | 3CX | `Number` | `AuthPassword` | `AuthID`, `Disabled` |
//! | FusionPBX | `extension` | `password` | `number_alias`, `user_context`, `enabled` |

use settings::Problem;

use super::sheet::Row;

/// Rows that may precede the header row, such as a title, a date and empty rows.
pub const ABOVE_NAMES: usize = 20;
pub const NO_NAMES: &str =
    "no row names the columns `user` and `password`: begin with one such as user,password,domain";
/// The columns beside the address. All but the last two are keys of `[[account]]`.
pub const KEYS: [&str; 14] = [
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
    "enabled",
    "disabled",
];
const USER: [&str; 4] = ["user", "username", "user_name", "uri"];
/// The names of columns in exports, with letters and digits only. The first name that a sheet has counts.
const EXPORTED_USER: [&str; 6] = ["extension", "extensionnumber", "number", "user", "username", "uri"];
const EXPORTED_KEYS: [(&str, &[&str]); 4] = [
    ("disabled", &["disabled", "disablethisextension"]),
    ("password", &["secret", "sipiaxpassword", "sippassword", "authpassword", "password"]),
    ("login", &["login", "authid", "username"]),
    ("addresses", &["addresses", "numberalias"]),
];

/// The positions of the columns, from 0.
pub struct Columns {
    /// `user`, or a whole address.
    pub user: usize,
    pub domain: Option<usize>,
    /// FusionPBX's context of the dial plan, which is named after the domain unless the administrator has changed it.
    pub context: Option<usize>,
    /// Each with one of [`KEYS`], in that order.
    pub others: Vec<(usize, &'static str)>,
    pub unused: Vec<String>,
    /// The sheet has the names of a PBX, whose export includes extensions that are no SIP accounts.
    pub is_export: bool,
    /// The number of cells in the header row.
    pub width: usize,
    /// The number of cells that every row needs.
    pub needed: usize,
}

/// The names in a row, in lower case and with `_` between words.
struct Names {
    names: Vec<(usize, String)>,
    line: usize,
}

impl Columns {
    /// Returns `None` unless the row names both the user and the password.
    pub fn of(row: &Row) -> Result<Option<Columns>, Problem> {
        let names = Names::of(row);
        let has = |name: &str| names.first(&[name]).is_some();
        let is_freepbx = ["extension", "tech", "secret"].into_iter().all(has);
        let own_user = names.only(&USER)?.filter(|_| !is_freepbx && (has("password") || has("ha1")));
        let is_export = own_user.is_none();
        let Some(user) = own_user.or_else(|| names.first(&EXPORTED_USER)) else { return Ok(None) };
        let mut others = Vec::new();
        for key in KEYS {
            let own = names.only(&[key])?;
            let exported = EXPORTED_KEYS.iter().find(|(known, _)| is_export && *known == key);
            let found = exported.map_or(own, |(_, exported)| names.first(exported));
            others.extend(found.filter(|at| *at != user).map(|at| (at, key)));
        }
        let Some(&(secret, "password" | "ha1")) = others.first() else { return Ok(None) };
        let (domain, context) =
            (names.only(&["domain"])?, names.first(&["usercontext"]).filter(|_| is_export));
        let is_used = |at: usize| {
            [Some(user), domain, context].contains(&Some(at)) || others.iter().any(|(used, _)| *used == at)
        };
        let unused =
            names.names.iter().filter(|(at, _)| !is_used(*at)).map(|(_, name)| name.clone()).collect();
        let width = row.cells.last_key_value().map_or(0, |(last, _)| last + 1);
        let needed = 1 + user.max(secret).max(domain.unwrap_or(0));
        Ok(Some(Columns { user, domain, context, others, unused, is_export, width, needed }))
    }
}

impl Names {
    fn of(row: &Row) -> Names {
        let name = |cell: &String| cell.trim().to_ascii_lowercase().replace([' ', '-', '\u{a0}'], "_");
        let names = row.cells.iter().filter_map(|(at, cell)| Some((*at, name(cell.as_ref().ok()?))));
        Names { names: names.collect(), line: row.line }
    }

    /// Returns the column with one of these names. Refuses two such columns.
    fn only(&self, known: &[&str]) -> Result<Option<usize>, Problem> {
        let mut found = self.names.iter().filter(|(_, name)| known.contains(&name.as_str()));
        match (found.next(), found.next()) {
            (Some((_, first)), Some((_, second))) => {
                let reason = format!("the columns `{first}` and `{second}` mean the same: keep one");
                Err(Problem::new(reason).on_line(self.line))
            }
            (found, _) => Ok(found.map(|(at, _)| *at)),
        }
    }

    /// Returns the column with the earliest of these names. Compares only letters and digits.
    fn first(&self, known: &[&str]) -> Option<usize> {
        let is =
            |name: &str, known: &str| name.chars().filter(|char| char.is_alphanumeric()).eq(known.chars());
        known.iter().find_map(|known| self.names.iter().find(|(_, name)| is(name, known))).map(|(at, _)| *at)
    }
}
