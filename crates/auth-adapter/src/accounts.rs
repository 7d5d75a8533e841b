//! Accounts as values: their names, secrets and rights, and the difference between two sets.
//!
//! A user has one main address, and may have aliases and a login name. Each of these names belongs to one account
//! only, because a manager may request an account by any of them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::{fmt, iter};

use placement::{BadAddress, PresentityKey};
use proto::v1::{AccountHolder, ListedAccount};

use crate::response::MAX_ADDRESSES;

/// All accounts of a file.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Accounts {
    /// By main address.
    by_address: BTreeMap<PresentityKey, Account>,
    /// The main address to which each other name belongs.
    main_addresses: BTreeMap<PresentityKey, PresentityKey>,
    /// The tenants in which a user approves watchers; see [`Account::tenant_or_domain`].
    approving: BTreeSet<(String, String)>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Account {
    /// The main address. `None`: the address in the request, because the back end does not know another one.
    pub address: Option<PresentityKey>,
    /// Aliases.
    pub addresses: BTreeSet<PresentityKey>,
    /// What managers send as account if a client uses the login name (see [`logins`]).
    pub logins: BTreeSet<PresentityKey>,
    pub secret: Secret,
    /// Every request is denied.
    pub blocked: bool,
    pub watchers: Watchers,
    /// In seconds; 0: as configured at the manager.
    pub max_expires: u32,
    /// At one time; 0: no limit.
    pub max_subscriptions: u32,
    /// Empty: the tenant of its domain.
    pub tenant: String,
    /// A PBX, which may publish for all users of its domain.
    pub publishes_for_domain: bool,
    /// Addresses of other users for whom this account may publish.
    pub publishes_for: BTreeSet<PresentityKey>,
    /// For the directory of people.
    pub holder: Option<Box<AccountHolder>>,
}

/// The secret by which a client authenticates.
#[derive(Clone, PartialEq)]
pub enum Secret {
    Password(String),
    /// H(username:realm:password) by algorithm, in lower-case hex; empty if unknown.
    Ha1s {
        md5: String,
        sha256: String,
        sha512_256: String,
    },
}

/// The users who may watch this one without approval, each by any address.
#[derive(Clone, Debug, PartialEq)]
pub enum Watchers {
    All,
    Only(BTreeSet<PresentityKey>),
}

/// The cached authorisations that are invalid after a change.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Changed {
    /// The accounts whose own rights changed, by all their names.
    pub accounts: BTreeSet<PresentityKey>,
    /// What an answer says about a presentity changed, and any account may have asked about that presentity.
    pub concerns_all: bool,
}

/// Why an account is refused.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum BadAccount {
    #[error(transparent)]
    Uri(#[from] BadAddress),
    #[error("account {} is defined twice", .0.uri())]
    Twice(PresentityKey),
    #[error("account {0} needs a `password` or an `ha1`")]
    NoSecret(String),
    #[error("account {0} has both a `password` and an `ha1`: keep one")]
    TwoSecrets(String),
    #[error("account {0} has an empty password")]
    EmptyPassword(String),
    #[error("the `ha1` of account {0} is neither MD5 (32 hex digits) nor SHA-256 (64)")]
    Ha1(String),
    #[error("account {0} has `allowed` without `approve = \"ask\"`: add that")]
    AllowedUnasked(String),
    #[error(
        "account {0} has a wildcard in `allowed`: write the addresses, or allow a domain by `vedette ctl policy`"
    )]
    AllowedDomain(String),
    #[error("{0}")]
    Range(String),
    #[error("the `tenant` of account {0} is longer than 64 bytes or contains control characters")]
    Tenant(String),
    #[error(
        "account {} cannot have {}, which is an address or the login of account {}: remove it from one of them",
        .account.uri(), .name.uri(), .taken_by.uri()
    )]
    Taken { name: PresentityKey, account: PresentityKey, taken_by: PresentityKey },
    #[error(
        "the `login` {login:?} of account {account} cannot be a username: write it as the phone sends it"
    )]
    Login { account: String, login: String },
    #[error(
        "account {account} cannot publish for {address:?}: write the addresses, or `publishes_for_domain = true` for its own domain"
    )]
    WholeDomain { account: String, address: String },
}

