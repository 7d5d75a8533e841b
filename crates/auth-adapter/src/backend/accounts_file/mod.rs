//! The accounts file as a back end: authorises from memory, and reloads the file when it changes.
//!
//! A changed file is read once two consecutive checks find the same version, because it may still be being written.
//! An invalid file changes nothing. A file that has lost more than a tenth of its accounts may be an incomplete copy:
//! it is used once it has contained the same accounts for [`SETTLED`], even if it was written again meanwhile.

mod format;

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
pub use format::LoadError;
use format::Loaded;
use futures_util::{StreamExt, stream};
use parking_lot::Mutex;
use proto::v1::{AuthoriseResponse, Health, ListAccountsRequest, ListedAccounts};
use runtime::{spawn_blocking, unix_millis};
use tokio::sync::mpsc;
use tokio::time::{Instant, MissedTickBehavior, interval};
use tonic::Status;
use tracing::{error, info, warn};

use super::{AccountChange, AccountPieces, Backend, BillingFailure, MAX_LISTED};
use crate::accounts::{Accounts, Changed};
use crate::request::AuthorisationRequest;
use crate::response::MAX_ADDRESSES;
use crate::{account_rules, metrics};

/// The interval of the checks. A change is applied after two of them at most.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// The time for which a file that has lost many accounts must contain the same ones. A copy in progress adds some
/// sooner.
const SETTLED: Duration = Duration::from_secs(10);
/// Names in one invalidation. A change of more names invalidates all accounts.
const MAX_NAMED: usize = 10_000;
/// Domains that one line of the log names.
const MAX_DOMAINS: usize = 10;

pub struct AccountsFile {
    accounts: ArcSwap<Accounts>,
    file: Option<Watched>,
    /// The time for which managers may cache an answer.
    life: Duration,
    /// The served domains; empty if unknown.
    served: ArcSwap<Vec<String>>,
    health: Mutex<Health>,
}

struct Watched {
    path: PathBuf,
    /// The version of the file that the accounts were read from.
    loaded_version: Version,
}

/// The results of the checks of a file.
struct FileChecks {
    /// The last version that was used or refused.
    loaded_version: Version,
    seen: Version,
    /// Accounts that were read but are not used yet, because many are missing.
    shrunk: Option<Shrunk>,
}

struct Shrunk {
    version: Version,
    accounts: Accounts,
    /// The time at which these accounts were first read.
    since: Instant,
}

/// The time of the last change, also of its owner and mode, and the length; `None` while there is no file.
type Version = Option<((i64, i64), u64)>;

impl AccountsFile {
    /// Uses accounts that never change.
    pub fn fixed(accounts: Accounts, life: Duration) -> AccountsFile {
        let health = Mutex::new(Health { last_success: unix_millis(), ..Health::default() });
        AccountsFile {
            accounts: ArcSwap::from_pointee(accounts),
            file: None,
            life,
            served: ArcSwap::default(),
            health,
        }
    }

    /// Reads the file. `served`: the domains of the settings; the log names the other domains.
    pub fn open(path: PathBuf, life: Duration, served: Vec<String>) -> Result<AccountsFile, LoadError> {
        let loaded_version = version(&path);
        let loaded = format::load(&path, &served)?;
        let served = ArcSwap::from_pointee(served);
        let opened = AccountsFile { served, ..AccountsFile::fixed(Accounts::default(), life) };
        opened.log_warnings(&loaded);
        opened.accounts.store(Arc::new(loaded.accounts));
        Ok(AccountsFile { file: Some(Watched { path, loaded_version }), ..opened })
    }

    /// Reads the file. Logs an error.
    async fn load(&self, path: &Path) -> Option<Loaded> {
        let (file, served) = (path.to_owned(), self.served.load_full());
        match spawn_blocking(move || format::load(&file, &served)).await.ok()? {
            Ok(loaded) => Some(loaded),
            Err(error) => {
                error!(%error, "The changed accounts file cannot be used: the previous accounts stay in use");
                metrics::reloaded(false);
                self.health
                    .lock()
                    .failed(unix_millis(), format!("the previous accounts stay in use: {error}"));
                None
            }
        }
    }

