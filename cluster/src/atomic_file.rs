//! Small files that are replaced atomically: written to another name, synced and renamed. The first line is a
//! checksum of the rest, which reveals damage.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

/// A damaged file is not the one that was written; after an I/O error the disk may return it later.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    #[error("{path} is damaged: {reason}", path = .path.display())]
    Damaged { path: PathBuf, reason: String },
    #[error("{path}: {error}", path = .path.display())]
    Io { path: PathBuf, error: io::Error },
}

impl FileError {
    pub fn damaged(path: &Path, reason: impl ToString) -> FileError {
        FileError::Damaged { path: path.to_owned(), reason: reason.to_string() }
    }

    pub fn io(path: &Path) -> impl FnOnce(io::Error) -> FileError {
        let path = path.to_owned();
        |error| FileError::Io { path, error }
    }
}

pub fn write(path: &Path, content: &[u8]) -> Result<(), FileError> {
    replace(path, &[checksum(content).as_bytes(), content].concat()).map_err(FileError::io(path))
}

/// Replaces the file by these bytes alone.
pub fn replace(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let unfinished = path.with_extension("unfinished");
    let mut file = File::create(&unfinished)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    fs::rename(&unfinished, path)?;
    match path.parent() {
        Some(folder) => File::open(folder)?.sync_all(),
        None => Ok(()),
    }
}

/// Returns the numbers in the names of a folder's files, in ascending order.
pub fn numbers(folder: &Path, number: impl Fn(&str) -> Option<u64>) -> io::Result<Vec<u64>> {
    let mut numbers = Vec::new();
    for file in fs::read_dir(folder)? {
        numbers.extend(file?.file_name().to_str().and_then(&number));
    }
    numbers.sort_unstable();
    Ok(numbers)
}

/// Returns `None` if the file does not exist.
pub fn read(path: &Path) -> Result<Option<Vec<u8>>, FileError> {
    let Some(bytes) = existing(fs::read(path)).map_err(FileError::io(path))? else { return Ok(None) };
    match bytes.split_at_checked(9) {
        Some((written, content)) if written == checksum(content).as_bytes() => Ok(Some(content.to_vec())),
        _ => Err(FileError::damaged(path, "its checksum does not match")),
    }
}

/// Returns `None` if there is no such file.
pub fn existing<T>(opened: io::Result<T>) -> io::Result<Option<T>> {
    match opened {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        opened => opened.map(Some),
    }
}

fn checksum(content: &[u8]) -> String {
    format!("{:08x}\n", crc32fast::hash(content))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn a_file_is_read_back_and_damage_is_detected() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("node");
        assert_eq!(read(&path).unwrap(), None);

        write(&path, b"old").unwrap();
        write(&path, b"name a\n").unwrap();

        assert_eq!(read(&path).unwrap().unwrap(), b"name a\n");
        let whole = fs::read(&path).unwrap();
        for at in 0..whole.len() {
            let mut flipped = whole.clone();
            flipped[at] ^= 1;
            for damaged in [flipped, whole[..at].to_vec()] {
                fs::write(&path, damaged).unwrap();
                assert_matches!(read(&path), Err(FileError::Damaged { .. }), "{at}");
            }
        }
    }
}
