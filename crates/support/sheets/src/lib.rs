//! Reads accounts and people from spreadsheets, as CSV or xlsx, in the forms in which people and PBXs save them.
//!
//! A mistake in an accounts file refuses the file. A mistake in a list of people affects only its cell or its row, so that a preview shows all mistakes.
//!
//! | file | what |
//! |---|---|
//! | `table` | rows below a header row, whatever the format |
//! | `content`, `csv_file`, `workbook` | the two formats |
//! | `cell` | what spreadsheets do to numbers, flags and addresses |
//! | `telephone` | the number that becomes a main address |
//! | `formula` | keeps a text in a written file from becoming a formula |
//! | `columns`, `sheet` | the columns and the rows of accounts |
//! | `holder` | name, department, mail address and id, for accounts and people |
//! | `meaning` | what a column of people can mean, and the choices of an administrator |
//! | `people` | the columns and the rows of people |

mod cell;
mod columns;
mod content;
mod csv_file;
mod formula;
mod holder;
mod meaning;
mod people;
mod sheet;
mod table;
mod telephone;
mod workbook;

pub use cell::typed_user;
pub use cell::{address, is_unchanged};
pub use content::Content;
pub use csv_file::misquoted;
pub use formula::guarded;
pub use holder::{HolderField, checked_holder};
pub use meaning::{COLUMN_MEANINGS, ColumnChoices, ColumnMeaning, MAX_CHOICES};
pub use people::{BadSheet, PeopleSheet, SheetColumn, SheetOptions, TextColumn, people};
pub use sheet::{Sheet, accounts};
pub use table::{warning, warning_about};
pub use telephone::{business_phone, marked_extension, typed_extension};
