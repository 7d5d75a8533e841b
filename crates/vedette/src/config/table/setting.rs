//! A row of the table: what is known about one setting.

use notation::TimeUnit;
use presence_agent::shard::FoundingSwitch;
use serde::Deserialize;
use serde_json::Value as Json;
use settings::Value;

#[derive(Clone, Copy)]
pub struct Setting {
    /// The whole key, such as `limits.message`. A field of a [`SettingKind::Table`] has only its own name.
    pub key: &'static str,
    pub kind: SettingKind,
    help: &'static [&'static str],
    pub preset: Preset,
    /// A smaller number was probably meant in a larger unit. It gets a warning, and the default applies.
    pub floor: u64,
    /// If set, a number below the floor means no limit instead of the default. The text tells the operator the effect.
    pub unlimited_below_floor: Option<&'static str>,
    /// Whether the roles that use the setting refuse to start with 0.
    pub refuses_zero: bool,
    pub privacy: Privacy,
    /// Whether every role that uses the setting applies a change while it runs.
    pub is_reloadable: bool,
    /// Whether all managers need the same value. The status names such a setting if they differ.
    pub is_alike: bool,
    /// The roles that use the setting, if they differ from those of its section.
    pub(super) own_readers: Option<&'static [Reader]>,
}

/// A role that uses a setting. A change restarts only the pods of these roles, so a missing role would keep the old value unnoticed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reader {
    Dispatcher,
    Manager,
    Auth,
    /// Each process that serves the API.
    Http,
}

impl Reader {
    pub const ALL: &[Reader] = &[Reader::Dispatcher, Reader::Manager, Reader::Auth, Reader::Http];
    pub const DISPATCHER_AND_MANAGER: &[Reader] = &[Reader::Dispatcher, Reader::Manager];

    /// Returns the command that runs the role.
    pub fn command(self) -> &'static str {
        match self {
            Reader::Dispatcher => "dispatcher",
            Reader::Manager => "manager",
            Reader::Auth => "auth",
            Reader::Http => "http",
        }
    }
}

