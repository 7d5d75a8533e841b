//! Writes the log to standard error, and drops lines while the reader of that pipe, socket or terminal has stopped.
//!
//! A blocked write on the main thread would stop the heartbeats and all requests. A queue would lose the last lines before a crash.

use std::fs::{File, OpenOptions};
use std::io::{self, IsTerminal, Write};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd};
use std::os::unix::fs::OpenOptionsExt;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, Ordering};

use metrics::counter;
use nix::libc::{O_NOCTTY, O_NONBLOCK, PIPE_BUF};
use nix::poll::{PollFd, PollFlags, poll};

use crate::metrics::LOG_DROPPED;

/// The writer of one line.
pub struct LogOutput<'a, W> {
    stream: W,
    state: &'a OutputState,
}

struct OutputState {
    way: Way,
    /// The last line was dropped, so the next line does not wait.
    is_stalled: AtomicBool,
    /// The last write took only a part of its line.
    is_within_line: AtomicBool,
}

/// How bytes are written to a writable stream without blocking.
enum Way {
    /// A writable pipe has room for `PIPE_BUF` bytes.
    Pieces,
    /// A writable terminal may have room for only one character, so it is opened again without blocking. That flag on standard error
    /// itself would also apply to the shell.
    OwnTerminal(File),
    /// The terminal belongs to another user, and cannot be opened.
    Characters,
}

/// How long a line waits for room; well below a lease.
const MAX_WAIT_MILLIS: u16 = 100;

pub fn standard_error() -> LogOutput<'static, io::StderrLock<'static>> {
    static STATE: LazyLock<OutputState> = LazyLock::new(|| OutputState::new(Way::of(io::stderr().as_fd())));
    LogOutput { stream: io::stderr().lock(), state: &STATE }
}

impl OutputState {
    fn new(way: Way) -> OutputState {
        OutputState { way, is_stalled: AtomicBool::new(false), is_within_line: AtomicBool::new(false) }
    }
}

impl Way {
    fn of(stream: BorrowedFd<'_>) -> Way {
        if !stream.is_terminal() {
            return Way::Pieces;
        }
        let path = format!("/proc/self/fd/{}", stream.as_raw_fd());
        let opened = OpenOptions::new().write(true).custom_flags(O_NONBLOCK | O_NOCTTY).open(path);
        opened.map_or(Way::Characters, Way::OwnTerminal)
    }
}

impl<W: Write + AsFd> LogOutput<'_, W> {
    /// Writes the first part of `bytes`. Fails with `WouldBlock` if there is no room within `wait` milliseconds.
    fn write_part(&mut self, bytes: &[u8], wait: u16) -> io::Result<usize> {
        if poll(&mut [PollFd::new(self.stream.as_fd(), PollFlags::POLLOUT)], wait)? == 0 {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        match &self.state.way {
            Way::Pieces => self.stream.write(&bytes[..bytes.len().min(PIPE_BUF)]),
            Way::OwnTerminal(terminal) => (&*terminal).write(bytes),
            Way::Characters => self.stream.write(&bytes[..bytes.len().min(1)]),
        }
    }

    fn write_after_stall(&mut self, line: &[u8]) -> io::Result<usize> {
        // The rest of the earlier line was dropped.
        if self.state.is_within_line.load(Ordering::Relaxed) {
            self.write_part(b"\n", 0)?;
            self.state.is_within_line.store(false, Ordering::Relaxed);
        }
        self.write_part(line, 0)
    }
}

impl<W: Write + AsFd> Write for LogOutput<'_, W> {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let written = if self.state.is_stalled.load(Ordering::Relaxed) {
            self.write_after_stall(line)
        } else {
            self.write_part(line, MAX_WAIT_MILLIS)
        };
        let is_full = written.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock);
        self.state.is_stalled.store(is_full, Ordering::Relaxed);
        if is_full {
            counter!(LOG_DROPPED).increment(1);
        }
        let written = written?;
        self.state.is_within_line.store(written < line.len(), Ordering::Relaxed);
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.stream.flush()
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Read};
    use std::process::{Command, Stdio};
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_line_that_was_cut_is_ended_before_the_next_line() {
        let (mut reader, stream) = io::pipe().unwrap();
        let mut output = LogOutput { stream, state: &OutputState::new(Way::Pieces) };
        let mut written = 0;
        while let Ok(length) = output.write(&[b'x'; 2 * PIPE_BUF]) {
            written += length;
        }

        reader.read_exact(&mut vec![0; written]).unwrap();
        output.write_all(b"later\n").unwrap();

        let mut next = [0; 6];
        reader.read_exact(&mut next).unwrap();
        assert_eq!(&next, b"\nlater");
    }

    #[test]
    fn lines_are_dropped_while_a_terminal_is_not_read() {
        let ways: [fn(BorrowedFd<'_>) -> Way; 2] = [Way::of, |_| Way::Characters];
        for way in ways {
            // `script` creates a terminal, and stops reading it when its own output is full.
            let mut script = Command::new("script")
                .args(["--quiet", "--command", "tty; exec cat", "/dev/null"])
                .env("SHELL", "/bin/sh")
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .spawn()
                .unwrap();
            let mut path = String::new();
            BufReader::new(script.stdout.as_mut().unwrap()).read_line(&mut path).unwrap();
            let stream = OpenOptions::new().write(true).custom_flags(O_NOCTTY).open(path.trim()).unwrap();

            let (sender, dropped) = std::sync::mpsc::channel();
            std::thread::spawn(move || {
                let state = OutputState::new(way(stream.as_fd()));
                let mut output = LogOutput { stream, state: &state };
                let line = "x".repeat(PIPE_BUF - 100) + "\n";
                let error =
                    std::iter::repeat_with(|| output.write_all(line.as_bytes())).find_map(Result::err);
                sender.send(error.unwrap().kind())
            });
            let dropped = dropped.recv_timeout(Duration::from_secs(60));
            script.kill().and_then(|()| script.wait()).unwrap();

            assert_eq!(dropped, Ok(io::ErrorKind::WouldBlock));
        }
    }

    #[test]
    fn lines_are_dropped_while_the_pipe_is_full_and_written_again_when_it_is_read() {
        let (mut reader, stream) = io::pipe().unwrap();
        let mut output = LogOutput { stream, state: &OutputState::new(Way::Pieces) };
        let mut written = 0;
        while output.write_all(b"early\n").is_ok() {
            written += b"early\n".len();
        }

        reader.read_exact(&mut vec![0; written]).unwrap();
        output.write_all(b"later\n").unwrap();

        let mut next = [0; 6];
        reader.read_exact(&mut next).unwrap();
        assert_eq!(&next, b"later\n");
    }
}
