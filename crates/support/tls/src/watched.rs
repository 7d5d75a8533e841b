//! Reloads certificate files when they change.
//!
//! Every few seconds the content is compared, which works for any way of replacing files, the swapped links of Kubernetes
//! included. New content is used once two consecutive checks find the same, so that a new certificate whose key is not
//! written yet is no error. Invalid files are logged once, and the previous ones stay in use.

use std::fs;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use metrics::{counter, gauge};
use parking_lot::Mutex;
use tracing::{error, info};

use crate::certificate::Certificate;
use crate::metrics::{EXPIRES, RELOADS};

/// The time between two checks.
const EVERY: Duration = Duration::from_secs(5);
/// The largest file that is read, in bytes.
const LARGEST: u64 = 4 << 20;

#[derive(Clone, PartialEq, Eq)]
pub struct File {
    pub path: PathBuf,
    pub text: Vec<u8>,
}

/// Files that cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadFiles {
    #[error("{} {what}", path.display())]
    File { path: PathBuf, what: String },
    #[error("{0}")]
    Together(String),
}

impl From<rustls::Error> for BadFiles {
    fn from(error: rustls::Error) -> BadFiles {
        BadFiles::Together(error.to_string())
    }
}

/// A TLS configuration that is built from files.
pub trait FromFiles: Sized + Send + Sync {
    /// Builds it again from changed files, in the order of the paths.
    fn rebuild(&self, files: &[File]) -> Result<Self, BadFiles>;

    /// The certificate whose expiry is reported.
    fn certificate(&self) -> Option<&Certificate>;
}

/// The present configuration, and the files that it is built from.
pub struct Watched<T> {
    /// Labels log lines and metrics.
    what: &'static str,
    paths: Vec<PathBuf>,
    current: ArcSwap<T>,
    checks: Mutex<Checks>,
}

struct Checks {
    used: Vec<File>,
    seen: Vec<File>,
    reported: Option<BadFiles>,
}

impl<T: FromFiles> Watched<T> {
    /// Reads the files; `make` builds the first configuration, [`FromFiles::rebuild`] the later ones.
    pub fn new(
        what: &'static str,
        paths: Vec<PathBuf>,
        make: impl FnOnce(&[File]) -> Result<T, BadFiles>,
    ) -> Result<Watched<T>, BadFiles> {
        let used = read(&paths)?;
        let made = make(&used)?;
        let checks = Checks { seen: used.clone(), used, reported: None };
        let watched =
            Watched { what, paths, current: ArcSwap::from_pointee(made), checks: Mutex::new(checks) };
        watched.report("In use");
        Ok(watched)
    }

    pub fn current(&self) -> Arc<T> {
        self.current.load_full()
    }

    /// Checks the files every [`EVERY`]. Never returns.
    pub async fn keep_fresh(self: Arc<Self>)
    where
        T: 'static,
    {
        loop {
            tokio::time::sleep(EVERY).await;
            let watched = self.clone();
            // Blocking: the files may be on a volume that hangs. A check that panics is repeated.
            let _ = tokio::task::spawn_blocking(move || watched.check_files()).await;
        }
    }

    /// Checks the files once.
    pub fn check_files(&self) {
        let mut checks = self.checks.lock();
        match self.changed(&mut checks) {
            Ok(None) => {}
            Ok(Some(made)) => {
                self.current.store(Arc::new(made));
                checks.reported = None;
                counter!(RELOADS, "outcome" => "used").increment(1);
                self.report("Changed, and in use for new connections");
            }
            // Tried again silently: a file may be half written, or a certificate valid from tomorrow on.
            Err(bad) if checks.reported.as_ref() == Some(&bad) => {}
            Err(bad) => {
                counter!(RELOADS, "outcome" => "refused").increment(1);
                error!(what = self.what, reason = %bad, "The changed certificate files cannot be used; the previous ones stay in use");
                checks.reported = Some(bad);
            }
        }
    }

    fn changed(&self, checks: &mut Checks) -> Result<Option<T>, BadFiles> {
        let now = read(&self.paths)?;
        let settled = checks.seen == now;
        checks.seen = now;
        if !settled || checks.seen == checks.used {
            return Ok(None);
        }
        let made = self.current.load().rebuild(&checks.seen)?;
        checks.used.clone_from(&checks.seen);
        Ok(Some(made))
    }

    fn report(&self, event: &str) {
        let current = self.current.load();
        let Some(Certificate { serial, expires, .. }) = current.certificate() else { return };
        gauge!(EXPIRES, "for" => self.what).set(expires.as_second() as f64);
        info!(what = self.what, serial, %expires, "{event}");
    }
}

impl File {
    pub fn bad(&self, what: impl Into<String>) -> BadFiles {
        BadFiles::File { path: self.path.clone(), what: what.into() }
    }
}

fn read(paths: &[PathBuf]) -> Result<Vec<File>, BadFiles> {
    paths.iter().map(|path| read_one(path)).collect()
}

fn read_one(path: &Path) -> Result<File, BadFiles> {
    let mut text = Vec::new();
    let read = fs::File::open(path).and_then(|file| file.take(LARGEST).read_to_end(&mut text));
    match read {
        Ok(_) => Ok(File { path: path.to_owned(), text }),
        Err(error) => Err(BadFiles::File { path: path.to_owned(), what: format!("cannot be read: {error}") }),
    }
}
