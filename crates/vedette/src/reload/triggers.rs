//! The events that cause a reload: SIGHUP, and new content in a mounted ConfigMap or Secret.
//!
//! Any other file waits for SIGHUP, because operators save changes that are meant for a later restart. The content is compared, because
//! Kubernetes replaces a link to a folder, which a watch on the file does not show.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::bail;
use tokio::signal::unix::{Signal, SignalKind, signal};

const CHECK_EVERY: Duration = Duration::from_secs(1);
/// The link that Kubernetes replaces in a mounted volume.
const VOLUME_LINK: &str = "..data";

pub struct Triggers {
    hangup: Signal,
    file: Option<PathBuf>,
    is_watched: bool,
    contents: Contents,
}

/// `None`: there is no regular file that can be read.
type Content = Option<Vec<u8>>;

struct Contents {
    /// At the start or at the last trigger.
    handled: Content,
    /// At the last check.
    seen: Content,
    /// Whether the file has had any text since the start.
    had_text: bool,
}

impl Triggers {
    pub fn new(file: Option<&Path>) -> std::io::Result<Triggers> {
        let hangup = signal(SignalKind::hangup())?;
        let mut folders = file.into_iter().flat_map(Path::ancestors).skip(1);
        let is_watched = folders.any(|folder| folder.join(VOLUME_LINK).is_symlink());
        Ok(Triggers {
            hangup,
            is_watched,
            file: file.map(Path::to_owned),
            contents: Contents::new(file.and_then(read)),
        })
    }

    /// Waits for the next trigger. Returns an error if the file must not be used.
    pub async fn next(&mut self) -> anyhow::Result<()> {
        loop {
            let is_signal = tokio::select! {
                _ = self.hangup.recv() => true,
                () = tokio::time::sleep(CHECK_EVERY), if self.is_watched => false,
            };
            let Some(file) = &self.file else { return Ok(()) };
            let path = file.clone();
            let content = runtime::spawn_blocking(move || read(&path)).await.unwrap_or_default();
            if self.contents.has_settled(content) || is_signal {
                return self.contents.handle(file);
            }
        }
    }
}

impl Contents {
    fn new(content: Content) -> Contents {
        let had_text = content.as_ref().is_some_and(|bytes| !bytes.is_empty());
        Contents { handled: content.clone(), seen: content, had_text }
    }

    /// Records a check. New content counts when two checks in a row find it, because a read may fail while the link is replaced.
    fn has_settled(&mut self, content: Content) -> bool {
        let has_settled = content == self.seen && content != self.handled;
        self.seen = content;
        has_settled
    }

    fn handle(&mut self, file: &Path) -> anyhow::Result<()> {
        self.handled.clone_from(&self.seen);
        let file = file.display();
        let Some(bytes) = &self.handled else {
            bail!("{file} is missing, not readable or no regular file: check its path and its rights");
        };
        // A full disk or a failed template leaves an empty file, which is valid and would remove the upstream.
        if bytes.is_empty() && self.had_text {
            bail!("{file} is empty: restore it, or write a comment to it if only defaults are meant");
        }
        self.had_text = !bytes.is_empty();
        Ok(())
    }
}

/// Does not read a pipe, whose content can be read only once.
pub(super) fn read(file: &Path) -> Content {
    if file.is_file() { std::fs::read(file).ok() } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_a_file_in_a_volume_of_kubernetes_is_watched() {
        let folder = tempfile::tempdir().unwrap();
        let is_watched = || Triggers::new(Some(&folder.path().join("vedette.toml"))).unwrap().is_watched;
        assert!(!is_watched());

        std::os::unix::fs::symlink(".", folder.path().join(VOLUME_LINK)).unwrap();

        assert!(is_watched());
    }

    #[test]
    fn new_content_counts_once_and_only_after_two_equal_checks() {
        let mut contents = Contents::new(Some("old".into()));

        let settled = ["old", "ne", "new", "new"].map(|text| contents.has_settled(Some(text.into())));
        contents.handle(Path::new("a.toml")).unwrap();

        assert_eq!(settled, [false, false, false, true]);
        assert!(!contents.has_settled(Some("new".into())));
    }

    #[test]
    fn a_file_that_is_gone_or_was_emptied_is_refused() {
        let mut contents = Contents::new(Some("old".into()));

        let used = [None, Some(""), Some(""), Some("old")].map(|text| {
            contents.has_settled(text.map(Into::into));
            contents.handle(Path::new("a.toml")).is_ok()
        });

        assert_eq!(used, [false, false, false, true]);
    }
}
