//! Reads files, environment variables and flags that people write, and accepts the common variations.
//!
//! | file | what |
//! |---|---|
//! | `encoding` | character encodings of Windows, spreadsheets and editors |
//! | `file` | the syntax of a settings file (TOML, YAML or JSON); TOML, with the line of each value |
//! | `yaml` | YAML and JSON, with the line of each value |
//! | `value::unquoted` | a value without quotes, from a variable or a flag |
//! | `value` | the tree that all syntaxes are parsed into; merges two trees |
//! | `deserialize` | deserializes a tree; the type of a setting decides what its text means |
//! | `home` | paths that begin with `~` |
//! | `template` | text with `{placeholders}` |
//! | `problem` | an error with its place, its reason and the remedy |
//!
//! No error quotes a text of 16 characters or more, because it may be a token or a secret under the wrong key.

mod deserialize;
mod encoding;
mod file;
mod home;
mod problem;
mod template;
mod value;
mod yaml;

pub use deserialize::{milliseconds, seconds};
pub use encoding::{Decoded, decode};
pub use file::{Lines, parse, toml};
pub use home::in_home;
pub use problem::ValueOrigin;
pub use problem::{Problem, ProblemKind, closest};
pub use template::{Template, percent_encode};
pub use value::{Table, Value, ValueSyntax};
