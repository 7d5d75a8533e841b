//! The parameters of the routes. Numbers and times are texts here, because a handler reads them in all forms of `notation`.

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize};
use utoipa::IntoParams;

#[derive(Default, Serialize, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
pub struct PresenceQuery {
    /// Read through the log: every change that was acknowledged before is in the answer. Otherwise the answer is that of one
    /// replica, which may lag by moments.
    #[serde(default, deserialize_with = "flag", skip_serializing_if = "std::ops::Not::not")]
    pub consistent: bool,
}

// Other parameters are ignored, as in 0.3.0.
#[derive(Default, Serialize, Deserialize, IntoParams)]
pub struct SourcesQuery {
    /// Read through the log: every change that was acknowledged before is in the answer.
    #[serde(default, deserialize_with = "flag", skip_serializing_if = "std::ops::Not::not")]
    pub consistent: bool,
}

#[derive(Default, Serialize, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
pub struct HistoryQuery {
    /// `ndjson`: a Change in each line. `csv`: RFC 4180 with a head; a cell that a spreadsheet would take for a formula has an
    /// apostrophe in front.
    #[serde(default)]
    #[param(value_type = String, pattern = "json|csv|ndjson", default = "json")]
    pub format: HistoryFormat,
    /// A time (`2026-03-01T00:00:00Z`, or `2026-03-01` in UTC), or a position (`812.3`): then only later changes. `from` is the same.
    #[serde(alias = "from")]
    pub since: Option<String>,
    /// Changes before this time. A date includes its day.
    pub to: Option<String>,
    /// The maximum number of changes; the latest are returned. The default is 32, and all with `since` or `to`. An answer
    /// that would have more than `limits.history_changes`, 50,000 by default, is refused.
    #[param(value_type = Option<u32>, minimum = 1)]
    pub limit: Option<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum HistoryFormat {
    #[default]
    Json,
    Csv,
    Ndjson,
}

#[derive(Default, Serialize, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
pub struct ExportQuery {
    /// As for one presentity, with the presentity as the first column or field, and `name` and `department` as the last.
    #[serde(default)]
    #[param(value_type = String, pattern = "csv|ndjson", default = "csv")]
    pub format: ExportFormat,
    /// Only the presentities of this domain.
    pub domain: Option<String>,
    /// Changes from this time on (RFC 3339, or a date in UTC).
    #[serde(alias = "since")]
    pub from: Option<String>,
    /// Changes before this time. A date includes its day.
    pub to: Option<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ExportFormat {
    #[default]
    Csv,
    Ndjson,
}

#[derive(Default, Serialize, Deserialize, IntoParams)]
pub struct CallStateQuery {
    /// The user's domain.
    #[serde(default)]
    #[param(required = true)]
    pub domain: String,
    /// The user's name.
    #[serde(default)]
    #[param(required = true)]
    pub user: String,
    /// The account's password.
    #[serde(default)]
    #[param(required = true)]
    pub password: String,
    /// The other party.
    #[serde(default)]
    pub number: String,
    /// Seconds after which the call counts as over; 0 ends the call. The default and the maximum is `http.max_call_duration`.
    #[serde(default)]
    #[param(value_type = u32)]
    pub expires: String,
}

#[derive(Default, Serialize, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
pub struct ExplainQuery {
    pub watcher: String,
    pub presentity: String,
    /// `presence` or `dialog`.
    #[serde(default)]
    #[param(default = "presence")]
    pub event: String,
}

/// Other parameters are ignored, as in every release.
#[derive(Default, Serialize, Deserialize, IntoParams)]
pub struct ListQuery {
    /// Also return the display names.
    #[serde(default, deserialize_with = "flag", skip_serializing_if = "std::ops::Not::not")]
    pub names: bool,
}

#[derive(Default, Serialize, Deserialize, IntoParams)]
pub struct SetListQuery {
    /// Check the first entries with billing, and return `warning`.
    #[serde(default, deserialize_with = "flag", skip_serializing_if = "std::ops::Not::not")]
    pub warning: bool,
}

#[derive(Default, Serialize, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
pub struct CallQuery {
    pub called: String,
    /// A URI or a number, also with a display name; or the name of a user in the domain of `called`.
    #[serde(default)]
    pub caller: String,
}

/// What a calendar file does not say. Beside a URL, the fields of the JSON outweigh these parameters.
#[derive(Default, Serialize, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
pub struct CalendarQuery {
    /// The mail addresses of the owner, whose declined meetings do not count.
    pub owner: Option<String>,
    /// The zone of whole days and of times without one, such as `Europe/Berlin`, if the file declares none.
    pub time_zone: Option<String>,
    /// Meetings mean "do not disturb".
    #[serde(default, deserialize_with = "given_flag")]
    pub do_not_disturb: Option<bool>,
    /// Watchers see the titles of meetings that are not private.
    #[serde(default, deserialize_with = "given_flag")]
    pub shows_titles: Option<bool>,
}

#[derive(Default, Serialize, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
pub struct PeopleSearch {
    /// Words, each in the name, the department or an address. Case and accents do not count.
    pub search: Option<String>,
    /// The name or the `slug` of a department.
    pub department: Option<String>,
    /// Only the people who have this status, as the reader sees it.
    pub status: Option<String>,
    /// The people to skip: `next` of the last page.
    #[param(value_type = Option<u32>)]
    pub offset: Option<String>,
    /// For JSON 100 by default and at most 1,000. CSV has all people by default.
    #[param(value_type = Option<u32>, minimum = 1)]
    pub limit: Option<String>,
    /// Instead of `Accept: text/csv`. A cell that a spreadsheet would take for a formula has an apostrophe in front.
    #[param(value_type = Option<String>, pattern = "json|csv")]
    pub format: Option<TableFormat>,
}

#[derive(Default, Serialize, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
pub struct ImportQuery {
    /// Instead of a file: the accounts of the accounts file or of billing, the extensions of the domain's PBX, or the rows of
    /// accounts and SCIM that wait for a decision.
    #[param(value_type = Option<String>, pattern = "accounts|pbx|waiting")]
    pub source: Option<ImportOrigin>,
    /// Changes nothing, and returns what would happen to each row.
    #[serde(default, deserialize_with = "flag", skip_serializing_if = "std::ops::Not::not")]
    pub preview: bool,
    /// The domain of the PBX, and of rows whose address has none. By default the only domain that the token covers.
    pub domain: Option<String>,
    /// Corrects the meanings of columns, as in `Tel. intern=extension,password=ignore`. An import keeps the choice for the tenant; the
    /// meaning `auto` ends it.
    pub columns: Option<String>,
    /// Of a CSV file, such as `windows-1250`. By default it is detected.
    pub encoding: Option<String>,
    /// The rows to pass over, with commas between them: lines of the file, or addresses with their domain.
    pub skip: Option<String>,
    /// The waiting rows that describe the person whom the preview names. With `replace`, that person moves and the holder is erased.
    pub same: Option<String>,
    /// The waiting rows that describe another person. The person who has their address stays, without that address.
    pub different: Option<String>,
    /// The source has given its people new ids: answers `same` to each question with the event `new_id`.
    #[serde(default, deserialize_with = "flag", skip_serializing_if = "std::ops::Not::not")]
    pub new_ids: bool,
    /// As `different`, but the person who has their address is erased.
    pub replace: Option<String>,
    /// The rows have all people of their domains, so the answer lists the other people as `missing`.
    #[serde(default, deserialize_with = "flag", skip_serializing_if = "std::ops::Not::not")]
    pub complete: bool,
    /// Hides the missing people. Implies `complete`.
    #[serde(default, deserialize_with = "flag", skip_serializing_if = "std::ops::Not::not")]
    pub hide_missing: bool,
    /// Allows hiding or moving more than a fifth of a tenant.
    #[serde(default, deserialize_with = "flag", skip_serializing_if = "std::ops::Not::not")]
    pub confirm: bool,
    /// Blocks the people whose rows are disabled accounts or guests.
    #[serde(default, deserialize_with = "flag", skip_serializing_if = "std::ops::Not::not")]
    pub block_disabled: bool,
    /// The addresses of people who are neither hidden nor blocked, with commas between them.
    pub keep: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ImportOrigin {
    Accounts,
    Pbx,
    Waiting,
}

#[derive(Default, Serialize, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
pub struct AuditQuery {
    /// Entries from this time on (RFC 3339, or a date in UTC).
    #[serde(alias = "since")]
    pub from: Option<String>,
    /// Entries before this time. A date includes its day.
    pub to: Option<String>,
    /// Words, each in some field of an entry.
    pub search: Option<String>,
    /// The most entries; the newest are returned. 0 means all. The default is 100 for JSON, and all for CSV.
    #[param(value_type = Option<u32>)]
    pub limit: Option<String>,
    /// Instead of `Accept: text/csv`.
    #[param(value_type = Option<String>, pattern = "json|csv")]
    pub format: Option<TableFormat>,
}

#[derive(Default, Serialize, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
pub struct UsageQuery {
    /// A month such as 2026-03, in place of `from` and `to`. The default is the present month.
    pub month: Option<String>,
    /// The first day in UTC, or a month.
    pub from: Option<String>,
    /// The last day in UTC, or a month.
    pub to: Option<String>,
    /// Only this tenant, which may have been removed.
    pub tenant: Option<String>,
    /// Instead of `Accept: text/csv`.
    #[param(value_type = Option<String>, pattern = "json|csv")]
    pub format: Option<TableFormat>,
}

// Other parameters are ignored, as in 0.4.0.
#[derive(Default, Serialize, Deserialize, IntoParams)]
pub struct TenantsQuery {
    /// Also return `findings`, the health of each tenant.
    #[serde(default, deserialize_with = "flag", skip_serializing_if = "std::ops::Not::not")]
    pub health: bool,
}

// Other parameters are ignored, as in 0.3.0.
#[derive(Default, Serialize, Deserialize, IntoParams)]
pub struct TenantRemovalQuery {
    /// The name of the tenant once more. Erases its people and everything else of it, which cannot be undone.
    pub erase: Option<String>,
}

/// The parameter `format` of a list that can be a table.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum TableFormat {
    Json,
    Csv,
}

#[derive(Default, Serialize, IntoParams)]
pub struct EventsQuery {
    /// One to 32 addresses, a parameter each.
    pub presentity: Vec<String>,
    /// The id of an event of the same presentities; for a single one also a `position`.
    pub after: Option<String>,
    /// Sends an event of the type `unavailable` when no manager can read a presentity, and the state when it can be read again.
    pub unavailable: Option<bool>,
}

/// Parses `true` as programs write it: Python writes `True`.
fn flag<'de, D: Deserializer<'de>>(deserializer: D) -> Result<bool, D::Error> {
    let text = String::deserialize(deserializer)?;
    match &*text.to_ascii_lowercase() {
        "true" | "1" => Ok(true),
        "false" | "0" => Ok(false),
        _ => Err(D::Error::custom(format!("{text:?} is neither true nor false"))),
    }
}

fn given_flag<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<bool>, D::Error> {
    flag(deserializer).map(Some)
}
