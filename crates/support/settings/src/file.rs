//! Detects the syntax of a settings file, and parses TOML with the line of each value.
//!
//! The parser's own errors quote the line, which may contain a password; the errors here give the line number only.

use toml::Spanned;
use toml::de::{DeTable, DeValue, Error};

use crate::problem::{Problem, ValueOrigin, typing};
use crate::value::{Table, Value, ValueSyntax};
use crate::yaml::yaml;

/// Parses a settings file in TOML, YAML or JSON. The ending of `name` decides only where the text is ambiguous.
pub fn parse(name: &str, text: &str) -> Result<Value, Problem> {
    let ending = name.rsplit_once('.').map_or("", |(_, ending)| ending).to_ascii_lowercase();
    let is_toml = match (looks_like_toml(text), ending.as_str()) {
        (Some(true), _) | (_, "toml") => true,
        (_, "yaml" | "yml" | "json") => false,
        (guess, _) => guess.unwrap_or(true),
    };
    if is_toml { toml(text) } else { yaml(text) }
}

/// Decides by the first line that is neither empty nor a comment: `[table]` and `key = value` are TOML, `key: value`, `{`
/// and `---` are not.
fn looks_like_toml(text: &str) -> Option<bool> {
    let mut lines = text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
    let line = lines.next()?;
    if line.starts_with(['{', '%', '-']) {
        return Some(false);
    }
    let sign = line.chars().find(|char| ['=', ':'].contains(char));
    if line.starts_with('[') { Some(true) } else { sign.map(|sign| sign == '=') }
}

/// Parses a file in TOML.
pub fn toml(text: &str) -> Result<Value, Problem> {
    let lines = Lines::of(text);
    let table = DeTable::parse(text).map_err(|error| malformed(text, &lines, &error))?;
    Ok(Value::new(ValueSyntax::Table(entries(table.into_inner(), &lines)?), &ValueOrigin::Line(1)))
}

/// The byte offsets at which the lines of a text begin.
pub struct Lines(Vec<usize>);

impl Lines {
    pub fn of(text: &str) -> Lines {
        let ends = text.bytes().enumerate().filter(|(_, byte)| *byte == b'\n');
        Lines([0].into_iter().chain(ends.map(|(at, _)| at + 1)).collect())
    }

    /// Returns the line of a byte, from 1.
    pub fn line(&self, at: usize) -> usize {
        self.0.partition_point(|begin| *begin <= at)
    }
}

fn entries(table: DeTable<'_>, lines: &Lines) -> Result<Table, Problem> {
    let entry = |(key, value): (Spanned<_>, Spanned<DeValue<'_>>)| {
        // A reader looks for a value at its key.
        let line = lines.line(key.span().start);
        Ok((String::from(key.into_inner()), self::value(value.into_inner(), line, lines)?))
    };
    table.into_iter().map(entry).collect()
}

fn value(value: DeValue<'_>, line: usize, lines: &Lines) -> Result<Value, Problem> {
    let kind = match value {
        DeValue::String(text) => ValueSyntax::Text(text.into_owned()),
        DeValue::Integer(integer) => {
            let number = i64::from_str_radix(integer.as_str(), integer.radix());
            let large = |_| Problem::new("a number here is too large: write a smaller one").on_line(line);
            ValueSyntax::Integer(number.map_err(large)?)
        }
        DeValue::Float(float) => ValueSyntax::Float(float.as_str().parse().unwrap_or(f64::NAN)),
        DeValue::Boolean(boolean) => ValueSyntax::Boolean(boolean),
        DeValue::Datetime(_) => ValueSyntax::DateTime,
        DeValue::Array(array) => {
            let item = |item: Spanned<DeValue<'_>>| {
                let line = lines.line(item.span().start);
                self::value(item.into_inner(), line, lines)
            };
            ValueSyntax::List(array.into_iter().map(item).collect::<Result<_, _>>()?)
        }
        DeValue::Table(table) => ValueSyntax::Table(entries(table, lines)?),
    };
    Ok(Value::new(kind, &ValueOrigin::Line(line)))
}

fn malformed(text: &str, lines: &Lines, error: &Error) -> Problem {
    let at = error.span().map_or(0, |span| span.start);
    let line = lines.line(at);
    let written = text.lines().nth(line - 1).unwrap_or_default();
    let reason = typing(written).map(str::to_owned).unwrap_or_else(|| match error.message() {
        "duplicate key" if written.trim_start().starts_with('[') => {
            "this table is defined twice: where there may be several, write [[double brackets]]".to_owned()
        }
        message if message.starts_with("string values must be quoted") => {
            "a text stands here without quotes: put it in quotes".to_owned()
        }
        message => message.split_whitespace().collect::<Vec<_>>().join(" "),
    });
    Problem::new(reason).on_line(line)
}
