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

/// A TLS configuration, with the certificate whose expiry is reported.
pub type Built<T> = Result<(T, Option<Certificate>), BadFiles>;
/// Builds a configuration from files, in the order of the paths.
type Build<T> = Box<dyn Fn(&[File]) -> Built<T> + Send + Sync>;

/// The present configuration, and the files that it is built from.
pub struct Watched<T> {
    /// Labels log lines and metrics.
    what: &'static str,
    paths: Vec<PathBuf>,
    build: Build<T>,
    current: ArcSwap<T>,
    checks: Mutex<Checks>,
}

struct Checks {
    used: Vec<File>,
    seen: Vec<File>,
    reported: Option<BadFiles>,
}

impl<T: Send + Sync + 'static> Watched<T> {
    /// Reads the files and builds the first configuration.
    pub fn new(
        what: &'static str,
        paths: Vec<PathBuf>,
        build: impl Fn(&[File]) -> Built<T> + Send + Sync + 'static,
    ) -> Result<Arc<Watched<T>>, BadFiles> {
        let used = read(&paths)?;
        let (built, certificate) = build(&used)?;
        report(what, certificate, "In use");
        let checks = Mutex::new(Checks { seen: used.clone(), used, reported: None });
        Ok(Arc::new(Watched {
            what,
            paths,
            build: Box::new(build),
            current: ArcSwap::from_pointee(built),
            checks,
        }))
    }

    pub fn current(&self) -> Arc<T> {
        self.current.load_full()
    }

    /// Checks the files every [`EVERY`]. Never returns.
    pub async fn keep_fresh(self: Arc<Self>) {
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
        match self.reload(&mut checks) {
            Ok(()) => {}
            // Tried again silently: a file may be half written, or a certificate valid from tomorrow on.
            Err(bad) if checks.reported.as_ref() == Some(&bad) => {}
            Err(bad) => {
                counter!(RELOADS, "outcome" => "refused").increment(1);
                error!(what = self.what, reason = %bad, "The changed certificate files cannot be used; the previous ones stay in use");
                checks.reported = Some(bad);
            }
        }
    }

    fn reload(&self, checks: &mut Checks) -> Result<(), BadFiles> {
        let now = read(&self.paths)?;
        let settled = checks.seen == now;
        checks.seen = now;
        if settled && checks.seen != checks.used {
            let (built, certificate) = (self.build)(&checks.seen)?;
            self.current.store(Arc::new(built));
            (checks.used, checks.reported) = (checks.seen.clone(), None);
            counter!(RELOADS, "outcome" => "used").increment(1);
            report(self.what, certificate, "Changed, and in use for new connections");
        }
        Ok(())
    }
}

fn report(what: &'static str, certificate: Option<Certificate>, event: &str) {
    let Some(Certificate { serial, expires, .. }) = certificate else { return };
    gauge!(EXPIRES, "for" => what).set(expires.as_second() as f64);
    info!(message = format_args!("{event}"), what, serial, %expires);
}

impl File {
    pub fn bad(&self, what: impl Into<String>) -> BadFiles {
        BadFiles::File { path: self.path.clone(), what: what.into() }
    }
}

fn read(paths: &[PathBuf]) -> Result<Vec<File>, BadFiles> {
    paths.iter().map(|path| read_one(path)).collect()
}

pub(crate) fn read_one(path: &Path) -> Result<File, BadFiles> {
    let mut text = Vec::new();
    let read = fs::File::open(path).and_then(|file| file.take(LARGEST).read_to_end(&mut text));
    match read {
        Ok(_) => Ok(File { path: path.to_owned(), text }),
        Err(error) => Err(BadFiles::File { path: path.to_owned(), what: format!("cannot be read: {error}") }),
    }
}
