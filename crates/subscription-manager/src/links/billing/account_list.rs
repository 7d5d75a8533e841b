//! Reads billing's list of accounts (`AccountList` in `auth.proto`), and collects the reports that say which part of it has changed.

use std::collections::BTreeSet;
use std::time::Duration;

use parking_lot::Mutex;
use placement::PresentityKey;
use presence_agent::auth::Invalidated;
use prost::Message as _;
use proto::v1::{AuthoriseResponse, ListAccountsRequest, ListedAccount, ListedAccounts};
use rpc::v1::account_list_client::AccountListClient;
use tokio::time::timeout;
use tonic::{Code, Status};
use tracing::debug;

use super::AuthLink;
use super::adapters::Adapter;

/// The time for each piece of a list; longer than an adapter waits for billing.
const PIECE_TIMEOUT: Duration = Duration::from_secs(40);
/// The addresses in one request, as in `auth.proto`. Above: the whole list is requested.
const MAX_CHANGED: usize = 1_000;
/// The memory of a list for each person that the catalogue may have, and at least in all.
const BYTES_PER_ACCOUNT: usize = 1_024;
const MIN_BYTES: usize = 16 << 20;
/// The accounts that wait for the supplier of people. Above: billing names them again with later answers.
const MAX_NAMED_ACCOUNTS: usize = 10_000;

#[derive(Default)]
pub struct ReceivedList {
    pub accounts: Vec<ListedAccount>,
    /// It has only the accounts with the requested addresses.
    pub is_partial: bool,
    /// A piece lacks `has_whole_domains`.
    may_lack_domains: bool,
    /// The memory of `accounts`, roughly.
    bytes: usize,
}

/// What billing has reported since the last [`Self::take`].
#[derive(Default)]
pub struct AccountChanges(Mutex<Option<ChangedAccounts>>);

#[derive(Debug, PartialEq)]
pub enum ChangedAccounts {
    Named(BTreeSet<PresentityKey>),
    All,
}

impl AuthLink {
    /// Returns the accounts that answers have named since the last call.
    pub fn take_accounts(&self) -> Vec<ListedAccount> {
        std::mem::take(&mut *self.named_accounts.lock()).into_values().collect()
    }

    /// `account` is the one in the question, which may be a login.
    pub(super) fn note_account(&self, account: String, answer: &AuthoriseResponse) {
        let Some(holder) = answer.holder.clone().filter(|_| !answer.unknown_account) else { return };
        let address = if answer.identity.is_empty() { account } else { answer.identity.clone() };
        let mut named_accounts = self.named_accounts.lock();
        let addresses = answer.addresses.clone();
        let tenant = answer.tenant.clone();
        if named_accounts.len() < MAX_NAMED_ACCOUNTS {
            named_accounts
                .insert(address.clone(), ListedAccount { address, addresses, tenant, holder: Some(holder) });
        }
    }

    /// Returns all accounts; `None` if the adapter or billing has no list.
    pub async fn accounts(&self, max: usize) -> Result<Option<Vec<ListedAccount>>, Status> {
        Ok(self.list(&[], max).await?.map(|list| list.accounts))
    }

    /// Returns the accounts with these addresses, or all accounts if the adapter or billing lists no parts, or if `changed` is empty.
    pub async fn list(&self, changed: &[PresentityKey], max: usize) -> Result<Option<ReceivedList>, Status> {
        let mut read = self.read_list(changed, Vec::new(), max).await;
        // A server that selects the accounts and forgets `is_partial` would hide all other people. So short a list is cheap to repeat.
        let may_be_part = |list: &ReceivedList| !list.is_partial && list.accounts.len() <= changed.len();
        if !changed.is_empty() && read.as_ref().is_ok_and(may_be_part) {
            debug!(
                "A list that is not marked as partial has no more accounts than were requested, so all are requested"
            );
            read = self.read_list(&[], Vec::new(), max).await;
        }
        match read {
            Ok(list) => Ok(Some(list)),
            Err(status) if status.code() == Code::Unimplemented => Ok(None),
            Err(status) => {
                Err(Status::unavailable(format!("the accounts cannot be listed: {}", status.message())))
            }
        }
    }

    /// Returns the accounts with these addresses and all accounts of `domains`; `None` if billing does not say that its part has them all.
    pub async fn list_domains(
        &self,
        changed: &[PresentityKey],
        domains: Vec<String>,
        max: usize,
    ) -> Result<Option<Vec<ListedAccount>>, Status> {
        let list = self.read_list(changed, domains, max).await?;
        Ok(list.has_whole_domains().then_some(list.accounts))
    }

