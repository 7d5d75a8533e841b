//! Writes the log to standard error, and drops lines while the reader of that pipe or socket has stopped.
//!
//! A blocked write on the main thread would stop the heartbeats and all requests. A queue would lose the last lines before a crash.

use std::io::{self, Write};
use std::os::fd::AsFd;
use std::sync::atomic::{AtomicBool, Ordering};

use metrics::counter;
use nix::libc::PIPE_BUF;
use nix::poll::{PollFd, PollFlags, poll};

use crate::metrics::LOG_DROPPED;

/// The writer of one line.
pub struct LogOutput<'a, W> {
    stream: W,
    state: &'a OutputState,
}

#[derive(Default)]
struct OutputState {
    /// The last line was dropped, so the next line does not wait.
    is_stalled: AtomicBool,
    /// The last write took only a part of its line.
    is_within_line: AtomicBool,
}

/// How long a line waits for room; well below a lease.
const MAX_WAIT_MILLIS: u16 = 100;

pub fn standard_error() -> LogOutput<'static, io::StderrLock<'static>> {
    static STATE: OutputState =
        OutputState { is_stalled: AtomicBool::new(false), is_within_line: AtomicBool::new(false) };
    LogOutput { stream: io::stderr().lock(), state: &STATE }
}

impl<W: Write + AsFd> Write for LogOutput<'_, W> {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let was_stalled = self.state.is_stalled.load(Ordering::Relaxed);
        let wait = if was_stalled { 0 } else { MAX_WAIT_MILLIS };
        let is_full = poll(&mut [PollFd::new(self.stream.as_fd(), PollFlags::POLLOUT)], wait)? == 0;
        self.state.is_stalled.store(is_full, Ordering::Relaxed);
        if is_full {
            counter!(LOG_DROPPED).increment(1);
            return Err(io::ErrorKind::WouldBlock.into());
        }
        // The rest of the earlier line was dropped.
        if was_stalled && self.state.is_within_line.swap(false, Ordering::Relaxed) {
            self.stream.write_all(b"\n")?;
            return self.write(line);
        }
        // A writable pipe may have room for no more than this.
        let written = self.stream.write(&line[..line.len().min(PIPE_BUF)])?;
        self.state.is_within_line.store(written < line.len(), Ordering::Relaxed);
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.stream.flush()
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use super::*;

    #[test]
    fn a_line_that_was_cut_is_ended_before_the_next_line() {
        let (mut reader, stream) = io::pipe().unwrap();
        let mut output = LogOutput { stream, state: &OutputState::default() };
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
    fn lines_are_dropped_while_the_pipe_is_full_and_written_again_when_it_is_read() {
        let (mut reader, stream) = io::pipe().unwrap();
        let mut output = LogOutput { stream, state: &OutputState::default() };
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