impl Accounts {
    /// Creates accounts from pairs of URI and password.
    pub fn from_pairs<U, P>(pairs: impl IntoIterator<Item = (U, P)>) -> Result<Accounts, BadAccount>
    where
        U: AsRef<str>,
        P: Into<String>,
    {
        let mut accounts = Accounts::default();
        for (uri, password) in pairs {
            accounts.add(uri.as_ref(), Account::with(Secret::password(uri.as_ref(), password.into())?))?;
        }
        Ok(accounts)
    }

    /// Returns the account with this address or login name.
    pub fn find(&self, name: &PresentityKey) -> Option<&Account> {
        self.by_address.get(self.main_address(name)?)
    }

    /// Returns the main address of the account with this name.
    fn main_address<'a>(&'a self, name: &'a PresentityKey) -> Option<&'a PresentityKey> {
        self.main_addresses.get(name).or_else(|| self.by_address.contains_key(name).then_some(name))
    }

    /// Returns whether a user of the account's tenant approves watchers.
    pub fn has_approval_around(&self, account: &Account) -> bool {
        !self.approving.is_empty() && self.approving.contains(&account.tenant_or_domain())
    }

    pub fn len(&self) -> usize {
        self.by_address.len()
    }

    pub fn is_empty(&self) -> bool {
        self.by_address.is_empty()
    }

    /// Returns every domain in which an account has an address, once.
    pub fn domains(&self) -> Vec<String> {
        let addresses =
            self.by_address.iter().flat_map(|(main, account)| iter::once(main).chain(&account.addresses));
        let domains: BTreeSet<_> = addresses.map(PresentityKey::domain).collect();
        domains.into_iter().map(str::to_owned).collect()
    }