#[derive(Clone, Copy)]
pub enum SettingKind {
    Switch,
    /// A whole number from 0 on.
    Count,
    Number,
    Bytes,
    /// A duration, with the unit of a number alone.
    Time(TimeUnit),
    Text,
    Path,
    /// A URL, a SIP URI or a host. Each part but the scheme, the host and the port may be a secret.
    Url,
    /// One of these words, in any case.
    Word(&'static [&'static str]),
    List(&'static SettingKind),
    Table(&'static [Setting]),
    /// A value whose keys or form the operator chooses.
    Any,
}

/// The value in the file of all settings, in TOML.
#[derive(Clone, Copy)]
pub enum Preset {
    Default(&'static str),
    /// An example of a setting that a separate role needs.
    Needed(&'static str),
    /// An example of an optional setting, printed as a comment.
    Example(&'static str),
    /// As `Example`, but whole lines that begin with a header.
    Block(&'static str),
    Absent,
}

/// Only public values are printed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Privacy {
    Public,
    /// Addresses or numbers of users.
    Personal,
    Secret,
    /// A secret that grants rights to the client that sends it.
    Token,
}

/// Declares rows: the help as a comment, the key, the kind, and calls of the methods of [`Setting`].
macro_rules! rows {
    ($($(#[doc = $help:literal])* $key:literal: $kind:expr $(, $property:ident($($value:expr)?))*;)*) => {
        &[$(Setting::new($key, $kind, &[$($help),*])$(.$property($($value)?))*),*]
    };
}
pub(super) use rows;

impl Setting {
    pub const fn new(key: &'static str, kind: SettingKind, help: &'static [&'static str]) -> Setting {
        Setting {
            key,
            kind,
            help,
            preset: Preset::Absent,
            floor: 0,
            unlimited_below_floor: None,
            refuses_zero: false,
            privacy: Privacy::Public,
            is_reloadable: false,
            is_alike: false,
            own_readers: None,
        }
    }

    pub const fn default(self, value: &'static str) -> Setting {
        Setting { preset: Preset::Default(value), ..self }
    }

    pub const fn needed(self, value: &'static str) -> Setting {
        Setting { preset: Preset::Needed(value), ..self }
    }

    pub const fn example(self, value: &'static str) -> Setting {
        Setting { preset: Preset::Example(value), ..self }
    }

    pub const fn block(self, lines: &'static str) -> Setting {
        Setting { preset: Preset::Block(lines), ..self }
    }

    pub const fn floor(self, floor: u64) -> Setting {
        Setting { floor, ..self }
    }

    pub const fn unlimited_below_floor(self, effect: &'static str) -> Setting {
        Setting { unlimited_below_floor: Some(effect), ..self }
    }

    pub const fn not_zero(self) -> Setting {
        Setting { refuses_zero: true, ..self }
    }

    pub const fn personal(self) -> Setting {
        Setting { privacy: Privacy::Personal, ..self }
    }

    pub const fn secret(self) -> Setting {
        Setting { privacy: Privacy::Secret, ..self }
    }

    pub const fn token(self) -> Setting {
        Setting { privacy: Privacy::Token, ..self }
    }

    pub const fn reloadable(self) -> Setting {
        Setting { is_reloadable: true, ..self }
    }

    pub const fn alike(self) -> Setting {
        Setting { is_alike: true, ..self }
    }

    pub const fn read_by(self, readers: &'static [Reader]) -> Setting {
        Setting { own_readers: Some(readers), ..self }
    }

    /// Returns the help, followed by a line with what the other columns say.
    pub fn description(&self) -> String {
        let mut notes = Vec::new();
        if self.floor > 0 {
            notes.push(format!("At least {}.", self.kind.quantity(self.floor)));
        }
        if FoundingSwitch::ALL.iter().any(|(_, key)| *key == self.key) {
            notes.push(
                "The default depends on the release that founded the cluster (docs/settings.md).".to_owned(),
            );
        }
        if self.is_alike {
            notes.push("Set it alike at all managers.".to_owned());
        }
        if self.is_reloadable {
            notes.push("A change needs no restart.".to_owned());
        }
        let notes = notes.join(" ");
        let mut lines: Vec<&str> = self.help.iter().map(|line| line.trim_prefix(' ')).collect();
        if !notes.is_empty() {
            lines.push(&notes);
        }
        lines.join("\n")
    }

    pub fn default_value(&self) -> Option<Json> {
        let Preset::Default(text) = self.preset else { return None };
        let line = settings::toml(&format!("value = {text}")).ok()?;
        self.kind.read(line.get("value")?.clone())
    }
}

impl SettingKind {
    /// Returns the meaning of a value, which is equal for all its spellings; `None` if the value is not of this kind.
    pub fn read(self, value: Value) -> Option<Json> {
        let text = || String::deserialize(value.clone()).ok();
        let count = || u64::deserialize(value.clone()).ok();
        Some(match self {
            Self::Switch => bool::deserialize(value).ok()?.into(),
            Self::Count => count()?.into(),
            Self::Number => f64::deserialize(value).ok()?.into(),
            Self::Bytes => count().or_else(|| notation::size(&text()?).ok())?.into(),
            Self::Time(unit) => count().or_else(|| notation::duration(&text()?, unit).ok())?.into(),
            Self::Text | Self::Path | Self::Url => text()?.into(),
            Self::Word(_) => text()?.trim().to_ascii_lowercase().into(),
            Self::List(kind) => value.into_list().into_iter().filter_map(|item| kind.read(item)).collect(),
            Self::Table(fields) => {
                let mut entries = value.into_table().ok()?;
                let read = |field: &Setting| {
                    Some((field.key.to_owned(), field.kind.read(entries.remove(field.key)?)?))
                };
                Json::Object(fields.iter().filter_map(read).collect())
            }
            Self::Any => Json::deserialize(value).ok()?,
        })
    }

    /// Returns the fields of a table, or of the tables in a list.
    pub fn fields(self) -> &'static [Setting] {
        match self {
            Self::Table(fields) => fields,
            Self::List(kind) => kind.fields(),
            _ => &[],
        }
    }

    /// Returns a number with its unit, for a sentence.
    pub fn quantity(self, number: u64) -> String {
        match self {
            Self::Bytes => size_with_unit(number).unwrap_or_else(|| format!("{number} bytes")),
            Self::Time(TimeUnit::Milliseconds) => format!("{number} ms"),
            Self::Time(TimeUnit::Seconds) => format!("{number} s"),
            Self::Time(TimeUnit::Days) => format!("{number} days"),
            _ => number.to_string(),
        }
    }
}

/// Returns a size in the largest unit that divides it.
pub fn size_with_unit(bytes: u64) -> Option<String> {
    let units =
        [("GiB", 1 << 30), ("GB", 1_000_000_000), ("MiB", 1 << 20), ("MB", 1_000_000), ("KiB", 1 << 10)];
    let (name, unit) = units.into_iter().find(|(_, unit)| bytes > 0 && bytes.is_multiple_of(*unit))?;
    Some(format!("{}{name}", bytes / unit))
}