    /// Uses the new accounts. Returns the changes; named accounts come first, because managers check them sooner.
    fn replace(&self, loaded: Loaded) -> impl Iterator<Item = AccountChange> + use<> {
        self.log_warnings(&loaded);
        let Changed { accounts: named, concerns_all } = loaded.accounts.changed_since(&self.accounts.load());
        let has_new = loaded.accounts.missing_in(&self.accounts.load()) > 0;
        let passwords = loaded.accounts.with_new_password(&self.accounts.load());
        let passwords: Vec<_> =
            passwords.chunks(MAX_NAMED).map(|named| AccountChange::Passwords(named.to_vec())).collect();
        info!(accounts = loaded.accounts.len(), changed = named.len(), "The accounts file was read again");
        metrics::reloaded(true);
        self.accounts.store(Arc::new(loaded.accounts));
        let is_named = (1..=MAX_NAMED).contains(&named.len());
        let all = (concerns_all || named.len() > MAX_NAMED).then_some(AccountChange::All);
        is_named
            .then(|| AccountChange::Accounts(named.into_iter().collect()))
            .into_iter()
            .chain(all.or(has_new.then_some(AccountChange::Added)))
            .chain(passwords)
    }

    fn log_warnings(&self, loaded: &Loaded) {
        let mut warnings = loaded.warnings.clone();
        if let Some(account) = loaded.accounts.with_more_addresses(MAX_ADDRESSES).next() {
            warnings.push(format!(
                "{account} has more than {MAX_ADDRESSES} aliases, so rules that name one of the others do not apply to it: name its main address in rules"
            ));
        }
        let mut unserved = loaded.accounts.domains();
        let served = self.served.load();
        unserved.retain(|domain| !served.contains(domain));
        if !served.is_empty() && !unserved.is_empty() {
            let more = if unserved.len() > MAX_DOMAINS { " and more" } else { "" };
            unserved.truncate(MAX_DOMAINS);
            // No warning: only the managers know the domains of added tenants, and their status names the domains that are not served.
            info!(
                domains = format!("{}{more}", unserved.join(", ")),
                "The accounts file has domains beyond the settings; `vedette ctl tenant list` shows which domains are served"
            );
        }
        for warning in &warnings {
            warn!(message = format!("The accounts file: {warning}"));
        }
        self.health.lock().succeeded(unix_millis(), warnings);
    }
}

impl FileChecks {
    /// Records the version that a check found. Returns whether to read the file now.
    fn should_read(&mut self, found: Version, now: Instant) -> bool {
        if found != self.seen {
            self.seen = found;
            return false;
        }
        let is_due = |shrunk: &Shrunk| shrunk.version != found || shrunk.has_settled(now);
        found != self.loaded_version && self.shrunk.as_ref().is_none_or(is_due)
    }
}

impl Shrunk {
    fn has_settled(&self, now: Instant) -> bool {
        now.duration_since(self.since) >= SETTLED
    }
}

/// Returns the domains of the accounts in a file.
pub fn domains_in(path: &Path) -> Result<Vec<String>, LoadError> {
    Ok(format::load(path, &[])?.accounts.domains())
}

#[tonic::async_trait]
impl Backend for AccountsFile {
    fn reports_changes(&self) -> bool {
        true
    }

    fn health(&self) -> Option<Health> {
        Some(self.health.lock().clone())
    }

    async fn authorise(
        &self,
        request: &AuthorisationRequest,
        _: Duration,
    ) -> Result<AuthoriseResponse, BillingFailure> {
        Ok(account_rules::authorise_by(&self.accounts.load(), request, self.life))
    }

    fn set_domains(&self, served: Vec<String>) {
        if **self.served.load() != served {
            self.served.store(Arc::new(served));
        }
    }

    async fn list(&self, request: ListAccountsRequest) -> Result<AccountPieces, Status> {
        if (1..=MAX_LISTED).contains(&request.accounts.len()) {
            let accounts = self.accounts.load().listed_with(&request.accounts, &request.domains);
            // A domain may have more accounts than one piece.
            if accounts.len() <= MAX_LISTED {
                let has_whole_domains = !request.domains.is_empty();
                let piece = ListedAccounts { accounts, is_partial: true, has_whole_domains };
                return Ok(stream::iter([Ok(piece)]).boxed());
            }
        }
        // All pieces are of one version of the file.
        let (accounts, mut last) = (self.accounts.load_full(), None);
        let pieces = std::iter::from_fn(move || {
            let piece: Vec<_> = accounts.after(last.as_ref()).take(MAX_LISTED).collect();
            let listed = piece.iter().map(|(address, account)| account.listed(address)).collect();
            last = Some(piece.last()?.0.clone());
            Some(Ok(ListedAccounts { accounts: listed, ..ListedAccounts::default() }))
        });
        Ok(stream::iter(pieces).boxed())
    }

