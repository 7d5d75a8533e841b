//! The progress of writing or reading a backup.

use cluster::{BackupBegin, BackupPart};

pub use crate::terminal::Progress;

/// The parts of a backup processed so far.
#[derive(Debug, Default)]
pub struct Seen {
    pub begin: Option<BackupBegin>,
    /// Of the state.
    pub bytes: u64,
    pub record_bytes: u64,
    /// The number of groups begun.
    pub groups: usize,
    /// Processed and total chunks of the current group.
    chunks: (u64, u64),
}

impl Seen {
    pub fn note(&mut self, part: &BackupPart) {
        match part {
            BackupPart::Begin(begin) => self.begin = Some(begin.clone()),
            BackupPart::Group(group) => {
                self.groups += 1;
                self.chunks = (0, group.chunks);
            }
            BackupPart::Chunk(chunk) => {
                self.bytes += chunk.len() as u64;
                self.chunks.0 += 1;
            }
            BackupPart::File(piece) => self.record_bytes += piece.data.len() as u64,
            BackupPart::Entry(entry) => self.bytes += entry.data.len() as u64,
            BackupPart::End => {}
        }
    }

    fn line(&self) -> String {
        let all = self.begin.as_ref().map_or(0, |begin| begin.topology.slots.groups().len());
        let (done, chunks) = self.chunks;
        let percent = (100 * done).checked_div(chunks).unwrap_or(100);
        format!("group {} of {all}, {percent} %, {}", self.groups, size(self.bytes + self.record_bytes))
    }
}

impl Progress {
    pub fn show(&mut self, seen: &Seen) {
        self.show_line(|| seen.line());
    }
}

pub fn size(bytes: u64) -> String {
    match bytes {
        0..1_000_000 => format!("{} kB", bytes.div_ceil(1_000)),
        1_000_000..1_000_000_000 => format!("{:.1} MB", bytes as f64 / 1e6),
        _ => format!("{:.1} GB", bytes as f64 / 1e9),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_size_has_a_suitable_unit() {
        assert_eq!(
            [0, 1, 999_000, 12_345_678, 3_000_000_000].map(size),
            ["0 kB", "1 kB", "999 kB", "12.3 MB", "3.0 GB"]
        );
    }
}
