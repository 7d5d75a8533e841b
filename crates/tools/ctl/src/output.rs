//! The results of a command, as text or as JSON.

use std::io::Write;

use serde::Serialize;

use crate::failure::Failure;
use crate::table::printable_lines;

/// Where a command prints its results, and in which form.
pub struct Output<'a> {
    pub writer: &'a mut dyn Write,
    pub as_json: bool,
}

impl Output<'_> {
    /// Prints `value` as JSON, or as the text that `view` makes of it.
    pub fn answer<T: Serialize>(&mut self, value: &T, view: impl Fn(&T) -> String) -> Result<(), Failure> {
        let text =
            if self.as_json { serde_json::to_string_pretty(value)? } else { printable_lines(&view(value)) };
        writeln!(self.writer, "{}", text.trim_end())?;
        Ok(())
    }
}