    /// Returns the accounts in the order of their main addresses, from the account after `last`.
    pub(crate) fn after(
        &self,
        last: Option<&PresentityKey>,
    ) -> impl Iterator<Item = (&PresentityKey, &Account)> + use<'_> {
        self.by_address
            .range::<PresentityKey, _>((last.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded))
    }

    /// Returns each account that has one of these addresses or login names, or its main address in one of `domains`, once.
    pub(crate) fn listed_with(&self, uris: &[String], domains: &[String]) -> Vec<ListedAccount> {
        let names: Vec<_> = uris.iter().filter_map(|uri| PresentityKey::of(uri)).collect();
        let mut mains: BTreeSet<_> = names.iter().filter_map(|name| self.main_address(name)).collect();
        if !domains.is_empty() {
            let domains: BTreeSet<_> = domains.iter().map(String::as_str).collect();
            mains.extend(self.by_address.keys().filter(|main| domains.contains(main.domain())));
        }
        mains.into_iter().filter_map(|main| Some(self.by_address.get(main)?.listed(main))).collect()
    }

    /// Returns how many of these accounts are not among `others`.
    pub(crate) fn missing_in(&self, others: &Accounts) -> usize {
        self.by_address.keys().filter(|address| others.main_address(address).is_none()).count()
    }

    /// Adds an account with this main address. A name that belongs to another account is refused.
    pub(crate) fn add(&mut self, uri: &str, mut account: Account) -> Result<(), BadAccount> {
        let address = PresentityKey::read(uri)?;
        if self.by_address.contains_key(&address) {
            return Err(BadAccount::Twice(address));
        }
        account.address = Some(address.clone());
        let taken = account.names().find_map(|name| Some((name, self.main_address(name)?)));
        if let Some((name, taken_by)) = taken {
            return Err(BadAccount::Taken {
                name: name.clone(),
                account: address,
                taken_by: taken_by.clone(),
            });
        }
        let others = account.names().filter(|name| **name != address);
        self.main_addresses.extend(others.map(|name| (name.clone(), address.clone())));
        if account.watchers != Watchers::All {
            self.approving.insert(account.tenant_or_domain());
        }
        self.by_address.insert(address, account);
        Ok(())
    }

    /// Returns the accounts whose authorisation changed: changed accounts, and those that may watch more or fewer
    /// presentities.
    pub fn changed_since(&self, before: &Accounts) -> Changed {
        let mut changed = Changed::default();
        for address in self.by_address.keys().chain(before.by_address.keys()) {
            let (now, then) = (self.by_address.get(address), before.by_address.get(address));
            if now == then {
                continue;
            }
            changed.accounts.extend([now, then].into_iter().flatten().flat_map(Account::names).cloned());
            let (Some(now), Some(then)) = (now, then) else {
                // Managers ask again about the watchers of a named address. So a new account concerns the others only if it ends their marks.
                changed.concerns_all |= now.is_none_or(|new| new.watchers != Watchers::All);
                continue;
            };
            changed.concerns_all |= now.tenant != then.tenant || !now.names().eq(then.names());
            match (&now.watchers, &then.watchers) {
                (Watchers::Only(now), Watchers::Only(then)) => {
                    for watcher in now.symmetric_difference(then) {
                        changed.accounts.insert(watcher.clone());
                        let accounts = [self.find(watcher), before.find(watcher)].into_iter().flatten();
                        changed.accounts.extend(accounts.flat_map(Account::names).cloned());
                    }
                }
                (now, then) => changed.concerns_all |= now != then,
            }
        }
        changed
    }

    /// Returns the main addresses of the accounts whose password differs from that in `before`.
    pub fn with_new_password(&self, before: &Accounts) -> Vec<PresentityKey> {
        let changed = self.by_address.iter().filter(|(address, account)| {
            before.by_address.get(*address).is_some_and(|former| account.secret.differs_from(&former.secret))
        });
        changed.map(|(address, _)| address.clone()).collect()
    }

    /// Returns the names in `allowed` that no account has, in domains that have accounts.
    pub(crate) fn unknown_watchers(&self) -> BTreeSet<&PresentityKey> {
        let domains: BTreeSet<_> = self.by_address.keys().map(PresentityKey::domain).collect();
        let allowed = self.by_address.values().flat_map(|account| match &account.watchers {
            Watchers::Only(allowed) => Some(allowed),
            Watchers::All => None,
        });
        allowed
            .flatten()
            .filter(|name| domains.contains(name.domain()) && self.main_address(name).is_none())
            .collect()
    }

    /// Returns the main addresses of the accounts with more aliases than `max`.
    pub(crate) fn with_more_addresses(&self, max: usize) -> impl Iterator<Item = &PresentityKey> {
        self.by_address.iter().filter(move |(_, account)| account.addresses.len() > max).map(|(main, _)| main)
    }
}

/// Returns what managers send as account for a digest username: the username in the realm, which is one of the domains
/// of the user; and the username itself if it is a whole address, such as `alice@example.com`. The addresses of the user
/// are left out.
pub(crate) fn logins(
    username: &str,
    main: &PresentityKey,
    addresses: &BTreeSet<PresentityKey>,
) -> BTreeSet<PresentityKey> {
    let own_domain = username.rsplit_once('@').map(|(_, domain)| domain);
    let realms = iter::once(main).chain(addresses).map(PresentityKey::domain).chain(own_domain);
    let accounts = realms.filter_map(|realm| PresentityKey::of_username(username, realm, None));
    accounts.filter(|account| account != main && !addresses.contains(account)).collect()
}