    async fn follow(&self, changes: mpsc::Sender<AccountChange>) {
        let Some(Watched { path, loaded_version }) = &self.file else { return };
        let mut file = FileChecks { loaded_version: *loaded_version, seen: *loaded_version, shrunk: None };
        let mut checks = interval(CHECK_INTERVAL);
        checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut served = self.served.load_full();
        loop {
            checks.tick().await;
            // The warnings depend on the served domains, and so do the addresses of a sheet without domains.
            if !Arc::ptr_eq(&served, &self.served.load()) {
                served = self.served.load_full();
                file.loaded_version = None;
            }
            let checked = path.clone();
            let Ok(found) = spawn_blocking(move || version(&checked)).await else { return };
            if !file.should_read(found, Instant::now()) {
                continue;
            }
            let Some(loaded) = self.load(path).await else {
                (file.loaded_version, file.shrunk) = (found, None);
                continue;
            };
            let missing = self.accounts.load().missing_in(&loaded.accounts);
            if missing * 10 > self.accounts.load().len() {
                let now = Instant::now();
                let Some(shrunk) = file.shrunk.as_mut().filter(|shrunk| shrunk.accounts == loaded.accounts)
                else {
                    warn!(
                        message = format_args!(
                            "More than a tenth of the accounts are missing in the accounts file: it is used in {} s unless it changes",
                            SETTLED.as_secs()
                        ),
                        missing
                    );
                    file.shrunk = Some(Shrunk { version: found, accounts: loaded.accounts, since: now });
                    continue;
                };
                shrunk.version = found;
                if !shrunk.has_settled(now) {
                    continue;
                }
            }
            (file.loaded_version, file.shrunk) = (found, None);
            for change in self.replace(loaded) {
                if changes.send(change).await.is_err() {
                    return;
                }
            }
        }
    }
}

