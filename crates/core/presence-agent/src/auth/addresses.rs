//! Users with several addresses: a number, a name, and perhaps one in another domain. Billing knows them.
//!
//! The state of a user is stored under the main address. The log has the main address of each other one that was used, so that
//! the calls and programs that name another address find the user without billing.

use bytes::Bytes;
use placement::{PresentityKey, Slot};
use presence::package::Package;
use proto::v1;
use proto::v1::command::Kind;

use crate::agent::Agent;
use crate::agent::pending::{ClientRequest, Intent, Waiting};
use crate::auth::{Authorisation, AuthorisationRequest, Subject};
use crate::requests::responses::Refusal;
use crate::requests::subscribe::SubscribeKind;
use crate::shard::{Level, StoredDocuments};

impl Authorisation {
    /// Returns the main address of the requesting account.
    pub(crate) fn account<'a>(&'a self, question: &'a AuthorisationRequest) -> &'a str {
        self.identity.as_ref().map_or(&question.subject.account, |identity| identity.as_str())
    }
}

impl Agent {
    /// Returns the main address of a user, if this one is known as another.
    pub fn main_address(&self, key: PresentityKey) -> PresentityKey {
        let main =
            self.shard.presentity(&key).and_then(|held| held.documents.get(StoredDocuments::ADDRESS_OF));
        match main.and_then(|main| std::str::from_utf8(&main.document).ok()) {
            Some(main) => PresentityKey::restored(main),
            None => key,
        }
    }

    /// Returns whether a watcher may see this package of a presentity, alone or in a list. Both are main addresses.
    pub(crate) fn may_watch_package(&self, watcher: &str, presentity: &str, package: &Package) -> bool {
        !package.is_private || watcher == presentity || self.config.open
    }

    /// Checks that the sender may act for this presentity, and is the one in From.
    pub(super) fn check_identity(
        &self,
        client: &ClientRequest,
        intent: &Intent,
        question: &AuthorisationRequest,
        authorisation: &Authorisation,
    ) -> Result<(), Refusal> {
        if self.config.open {
            return Ok(());
        }
        let Subject { account: sent_as, presentity: requested, .. } = &question.subject;
        let account = authorisation.account(question);
        let presentity = authorisation.presentity.as_ref().map_or(requested.as_str(), PresentityKey::as_str);
        let domain = |address: &str| address.rsplit_once('@').map(|(_, domain)| domain.to_owned());
        let is_own = account == presentity;
        let may_act = is_own
            || match intent {
                Intent::Subscribe(subscribe) => {
                    self.may_watch_package(account, presentity, subscribe.package)
                }
                Intent::Message(_) => true,
                Intent::Publish(_) => {
                    let is_of_domain = domain(account) == domain(presentity);
                    authorisation.is_delegate || authorisation.publishes_for_domain && is_of_domain
                }
                Intent::Register(_) | Intent::Dial(_) | Intent::Observe(_) => false,
            };
        if !may_act {
            return Err(Refusal::Forbidden("Not Your Presentity"));
        }
        let is_publish_of_another = matches!(intent, Intent::Publish(_)) && !is_own;
        let sender = client.sender.as_ref().map_or("", PresentityKey::as_str);
        let is_known = authorisation.owns_watcher
            // The other group has passed on a message without asking who sent it.
            || client.main_address.is_some() && !matches!(intent, Intent::Message(_))
            || [account, sent_as].contains(&sender)
            || is_own && sender == requested
            || is_publish_of_another;
        if is_known { Ok(()) } else { self.authenticator.check_sender(client, account, &question.proof) }
    }

    /// Continues with the main address of the presentity. Returns it if the agent of another group has to continue.
    pub(super) fn use_main_address(
        &mut self,
        client: &ClientRequest,
        intent: &mut Intent,
        authorisation: &Authorisation,
    ) -> Option<PresentityKey> {
        let main = authorisation.presentity.as_ref().filter(|main| *main != intent.presentity())?;
        let is_list = matches!(intent, Intent::Subscribe(subscribe) if subscribe.is_list());
        if is_list || self.shard.level() < Level::SECOND {
            return None;
        }
        self.record_address(intent.presentity().clone(), main);
        if !self.config.holds(main) {
            return Some(main.clone());
        }
        self.set_presentity(client, intent, main);
        None
    }

    pub(crate) fn set_presentity(
        &mut self,
        client: &ClientRequest,
        intent: &mut Intent,
        main: &PresentityKey,
    ) {
        match intent {
            Intent::Subscribe(subscribe) => {
                if subscribe.kind != SubscribeKind::InDialog {
                    let from_tag = client.request.from().ok().and_then(|from| from.tag().map(str::to_owned));
                    let (slot, call_id) = (Slot::of(main), client.request.call_id());
                    subscribe.local_tag =
                        self.tags.dialog_tag(slot, &client.id, call_id, &from_tag.unwrap_or_default());
                }
                subscribe.presentity = main.clone();
            }
            Intent::Publish(publish) => publish.presentity = main.clone(),
            Intent::Register(register) => register.aor = main.clone(),
            Intent::Dial(dial) => dial.presentity = main.clone(),
            Intent::Message(message) => message.presentity = main.clone(),
            Intent::Observe(call) => call.presentity = main.clone(),
        }
    }

    /// Records the main address in the group of the other one.
    fn record_address(&mut self, other: PresentityKey, main: &PresentityKey) {
        let held = self.shard.presentity(&other);
        let held = held.and_then(|held| held.documents.get(StoredDocuments::ADDRESS_OF));
        if held.is_some_and(|held| held.document == main.as_str().as_bytes()) {
            return;
        }
        let set = v1::SetDocument {
            presentity: other.to_string(),
            name: StoredDocuments::ADDRESS_OF.to_owned(),
            document: Bytes::copy_from_slice(main.as_str().as_bytes()),
            replaces: held.map_or(0, |held| held.changed_at.0),
        };
        self.propose(Waiting::Address, Kind::SetDocument(set));
    }
}
