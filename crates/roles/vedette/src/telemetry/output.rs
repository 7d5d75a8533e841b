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
    /// The last line was dropped, so the next line does not wait.
    is_stalled: &'a AtomicBool,
}

/// How long a line waits for room; well below a lease.
const MAX_WAIT_MILLIS: u16 = 100;

pub fn standard_error() -> LogOutput<'static, io::StderrLock<'static>> {
    static IS_STALLED: AtomicBool = AtomicBool::new(false);
    LogOutput { stream: io::stderr().lock(), is_stalled: &IS_STALLED }
}

impl<W: Write + AsFd> Write for LogOutput<'_, W> {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let wait = if self.is_stalled.load(Ordering::Relaxed) { 0 } else { MAX_WAIT_MILLIS };
        let is_full = poll(&mut [PollFd::new(self.stream.as_fd(), PollFlags::POLLOUT)], wait)? == 0;
        self.is_stalled.store(is_full, Ordering::Relaxed);
        if is_full {
            counter!(LOG_DROPPED).increment(1);
            return Err(io::ErrorKind::WouldBlock.into());
        }
        // A writable pipe may have room for no more than this.
        self.stream.write(&line[..line.len().min(PIPE_BUF)])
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
    fn lines_are_dropped_while_the_pipe_is_full_and_written_again_when_it_is_read() {
        let (mut reader, stream) = io::pipe().unwrap();
        let mut output = LogOutput { stream, is_stalled: &AtomicBool::new(false) };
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
