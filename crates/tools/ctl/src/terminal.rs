//! What `vedette ctl` does only on a terminal: a line of progress, questions, and a filter of control characters.

use std::io::{self, IsTerminal, Write};
use std::time::{Duration, Instant};

use crate::failure::Failure;
use crate::table::{printable, printable_lines};

/// The interval between two updates of the progress line.
const EVERY: Duration = Duration::from_millis(200);

/// A progress line on standard error, if that is a terminal; erased on drop.
pub struct Progress {
    is_terminal: bool,
    shown: Option<Instant>,
}

/// Replaces control characters by spaces, also in JSON and CSV, which reach files and pipes unchanged.
pub struct Filtered<W> {
    out: W,
    /// The beginning of a character whose other bytes are not written yet.
    partial: Vec<u8>,
}

impl Default for Progress {
    fn default() -> Progress {
        Progress { is_terminal: io::stderr().is_terminal(), shown: None }
    }
}

impl Progress {
    /// Returns the progress of data that go to standard output. A terminal that shows the data gets no progress.
    pub(crate) fn of_output() -> Progress {
        Progress { is_terminal: io::stderr().is_terminal() && !io::stdout().is_terminal(), shown: None }
    }

    pub(crate) fn show_line(&mut self, line: impl FnOnce() -> String) {
        if self.is_terminal && self.shown.is_none_or(|shown| shown.elapsed() >= EVERY) {
            self.shown = Some(Instant::now());
            // An error means that the terminal was closed.
            let _ = write!(io::stderr(), "\r\x1b[K{}", line());
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        if self.shown.is_some() {
            let _ = write!(io::stderr(), "\r\x1b[K");
        }
    }
}

impl<W> Filtered<W> {
    pub fn new(out: W) -> Filtered<W> {
        Filtered { out, partial: Vec::new() }
    }
}

impl<W: Write> Write for Filtered<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.partial.extend(bytes);
        let last = self.partial.utf8_chunks().last();
        let whole = self.partial.len() - last.map_or(0, |chunk| chunk.invalid().len());
        let text = printable_lines(&String::from_utf8_lossy(&self.partial[..whole]).replace("\r\n", "\n"));
        self.partial.drain(..whole);
        self.out.write_all(text.as_bytes()).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

/// Asks whether to do something that cannot be undone. Fails unless the answer is yes.
pub fn confirm(question: &str) -> Result<(), Failure> {
    if !io::stdin().is_terminal() {
        return Err(Failure::Usage(
            "this cannot be undone, and there is no terminal to ask on: add --yes".into(),
        ));
    }
    eprint!("{} [y/N] ", printable(question));
    let mut answer = String::new();
    match io::stdin().read_line(&mut answer).map(|_| answer.trim().to_lowercase()).as_deref() {
        Ok("y" | "yes") => Ok(()),
        _ => Err(Failure::NotDone("nothing was changed".into())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_control_character_is_replaced_even_if_it_is_written_in_parts() {
        let mut filtered = Filtered::new(Vec::new());

        for byte in "Zoë\u{9b}2J\u{1b}[H\u{202e}\n".bytes() {
            filtered.write_all(&[byte]).unwrap();
        }

        assert_eq!(filtered.out, "Zoë 2J [H \n".as_bytes());
    }
}