impl Account {
    /// Returns an account without limits that every account may watch.
    pub fn with(secret: Secret) -> Account {
        let watchers = Watchers::All;
        Account {
            address: None,
            addresses: BTreeSet::new(),
            logins: BTreeSet::new(),
            secret,
            blocked: false,
            watchers,
            max_expires: 0,
            max_subscriptions: 0,
            tenant: String::new(),
            publishes_for_domain: false,
            publishes_for: BTreeSet::new(),
            holder: None,
        }
    }

    /// Returns the account with this main address as `AccountList` has it.
    pub(crate) fn listed(&self, address: &PresentityKey) -> ListedAccount {
        ListedAccount {
            address: address.uri(),
            addresses: self.addresses.iter().take(MAX_ADDRESSES).map(PresentityKey::uri).collect(),
            tenant: self.tenant.clone(),
            holder: self.holder.as_deref().cloned(),
        }
    }

    /// Returns the tenant and an empty domain, or without a tenant the domain of the main address.
    fn tenant_or_domain(&self) -> (String, String) {
        let address = self.address.as_ref().filter(|_| self.tenant.is_empty());
        (self.tenant.clone(), address.map_or("", PresentityKey::domain).to_owned())
    }

    /// Returns the known addresses and login names.
    pub fn names(&self) -> impl Iterator<Item = &PresentityKey> {
        self.address.iter().chain(&self.addresses).chain(&self.logins)
    }
}

impl Secret {
    /// Returns whether two secrets are known to be those of different passwords. A password that is replaced by its HA1 stays the same.
    fn differs_from(&self, other: &Secret) -> bool {
        match (self, other) {
            (Secret::Password(own), Secret::Password(other)) => own != other,
            (
                Secret::Ha1s { md5, sha256, sha512_256 },
                Secret::Ha1s { md5: other_md5, sha256: other_sha256, sha512_256: other_sha512_256 },
            ) => {
                let pairs = [(md5, other_md5), (sha256, other_sha256), (sha512_256, other_sha512_256)];
                pairs.iter().any(|(own, other)| !own.is_empty() && !other.is_empty() && own != other)
            }
            _ => false,
        }
    }

    pub(crate) fn password(uri: &str, password: String) -> Result<Secret, BadAccount> {
        if password.is_empty() {
            return Err(BadAccount::EmptyPassword(uri.to_owned()));
        }
        Ok(Secret::Password(password))
    }

    pub(crate) fn ha1(uri: &str, hex: &str) -> Result<Secret, BadAccount> {
        let digits = hex.bytes().all(|byte| byte.is_ascii_hexdigit());
        let hex = hex.to_ascii_lowercase();
        let none = String::new;
        match hex.len() {
            32 if digits => Ok(Secret::Ha1s { md5: hex, sha256: none(), sha512_256: none() }),
            64 if digits => Ok(Secret::Ha1s { md5: none(), sha256: hex, sha512_256: none() }),
            _ => Err(BadAccount::Ha1(uri.to_owned())),
        }
    }

    /// Returns whether the secret is empty.
    pub(crate) fn is_none(&self) -> bool {
        match self {
            Secret::Password(password) => password.is_empty(),
            Secret::Ha1s { md5, sha256, sha512_256 } => {
                md5.is_empty() && sha256.is_empty() && sha512_256.is_empty()
            }
        }
    }
}

