//! Reads parties, times and sizes as people write them, for `vedette ctl`, JSON, queries, forms and settings.
//!
//! | file | what |
//! |---|---|
//! | `party` | an address, a domain, a number, a range, a pattern or a name |
//! | `list` | several parties in one text, with display names |
//! | `number`, `range`, `pattern` | telephone numbers, and sets of them |
//! | `hours` | recurring times: `Mon-Fri 08:00-18:00` |
//! | `moment` | a date, or a date with a time |
//! | `duration` | `90`, `1h 30min`, `PT1H` |
//! | `size` | `4096`, `20GB`, `512Mi` |
//! | `cell` | placeholders, and the decimals that a spreadsheet adds |
//! | `tokens` | the dates and times of day that `hours` and `moment` consist of |
//!
//! A reader returns what the text means, or a [`BadInput`]. It does not guess: a text with two usual meanings is refused, with a
//! spelling for each. A value prints in a form that is read as the same value. `docs/notation.md` is the manual.

mod bad_input;
mod cell;
mod digits;
mod domain;
mod duration;
mod hours;
mod list;
mod moment;
mod number;
mod party;
mod pattern;
mod range;
mod size;
mod tokens;

pub use bad_input::{BadInput, quoted};
pub use cell::{is_id, is_placeholder, without_decimals};
pub use digits::{MAX_EXTENSION_DIGITS, is_dash, is_separator, normalise_number};
pub use domain::{domain, is_domain};
pub use duration::{TimeUnit, duration, whole_number};
pub use hours::Hours;
pub use list::{Doubt, ListedParty, parties, without_display_name};
pub use moment::{DayEdge, minute_of_day, moment};
pub use number::number;
pub use party::Party;
pub use pattern::Pattern;
pub use range::NumberRange;
pub use size::size;

#[cfg(test)]
mod properties;
