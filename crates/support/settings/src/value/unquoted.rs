//! Parses the values of environment variables and flags, which have no quotes.
//!
//! A list is `[a, b]` or `a, b`, and a table is `{key = value}`; only a text that contains one of `,[]{}` needs quotes.
//! There are no errors: a text that is neither a list nor a table stays a text.

use crate::problem::ValueOrigin;
use crate::value::{Table, Value, ValueSyntax};

/// Removes double quotes around a text.
pub(crate) fn text(text: &str) -> String {
    let mut reader = Reader { rest: text.trim_start() };
    match reader.quoted('"') {
        Some(inner) if reader.rest.trim_start().is_empty() => inner,
        _ => text.trim().to_owned(),
    }
}

/// Parses an unquoted text that is a table; returns other values unchanged.
pub(crate) fn table(kind: ValueSyntax, origin: &ValueOrigin) -> ValueSyntax {
    match &kind {
        ValueSyntax::Unquoted(text) if text.trim_start().starts_with('{') => {
            whole(text, origin).unwrap_or(kind)
        }
        _ => kind,
    }
}

/// Parses a list, with or without brackets.
pub(crate) fn list(text: &str, origin: &ValueOrigin) -> Vec<Value> {
    if let Some(ValueSyntax::List(values)) = whole(text, origin) {
        return values;
    }
    if let Some(table @ ValueSyntax::Table(_)) = whole(text, origin) {
        return vec![Value::new(table, origin)];
    }
    let parts = text.split([',', '\n']).map(str::trim).filter(|part| !part.is_empty());
    parts.map(|part| Value::new(ValueSyntax::Unquoted(part.to_owned()), origin)).collect()
}

/// Chooses a type for a value that is deserialized into no particular one.
pub(crate) fn guess(text: &str, origin: &ValueOrigin) -> ValueSyntax {
    let trimmed = text.trim();
    match trimmed {
        "true" => ValueSyntax::Boolean(true),
        "false" => ValueSyntax::Boolean(false),
        _ if trimmed.starts_with(['[', '{']) => {
            whole(text, origin).unwrap_or_else(|| ValueSyntax::Text(trimmed.to_owned()))
        }
        _ => match (trimmed.parse::<i64>(), trimmed.parse()) {
            // A number with leading zeros is an identifier, such as a telephone number.
            (Ok(integer), _) if !trimmed.starts_with('0') || trimmed == "0" => ValueSyntax::Integer(integer),
            (_, Ok(float)) if trimmed.contains('.') => ValueSyntax::Float(float),
            _ => ValueSyntax::Text(self::text(text)),
        },
    }
}

/// Returns `None` unless the whole text is one list or one table.
fn whole(text: &str, origin: &ValueOrigin) -> Option<ValueSyntax> {
    let mut reader = Reader { rest: text.trim_start() };
    let kind = reader.value(origin, MAX_DEPTH)?;
    (reader.rest.trim_start().is_empty() && !matches!(kind, ValueSyntax::Text(_) | ValueSyntax::Unquoted(_)))
        .then_some(kind)
}

/// Levels of nested lists and tables; no setting has more than three.
const MAX_DEPTH: usize = 16;

struct Reader<'a> {
    rest: &'a str,
}

impl<'a> Reader<'a> {
    fn value(&mut self, origin: &ValueOrigin, depth: usize) -> Option<ValueSyntax> {
        let depth = depth.checked_sub(1)?;
        self.rest = self.rest.trim_start();
        if self.eat('[') {
            let mut values = Vec::new();
            self.items(']', |reader| {
                values.push(Value::new(reader.value(origin, depth)?, origin));
                Some(())
            })?;
            return Some(ValueSyntax::List(values));
        }
        if self.eat('{') {
            let mut entries = Table::new();
            self.items('}', |reader| {
                let key = reader.key()?;
                entries.insert(key, Value::new(reader.value(origin, depth)?, origin));
                Some(())
            })?;
            return Some(ValueSyntax::Table(entries));
        }
        let quoted = self.quoted('"').or_else(|| self.quoted('\''));
        quoted.map(ValueSyntax::Text).or_else(|| {
            let bare = self.until(|char| ",[]{}".contains(char)).trim();
            (!bare.is_empty()).then(|| ValueSyntax::Unquoted(bare.to_owned()))
        })
    }

    /// Reads items separated by commas up to `end`; a trailing comma is allowed.
    fn items(&mut self, end: char, mut item: impl FnMut(&mut Self) -> Option<()>) -> Option<()> {
        loop {
            self.rest = self.rest.trim_start();
            if self.eat(end) {
                return Some(());
            }
            item(self)?;
            self.rest = self.rest.trim_start();
            if !self.eat(',') && !self.rest.starts_with(end) {
                return None;
            }
        }
    }

    fn key(&mut self) -> Option<String> {
        let key = match self.quoted('"') {
            Some(key) => key,
            None => self.until(|char| !(char.is_ascii_alphanumeric() || "_-".contains(char))).to_owned(),
        };
        self.rest = self.rest.trim_start();
        (!key.is_empty() && self.eat('=')).then_some(key)
    }

    /// Reads a text in quotes, with the escapes of TOML in double ones. Reads nothing if there is none.
    fn quoted(&mut self, quote: char) -> Option<String> {
        let inner = self.rest.strip_prefix(quote)?;
        let mut escaped = false;
        let end = inner.find(|char| {
            let ends = char == quote && !escaped;
            escaped = quote == '"' && char == '\\' && !escaped;
            ends
        })?;
        let (whole, rest) = self.rest.split_at(end + 2);
        let text = toml::de::DeValue::parse(whole).ok()?.get_ref().as_str()?.to_owned();
        self.rest = rest;
        Some(text)
    }

    fn until(&mut self, ends: impl Fn(char) -> bool) -> &'a str {
        let (before, rest) = self.rest.split_at(self.rest.find(ends).unwrap_or(self.rest.len()));
        self.rest = rest;
        before
    }

    fn eat(&mut self, char: char) -> bool {
        let rest = self.rest.strip_prefix(char);
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }
}