fn version(path: &Path) -> Version {
    let found = std::fs::metadata(path).ok()?;
    Some(((found.ctime(), found.ctime_nsec()), found.len()))
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::time::SystemTime;

    use placement::PresentityKey;

    use super::*;

    const ALICE: &str = "[[account]]\nuri = \"sip:alice@lab.test\"\npassword = \"a\"\n";
    const BOB: &str = "[[account]]\nuri = \"sip:bob@lab.test\"\npassword = \"b\"\n";

    struct Following {
        path: tempfile::TempPath,
        accounts: Arc<AccountsFile>,
        changes: mpsc::Receiver<AccountChange>,
    }

    impl Following {
        fn of(text: &str) -> Following {
            let mut file = tempfile::NamedTempFile::new().unwrap();
            file.write_all(text.as_bytes()).unwrap();
            let path = file.into_temp_path();
            let accounts =
                Arc::new(AccountsFile::open(path.to_path_buf(), Duration::ZERO, Vec::new()).unwrap());
            let (tell, changes) = mpsc::channel(8);
            let followed = accounts.clone();
            tokio::spawn(async move { followed.follow(tell).await });
            Following { path, accounts, changes }
        }

        fn write(&self, text: &str) {
            std::fs::write(&self.path, text).unwrap();
        }

        /// Returns the next accounts that are named.
        async fn change(&mut self) -> Vec<String> {
            loop {
                if let AccountChange::Accounts(named) = self.changes.recv().await.unwrap() {
                    return named.iter().map(PresentityKey::uri).collect();
                }
            }
        }
    }

    // With a paused clock, timers fire as soon as all tasks are idle.
    #[tokio::test(start_paused = true)]
    async fn only_added_changed_and_removed_accounts_are_reported() {
        let mut file = Following::of(ALICE);

        file.write(&format!("{ALICE}{BOB}"));
        assert_eq!(file.change().await, ["sip:bob@lab.test"]);
        file.write(&format!("{ALICE}{BOB}blocked = true\n"));
        assert_eq!(file.change().await, ["sip:bob@lab.test"]);
        file.write(&format!("{BOB}blocked = true\n"));
        assert_eq!(file.change().await, ["sip:alice@lab.test"]);

        assert_eq!(file.accounts.accounts.load().len(), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn a_changed_account_is_reported_by_all_its_names() {
        let names = "login = \"9901\"\naddresses = [\"sip:+4930@lab.test\"]\n";
        let mut file = Following::of(&format!("{BOB}{ALICE}{names}"));

        file.write(&format!("{BOB}{ALICE}{names}blocked = true\n"));

        assert_eq!(file.change().await, ["sip:+4930@lab.test", "sip:9901@lab.test", "sip:alice@lab.test"]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_changed_name_is_reported_as_a_changed_account() {
        let mut file = Following::of(&format!("{BOB}{ALICE}name = \"Alice Berg\"\n"));

        file.write(&format!("{BOB}{ALICE}name = \"Alice Stone\"\n"));

        assert_eq!(file.change().await, ["sip:alice@lab.test"]);
    }

    #[tokio::test]
    async fn every_account_is_listed_once_in_pieces() {
        let pairs = (0..=2 * MAX_LISTED).map(|number| (format!("sip:{number}@lab.test"), "pw"));
        let file = AccountsFile::fixed(Accounts::from_pairs(pairs).unwrap(), Duration::ZERO);

        let pieces: Vec<_> =
            file.list(Default::default()).await.unwrap().map(|piece| piece.unwrap().accounts).collect().await;

        assert_eq!(pieces.iter().map(Vec::len).collect::<Vec<_>>(), [MAX_LISTED, MAX_LISTED, 1]);
        assert!(pieces.concat().is_sorted_by(|one, next| one.address < next.address));
    }

    #[tokio::test]
    async fn an_invalid_file_changes_nothing() {
        let mut file = Following::of(ALICE);

        file.write("[[account]]\nuri = 7\n");
        assert!(file.accounts.load(&file.path).await.is_none());
        assert!(file.accounts.health().unwrap().is_failing());
        std::fs::remove_file(&file.path).unwrap();
        assert!(file.accounts.load(&file.path).await.is_none());
        assert_eq!(file.accounts.accounts.load().len(), 1);

        file.write(&format!("{ALICE}{BOB}"));
        assert_eq!(file.change().await, ["sip:bob@lab.test"]);
    }

    #[tokio::test]
    async fn an_account_that_begins_to_require_approval_invalidates_all() {
        let mut file = Following::of(ALICE);

        file.write(&format!("{ALICE}approve = \"ask\"\n"));

        assert_eq!(file.change().await, ["sip:alice@lab.test"]);
        assert_eq!(file.changes.recv().await, Some(AccountChange::All));
    }

    #[tokio::test(start_paused = true)]
    async fn a_file_that_lost_many_accounts_is_used_after_a_delay() {
        let mut file = Following::of(&format!("{ALICE}{BOB}"));
        let written = Instant::now();

        file.write(ALICE);

        assert_eq!(file.change().await, ["sip:bob@lab.test"]);
        assert!(written.elapsed() >= SETTLED, "{:?}", written.elapsed());
    }

    #[tokio::test(start_paused = true)]
    async fn rewriting_the_same_accounts_does_not_delay_their_use() {
        let mut file = Following::of(&format!("{ALICE}{BOB}"));
        let (path, began) = (file.path.to_path_buf(), Instant::now());
        let written = async {
            for second in (0..60).step_by(3) {
                std::fs::write(&path, ALICE).unwrap();
                let modified = SystemTime::UNIX_EPOCH + Duration::from_secs(second);
                std::fs::File::options().write(true).open(&path).unwrap().set_modified(modified).unwrap();
                tokio::time::sleep(Duration::from_millis(3_100)).await;
            }
        };

        tokio::select! {
            changed = file.change() => assert_eq!(changed, ["sip:bob@lab.test"]),
            () = written => panic!("the file is never used"),
        }

        assert!((SETTLED..SETTLED * 2).contains(&began.elapsed()), "{:?}", began.elapsed());
    }

    #[tokio::test(start_paused = true)]
    async fn a_file_that_is_written_in_two_parts_removes_no_account() {
        let mut file = Following::of(&format!("{ALICE}{BOB}"));

        file.write(BOB);
        tokio::time::sleep(SETTLED / 2).await;
        assert_eq!(file.accounts.accounts.load().len(), 2);
        file.write(&format!("{BOB}{ALICE}blocked = true\n"));

        assert_eq!(file.change().await, ["sip:alice@lab.test"]);
        assert_eq!(file.accounts.accounts.load().len(), 2);
    }
}
