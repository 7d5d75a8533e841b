//! The files of tokens and secrets, which only a start reads. An operator who replaces a leaked token must learn that it still works.

use std::path::PathBuf;

use super::triggers::read;
use crate::config::Settings;

/// Each file with its setting and its content at the start.
pub struct SecretFiles(Vec<(&'static str, PathBuf, Option<Vec<u8>>)>);

impl SecretFiles {
    pub fn of(settings: &Settings) -> SecretFiles {
        let mut files = Vec::new();
        for (key, file) in [
            ("secret_file", &settings.secret_file),
            ("http.token_file", &settings.http.token_file),
            ("http.metrics_token_file", &settings.http.metrics_token_file),
        ] {
            if let Some(file) = file {
                files.push((key, file.clone(), read(file)));
            }
        }
        SecretFiles(files)
    }

    /// Returns the settings whose files have changed since the start.
    pub fn changed(&self) -> Vec<&'static str> {
        self.0.iter().filter(|(_, file, content)| read(file) != *content).map(|(key, ..)| *key).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replaced_token_is_named() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let settings = crate::config::with(&[&format!("http.token_file={}", file.path().display())]).unwrap();
        let files = SecretFiles::of(&settings);
        assert!(files.changed().is_empty());

        std::fs::write(&file, "another token").unwrap();

        assert_eq!(files.changed(), ["http.token_file"]);
    }
}