    async fn read_list(
        &self,
        changed: &[PresentityKey],
        domains: Vec<String>,
        max: usize,
    ) -> Result<ReceivedList, Status> {
        let request =
            ListAccountsRequest { accounts: changed.iter().map(PresentityKey::uri).collect(), domains };
        let mut failure = Status::unavailable("no auth-adapter is known");
        for adapter in self.adapters.in_turn() {
            match ReceivedList::read(&adapter, request.clone(), max).await {
                // A status with a source was made by the client: the connection failed. The name of the adapters has the address of
                // a lost host for a while, and the list would fail although other adapters work.
                Err(status) if std::error::Error::source(&status).is_some() => {
                    adapter.record_result(false);
                    failure = status;
                }
                read => return read,
            }
        }
        Err(failure)
    }
}

impl ReceivedList {
    async fn read(
        adapter: &Adapter,
        request: ListAccountsRequest,
        max: usize,
    ) -> Result<ReceivedList, Status> {
        let is_for_all = request.accounts.is_empty();
        let late = |_| Status::unavailable("the auth-adapter does not answer");
        let mut client = AccountListClient::new(adapter.channel.channel());
        let mut pieces =
            timeout(PIECE_TIMEOUT, client.list_accounts(request)).await.map_err(late)??.into_inner();
        let mut list = ReceivedList::default();
        while let Some(piece) = timeout(PIECE_TIMEOUT, pieces.message()).await.map_err(late)?? {
            list.add(piece, max)?;
        }
        if list.is_partial && is_for_all {
            return Err(Status::internal(
                "billing has answered the request for all accounts with a partial list",
            ));
        }
        Ok(list)
    }

    fn has_whole_domains(&self) -> bool {
        self.is_partial && !self.may_lack_domains
    }

    /// One partial piece makes the list partial, because a complete list hides the people whom it lacks.
    fn add(&mut self, piece: ListedAccounts, max: usize) -> Result<(), Status> {
        let aliases: usize = piece.accounts.iter().map(|account| account.addresses.len()).sum();
        self.bytes += piece.encoded_len() + aliases * size_of::<String>();
        self.is_partial |= piece.is_partial;
        self.may_lack_domains |= !piece.has_whole_domains;
        self.accounts.extend(piece.accounts);
        if self.accounts.len() > max || self.bytes > max.saturating_mul(BYTES_PER_ACCOUNT).max(MIN_BYTES) {
            return Err(crate::refusals::full("people", max));
        }
        Ok(())
    }
}

impl AccountChanges {
    pub fn note(&self, report: &Invalidated) {
        let mut changed = self.0.lock();
        let changed = changed.get_or_insert_with(|| ChangedAccounts::Named(BTreeSet::new()));
        if let (ChangedAccounts::Named(known), Invalidated::Accounts(named)) = (&mut *changed, report) {
            known.extend(named.iter().take(MAX_CHANGED + 1).cloned());
            if known.len() <= MAX_CHANGED && named.len() <= MAX_CHANGED {
                return;
            }
        }
        *changed = ChangedAccounts::All;
    }

    pub fn take(&self) -> Option<ChangedAccounts> {
        self.0.lock().take()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_add_up_until_they_are_taken_and_too_many_names_mean_all_accounts() {
        let changes = AccountChanges::default();
        let keys = |users: std::ops::Range<usize>| {
            users.map(|user| PresentityKey::restored(&format!("{user}@lab.test")))
        };
        let after = |reports: &[Invalidated]| {
            reports.iter().for_each(|report| changes.note(report));
            changes.take()
        };
        let named = |users| Invalidated::Accounts(keys(users).collect());

        assert_eq!(after(&[named(0..2), named(1..3)]), Some(ChangedAccounts::Named(keys(0..3).collect())));
        assert_eq!(after(&[]), None);
        assert_eq!(after(&[Invalidated::Gap, named(0..1)]), Some(ChangedAccounts::All));
        assert_eq!(after(&[named(0..1), named(1..MAX_CHANGED + 1)]), Some(ChangedAccounts::All));
    }

    #[test]
    fn one_partial_piece_makes_a_list_partial() {
        let mut list = ReceivedList::default();

        for is_partial in [false, true, false] {
            list.add(ListedAccounts { accounts: Vec::new(), is_partial, has_whole_domains: false }, 10)
                .unwrap();
        }

        assert!(list.is_partial);
    }

    #[test]
    fn a_part_has_whole_domains_only_if_each_piece_says_so() {
        for (pieces, expected) in [(&[true, true][..], true), (&[false, true], false), (&[], false)] {
            let mut list = ReceivedList::default();

            for &has_whole_domains in pieces {
                list.add(ListedAccounts { accounts: Vec::new(), is_partial: true, has_whole_domains }, 10)
                    .unwrap();
            }

            assert_eq!(list.has_whole_domains(), expected, "{pieces:?}");
        }
    }

    #[test]
    fn a_list_of_few_but_huge_accounts_is_refused() {
        let account = ListedAccount { tenant: "x".repeat(MIN_BYTES / 2), ..ListedAccount::default() };
        let piece = ListedAccounts { accounts: vec![account], ..ListedAccounts::default() };
        let mut list = ReceivedList::default();

        assert!(list.add(piece.clone(), 10).is_ok() && list.add(piece, 10).is_err());
    }
}
