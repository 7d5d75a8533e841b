//! Values as they were written, each with its place.

pub mod unquoted;

use std::collections::BTreeMap;
use std::fmt;

use crate::problem::{Problem, ProblemKind, Step, ValueOrigin};

/// A value and where it stands.
#[derive(Clone, PartialEq)]
pub struct Value {
    pub kind: ValueSyntax,
    pub origin: ValueOrigin,
}

/// The syntax in which a value was written.
#[derive(Clone, PartialEq)]
pub enum ValueSyntax {
    /// In quotes.
    Text(String),
    /// Without quotes, in a variable, a flag or YAML: the setting decides what it is.
    Unquoted(String),
    Integer(i64),
    Float(f64),
    Boolean(bool),
    /// A date or a time without quotes. No setting has this type.
    DateTime,
    /// A key without a value, as YAML and JSON have it: its setting is not set.
    Null,
    List(Vec<Value>),
    Table(Table),
}

pub type Table = BTreeMap<String, Value>;

/// An empty table.
impl Default for Value {
    fn default() -> Value {
        Value::new(ValueSyntax::Table(Table::new()), &ValueOrigin::Line(1))
    }
}

impl Value {
    pub fn new(kind: ValueSyntax, origin: &ValueOrigin) -> Value {
        Value { kind, origin: origin.clone() }
    }

    /// Returns tables nested by `keys` around the text of the variable or flag `name`.
    pub fn nested(keys: &[&str], text: &str, name: &str) -> Value {
        let origin = ValueOrigin::Named(name.into());
        let innermost = Value::new(ValueSyntax::Unquoted(text.to_owned()), &origin);
        keys.iter().rev().fold(innermost, |value, key| {
            Value::new(ValueSyntax::Table(Table::from([((*key).to_owned(), value)])), &origin)
        })
    }

    /// Merges `over` into this value: tables are merged by key, other values are replaced.
    pub fn merge(&mut self, over: Value) {
        let under = std::mem::replace(&mut self.kind, ValueSyntax::Table(Table::new()));
        self.kind = match (unquoted::table(under, &self.origin), unquoted::table(over.kind, &over.origin)) {
            (ValueSyntax::Table(mut entries), ValueSyntax::Table(others)) => {
                for (key, other) in others {
                    match entries.get_mut(&key) {
                        Some(entry) => entry.merge(other),
                        None => drop(entries.insert(key, other)),
                    }
                }
                ValueSyntax::Table(entries)
            }
            (_, kind) => {
                self.origin = over.origin;
                kind
            }
        };
    }

    /// Returns the value of a key of this table; `None` if it is null.
    pub fn get(&self, key: &str) -> Option<&Value> {
        match &self.kind {
            ValueSyntax::Table(entries) => entries.get(key).filter(|value| value.kind != ValueSyntax::Null),
            _ => None,
        }
    }

    /// Removes the value that caused `problem`, so that the rest can be read. Returns false if the whole tree caused it.
    pub fn remove(&mut self, problem: &Problem) -> bool {
        let steps: Vec<_> = problem.steps().collect();
        self.remove_at(&steps)
    }

    fn remove_at(&mut self, steps: &[&Step]) -> bool {
        let Some((step, rest)) = steps.split_first() else { return false };
        match (&mut self.kind, step) {
            (ValueSyntax::Table(entries), Step::Key(key) | Step::Unknown(key)) => {
                let is_removed = entries.get_mut(key).is_some_and(|inner| inner.remove_at(rest));
                is_removed || entries.remove(key).is_some()
            }
            (ValueSyntax::List(values), Step::Item(place)) if *place < values.len() => {
                if !values[*place].remove_at(rest) {
                    values.remove(*place);
                }
                true
            }
            _ => false,
        }
    }

    /// Returns the entries of a table.
    pub fn into_table(self) -> Result<Table, Problem> {
        match unquoted::table(self.kind, &self.origin) {
            ValueSyntax::Table(entries) => Ok(entries),
            other => Err(Problem::of_kind(
                ProblemKind::TableNeeded,
                format!("{} stands where a table is needed", other.name()),
                "write {key = value}".to_owned(),
            )
            .at(&self.origin)),
        }
    }

    /// Returns the values of a list. A single value is a list of one; a text is split at its commas.
    pub fn into_list(self) -> Vec<Value> {
        match self.kind {
            ValueSyntax::List(values) => values,
            ValueSyntax::Text(text) | ValueSyntax::Unquoted(text) => unquoted::list(&text, &self.origin),
            single => vec![Value { kind: single, ..self }],
        }
    }
}

impl ValueSyntax {
    pub(crate) fn name(&self) -> &'static str {
        match self {
            ValueSyntax::Text(_) | ValueSyntax::Unquoted(_) => "a text",
            ValueSyntax::Integer(_) | ValueSyntax::Float(_) => "a number",
            ValueSyntax::Boolean(_) => "true or false",
            ValueSyntax::DateTime => "a date or a time",
            ValueSyntax::Null => "nothing",
            ValueSyntax::List(_) => "a list",
            ValueSyntax::Table(_) => "a table",
        }
    }
}

/// Keeps secrets out of logs.
impl fmt::Debug for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {:?}", self.kind.name(), self.origin)
    }
}