/// Keeps secrets out of logs.
impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Secret::Password(_) => "Password(..)",
            Secret::Ha1s { .. } => "Ha1s(..)",
        })
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    fn key(user: &str) -> PresentityKey {
        PresentityKey::of(&format!("sip:{user}@lab.test")).unwrap()
    }

    fn pairs(pairs: &[(&str, &str)]) -> Accounts {
        let uris = pairs.iter().map(|(user, password)| (key(user).uri(), *password));
        Accounts::from_pairs(uris).unwrap()
    }

    /// An account with aliases and a login name.
    fn named(user: &str, others: &[&str], login: &str) -> Account {
        let addresses: BTreeSet<_> = others.iter().map(|user| key(user)).collect();
        let logins = logins(login, &key(user), &addresses);
        Account { addresses, logins, ..Account::with(Secret::Password("pw".into())) }
    }

    fn with(users: &[(&str, &[&str], &str)]) -> Result<Accounts, BadAccount> {
        let mut accounts = Accounts::default();
        for (user, others, login) in users {
            accounts.add(&key(user).uri(), named(user, others, login))?;
        }
        Ok(accounts)
    }

    fn asking(allowed: &[&str]) -> Accounts {
        let mut accounts = pairs(&[("alice", "a"), ("bob", "b")]);
        let alice = accounts.by_address.get_mut(&key("alice")).unwrap();
        alice.watchers = Watchers::Only(allowed.iter().map(|user| key(user)).collect());
        accounts
    }

    fn changed(users: &[&str]) -> Changed {
        Changed { accounts: users.iter().map(|user| key(user)).collect(), concerns_all: false }
    }

    fn changed_for_all(users: &[&str]) -> Changed {
        Changed { concerns_all: true, ..changed(users) }
    }

    #[test]
    fn an_account_is_found_by_any_spelling_of_its_address() {
        let accounts = Accounts::from_pairs([("sip:carol@Lab.test", "carolpw")]).unwrap();

        let carol = PresentityKey::of("sips:carol@lab.test:5061").unwrap();
        assert_eq!(accounts.find(&carol).unwrap().secret, Secret::Password("carolpw".into()));
    }

    #[test]
    fn a_name_that_needs_escapes_may_be_written_without_them() {
        for uri in ["sip:j\u{fc}rgen@lab.test", "sip:j%C3%BCrgen@lab.test", "ju\u{308}rgen@lab.test"] {
            let accounts = Accounts::from_pairs([(uri, "pw")]).unwrap();

            assert!(accounts.find(&key("j%C3%BCrgen")).is_some(), "{uri}");
        }
        let refusal = Accounts::from_pairs([("sip://alice@lab.test", "pw")]).unwrap_err().to_string();
        assert!(refusal.ends_with("write sip:alice@lab.test"), "{refusal}");
    }

    #[test]
    fn invalid_accounts_are_refused() {
        let refusal = |pairs: &[(&str, &str)]| Accounts::from_pairs(pairs.iter().copied()).unwrap_err();

        assert_matches!(refusal(&[("sip:alice@not a domain", "pw")]), BadAccount::Uri(_));
        assert_matches!(refusal(&[("sip:alice@lab.test", "")]), BadAccount::EmptyPassword(_));
        let twice = [("sip:alice@lab.test", "a"), ("sips:alice@LAB.test", "b")];
        assert_matches!(refusal(&twice), BadAccount::Twice(_));
    }

    #[test]
    fn debug_output_contains_no_secret() {
        let accounts = Accounts::from_pairs([("sip:alice@lab.test", "hunter2")]).unwrap();

        assert!(!format!("{accounts:?}").contains("hunter2"));
    }

    #[test]
    fn added_removed_and_changed_accounts_are_returned() {
        let before = pairs(&[("alice", "a"), ("bob", "b"), ("carol", "c")]);
        let after = pairs(&[("alice", "a"), ("bob", "new"), ("dave", "d")]);

        assert_eq!(after.changed_since(&before), changed_for_all(&["bob", "carol", "dave"]));
        assert_eq!(after.changed_since(&after.clone()), changed(&[]));
    }

    #[test]
    fn watchers_whose_approval_changed_are_returned() {
        assert_eq!(asking(&["bob", "dave"]).changed_since(&asking(&["bob"])), changed(&["alice", "dave"]));
    }

    #[test]
    fn a_change_of_the_approval_may_concern_all_accounts() {
        let open = pairs(&[("alice", "a"), ("bob", "b")]);

        assert_eq!(asking(&["bob"]).changed_since(&open), changed_for_all(&["alice"]));
        assert_eq!(open.changed_since(&asking(&["bob"])), changed_for_all(&["alice"]));
    }

    #[test]
    fn a_login_name_is_an_account_in_each_domain_of_its_user() {
        let number = PresentityKey::of("sip:+4930@acme.test").unwrap();
        for (login, expected) in [
            ("9901", vec!["9901@acme.test", "9901@lab.test"]),
            ("9901@lab.test", vec!["9901%40lab.test@acme.test", "9901@lab.test"]),
            ("ann@mail.test", vec!["ann%40mail.test@acme.test", "ann%40mail.test@lab.test", "ann@mail.test"]),
            ("sip:j\u{f6}rg", vec!["j%C3%B6rg@acme.test", "j%C3%B6rg@lab.test"]),
            ("ann@lab.test", vec!["ann%40lab.test@acme.test"]),
        ] {
            let logins = logins(login, &key("ann"), &[number.clone()].into());

            assert_eq!(logins.iter().map(PresentityKey::as_str).collect::<Vec<_>>(), expected);
        }
    }

    #[test]
    fn a_name_belongs_to_one_account() {
        let ann: (&str, &[&str], &str) = ("ann", &["101"], "9901");
        for (other, name) in [
            (("bob", &["101"][..], "bob"), "101"),
            (("bob", &["ann"], "bob"), "ann"),
            (("bob", &[], "9901"), "9901"),
            (("bob", &[], "101"), "101"),
            (("101", &[], "bob"), "101"),
            (("9901", &[], "bob"), "9901"),
        ] {
            for users in [[ann, other], [other, ann]] {
                let refusal = with(&users).unwrap_err();

                let BadAccount::Taken { name: taken, account, taken_by } = refusal else {
                    panic!("{refusal}")
                };
                assert_eq!((taken, taken_by, account), (key(name), key(users[0].0), key(users[1].0)));
            }
        }
        assert!(with(&[ann, ("bob", &["102", "bob"], "bob")]).is_ok());
    }

    #[test]
    fn a_changed_account_is_returned_with_all_its_names() {
        let ann = ("ann", &["101"][..], "9901");
        let before = with(&[ann, ("bob", &[], "bob")]).unwrap();
        let mut after = before.clone();
        after.by_address.get_mut(&key("ann")).unwrap().blocked = true;

        assert_eq!(after.changed_since(&before), changed(&["ann", "101", "9901"]));
        let without = with(&[("bob", &[], "bob")]).unwrap();
        assert_eq!(without.changed_since(&before), changed_for_all(&["ann", "101", "9901"]));
        let login = with(&[("ann", &["101"], "9902"), ("bob", &[], "bob")]).unwrap();
        assert_eq!(login.changed_since(&before), changed_for_all(&["ann", "101", "9901", "9902"]));
        let more = with(&[("ann", &["101", "102"], "9901"), ("bob", &[], "bob")]).unwrap();
        assert_eq!(more.changed_since(&before), changed_for_all(&["ann", "101", "102", "9901"]));
    }

    #[test]
    fn a_watcher_that_is_allowed_by_another_address_is_returned_with_all_its_names() {
        let allowing = |allowed: &[&str]| {
            let mut accounts = with(&[("ann", &["101"], "9901"), ("boss", &[], "boss")]).unwrap();
            let boss = accounts.by_address.get_mut(&key("boss")).unwrap();
            boss.watchers = Watchers::Only(allowed.iter().map(|user| key(user)).collect());
            accounts
        };

        let changes = allowing(&["101"]).changed_since(&allowing(&[]));

        assert_eq!(changes, changed(&["ann", "101", "9901", "boss"]));
    }

    #[test]
    fn a_new_account_concerns_no_other_account_unless_it_approves_watchers() {
        let before = pairs(&[("bob", "b")]);

        assert_eq!(pairs(&[("alice", "a"), ("bob", "b")]).changed_since(&before), changed(&["alice"]));
        assert_eq!(asking(&[]).changed_since(&before), changed_for_all(&["alice"]));
    }

    #[test]
    fn only_an_account_that_had_another_password_has_a_new_password() {
        let before = pairs(&[("alice", "a"), ("bob", "b")]);

        let after = pairs(&[("alice", "a"), ("bob", "new"), ("carol", "c")]);

        assert_eq!(after.with_new_password(&before), [key("bob")]);
    }

    #[test]
    fn an_address_that_an_account_loses_may_concern_all_accounts() {
        let before = with(&[("ann", &["101"], "ann"), ("bob", &[], "bob")]).unwrap();
        for after in [
            [("ann", &[][..], "ann"), ("bob", &["101"][..], "bob")],
            [("ann", &[], "ann"), ("bob", &[], "bob")],
            [("ann", &[], "ann"), ("101", &[], "101")],
            [("101", &["ann"], "101"), ("bob", &[], "bob")],
        ] {
            assert!(with(&after).unwrap().changed_since(&before).concerns_all, "{after:?}");
        }
    }

    #[test]
    fn a_change_of_the_file_invalidates_every_answer_that_it_changes() {
        let (ann, bob) = (("ann", &["101"][..], "9901"), ("bob", &[][..], "bob"));
        let edited = |edit: fn(&mut Account)| {
            let mut accounts = with(&[ann, bob]).unwrap();
            edit(accounts.by_address.get_mut(&key("ann")).unwrap());
            accounts
        };
        let files = [
            edited(|_| {}),
            edited(|ann| ann.tenant = "acme".into()),
            edited(|ann| ann.secret = Secret::Password("new".into())),
            edited(|ann| ann.blocked = true),
            edited(|ann| ann.publishes_for = [key("bob")].into()),
            edited(|ann| ann.watchers = Watchers::Only([].into())),
            edited(|ann| ann.watchers = Watchers::Only([key("bob")].into())),
            with(&[bob]).unwrap(),
            with(&[ann, bob, ("102", &[], "102")]).unwrap(),
            with(&[ann, ("bob", &["102"], "bob")]).unwrap(),
            with(&[("ann", &[], "9901"), ("bob", &["101"], "bob")]).unwrap(),
            with(&[("ann", &[], "9901"), bob, ("101", &[], "101")]).unwrap(),
        ];
        let names = ["ann", "101", "9901", "bob", "102"];
        let answers = |accounts: &Accounts, account: &str| {
            let questions = ["SUBSCRIBE", "PUBLISH"].into_iter().flat_map(|method| {
                names.map(|presentity| proto::v1::AuthoriseRequest {
                    account: key(account).uri(),
                    method: method.into(),
                    presentity: key(presentity).uri(),
                    ..Default::default()
                })
            });
            let requests =
                questions.map(|question| crate::request::AuthorisationRequest::of(question).unwrap());
            let answer = |request| crate::account_rules::authorise_by(accounts, &request, Default::default());
            requests.map(answer).collect::<Vec<_>>()
        };

        for (before, after) in files.iter().flat_map(|before| files.iter().map(move |after| (before, after)))
        {
            let changed = after.changed_since(before);

            for name in names.into_iter().filter(|name| !changed.accounts.contains(&key(name))) {
                let mut pairs =
                    names.iter().cycle().zip(answers(before, name).into_iter().zip(answers(after, name)));
                let is_same =
                    pairs.all(|(about, (old, new))| old == new || changed.accounts.contains(&key(about)));
                assert!(is_same || changed.concerns_all, "{name}: {before:?} to {after:?}");
            }
        }
        assert_eq!(files[2].changed_since(&files[0]), changed(&["ann", "101", "9901"]), "a password");
    }

    #[test]
    fn an_account_with_another_main_address_is_not_missing() {
        let before = with(&[("9901", &[], "9901"), ("bob", &[], "bob")]).unwrap();
        let after = with(&[("ann", &["101"], "9901")]).unwrap();

        assert_eq!(before.missing_in(&after), 1);
        assert_eq!(after.domains(), ["lab.test"]);
    }
}
