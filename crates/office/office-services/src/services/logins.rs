//! The gRPC service `Logins`: the passwords of the pages, invitations, and single sign-on. The crate `logins` has the rules.

use std::sync::LazyLock;
use std::time::Duration;

use bytes::Bytes;
use catalogue::{Maker, Tenancy, domain_of};
use connectors::guard::GuardedClient;
use logins::{LoginRefusal, Providers, Workers};
use placement::PresentityKey;
use presence_agent::api::Write;
use prost::Message as _;
use proto::v1::catalogue_change::Kind;
use proto::v1::{self, AuditEntry, Holder, LoginState, Person};
use rpc::RpcResult;
use rpc::v1::logins_server::Logins;
use sip::Secret;
use subscription_manager::office::{is_blocked, seal, unseal, write_of};
use tonic::{Code, Request, Response, Status};
use tracing::warn;

use crate::state::{OfficeApi, OfficeLink};

/// The time that a user has at the provider, in milliseconds.
const LOGIN_TIME: u64 = 10 * 60 * 1_000;
/// For all requests of one step.
const PROVIDER_TIME: Duration = Duration::from_millis(3_800);

/// Their limits protect the process, so all managers of a process share them.
static WORKERS: LazyLock<Workers> = LazyLock::new(Workers::default);
static PROVIDERS: LazyLock<Providers> = LazyLock::new(Providers::default);

#[derive(Clone)]
pub struct LoginsService {
    pub(super) link: OfficeLink,
    /// Encrypts the state of a log-in. It differs from the key of sessions, so that the proof of a session never opens as such a state.
    pub(super) state_key: Secret,
}

impl Logins for LoginsService {
    async fn check_password(&self, request: Request<v1::CheckPasswordRequest>) -> RpcResult<Holder> {
        let tenancy = self.link.catalogue().newest().await?;
        let person = proven(&tenancy, request.into_inner()).await?;
        self.admitted(&tenancy, &person).await.map(Response::new)
    }

    async fn set_password(&self, request: Request<v1::SetPasswordRequest>) -> RpcResult<Holder> {
        let write = write_of(&request);
        let tenancy = self.link.catalogue().newest().await?;
        let v1::SetPasswordRequest { invitation, present, password } = request.into_inner();
        let person = match present.filter(|_| invitation.is_empty()) {
            Some(present) => {
                let address = present.account.clone();
                // A person of another tenant may have this address as the mail address.
                let person =
                    Some(proven(&tenancy, present).await?).filter(|person| person.address == address);
                person.ok_or_else(|| status(LoginRefusal::WrongPassword))?
            }
            None => {
                logins::invited(&tenancy, &invitation, self.link.api()?.catalogue_time()).map_err(status)?
            }
        };
        let holder = self.admitted(&tenancy, &person).await?;
        tenancy.check_login(&person.address, "password").map_err(subscription_manager::office::refusal)?;
        logins::check_new_password(&password, &person).map_err(status)?;
        let password_hash =
            WORKERS.run(move || Ok(logins::hash_password(&password))).await.map_err(status)?;
        let version =
            self.store_login(Person { password_hash, ..person }, invitation, "password set", write).await?;
        Ok(Response::new(Holder { version, ..holder }))
    }

    async fn begin_login(&self, request: Request<v1::BeginLoginRequest>) -> RpcResult<v1::LoginBegun> {
        let api = self.link.api()?;
        let tenancy = self.link.catalogue().newest().await?;
        let v1::BeginLoginRequest { of, redirect_uri, invitation, asks_again } = request.into_inner();
        let of = match invitation.is_empty() {
            true => of,
            false => logins::invited(&tenancy, &invitation, api.catalogue_time()).map_err(status)?.address,
        };
        let (tenant, issuer) =
            WORKERS.run(move || logins::tenant_for(&tenancy, &of)).await.map_err(status)?;
        let begun = in_time(PROVIDERS.begin(self.issuers()?, &issuer, &redirect_uri)).await;
        // The configuration may be cached, so a success proves nothing.
        if let Err(refusal) = &begun {
            record(api, &tenant, &issuer, Some(refusal));
        }
        let (mut url, state) = begun.map_err(status)?;
        // Without the prompt an invitation binds the account of the browser's session at the provider.
        if asks_again || !invitation.is_empty() {
            url = format!("{url}&prompt={}", Providers::prompt(&issuer));
        }
        let state = LoginState { tenant, invitation, ends: api.catalogue_time() + LOGIN_TIME, ..state };
        Ok(Response::new(v1::LoginBegun { url, sealed: seal(&self.state_key, state.encode_to_vec()) }))
    }

    async fn finish_login(&self, request: Request<v1::FinishLoginRequest>) -> RpcResult<Holder> {
        let write = write_of(&request);
        let api = self.link.api()?;
        let tenancy = self.link.catalogue().newest().await?;
        let answer = request.into_inner();
        let now = api.catalogue_time();
        let state = self.state_of(&answer.sealed, now).ok_or_else(|| status(LoginRefusal::StateUnmatched))?;
        let issuer = tenancy.catalogue.tenants().get(&state.tenant).and_then(|tenant| tenant.issuer.as_ref());
        let issuer = issuer.ok_or_else(|| status(LoginRefusal::NoIssuer))?;
        let user = in_time(PROVIDERS.finish(self.issuers()?, issuer, &state, &answer)).await;
        record(api, &state.tenant, issuer, user.as_ref().err());
        let user = user.map_err(status)?;

        let LoginState { tenant, invitation, .. } = state;
        let identity = Some(user.identity.clone());
        let invited = (!invitation.is_empty()).then(|| logins::invited(&tenancy, &invitation, now));
        let invited = invited.transpose().map_err(status)?;
        let identity_oid = user.oid.clone().unwrap_or_default();
        let person = logins::bind(&tenancy, &tenant, &user, invited).map_err(status)?;
        let mut holder = self.admitted(&tenancy, &person).await?;
        if person.identity != identity || person.identity_oid != identity_oid || !invitation.is_empty() {
            let person = Person { identity, identity_oid, ..person };
            holder.version = self.store_login(person, invitation, "identity bound", write).await?;
        }
        Ok(Response::new(holder))
    }

    async fn test_issuer(&self, request: Request<v1::TestIssuerRequest>) -> RpcResult<v1::Health> {
        let tenancy = self.link.catalogue().newest().await?;
        let tenant = request.into_inner().tenant;
        let issuer = tenancy.catalogue.tenants().get(&tenant).and_then(|tenant| tenant.issuer.as_ref());
        let issuer = issuer.ok_or_else(|| status(LoginRefusal::NoIssuer))?;
        let tested = in_time(PROVIDERS.test(self.issuers()?, issuer)).await;
        Ok(Response::new(record(self.link.api()?, &tenant, issuer, tested.as_ref().err())))
    }

    async fn find_issuer_health(
        &self,
        _: Request<v1::FindIssuerHealthRequest>,
    ) -> RpcResult<v1::FoundIssuerHealth> {
        Ok(Response::new(v1::FoundIssuerHealth { issuers: crate::work::issuers(self.link.api()?) }))
    }

    async fn count_failed_login(
        &self,
        request: Request<v1::FailedLogin>,
    ) -> RpcResult<v1::FailedLoginCounted> {
        let api = self.link.api()?;
        let catalogue = api.catalogue()?;
        let failure = request.into_inner();
        if catalogue.is_audited {
            let tenant = self.state_of(&failure.sealed, api.catalogue_time()).map(|state| state.tenant);
            api.failed_logins.lock().count(&catalogue.tenancy, tenant.as_deref(), failure);
        }
        Ok(Response::new(v1::FailedLoginCounted {}))
    }
}

impl LoginsService {
    /// Returns the state of a log-in that this cluster has begun, and that has not ended.
    fn state_of(&self, sealed: &[u8], now: u64) -> Option<LoginState> {
        let plain = unseal(&self.state_key, sealed)?;
        LoginState::decode(&*plain).ok().filter(|state| now < state.ends)
    }

    /// Returns the rights of a person, unless the catalogue or billing blocks the account.
    async fn admitted(&self, tenancy: &Tenancy, person: &Person) -> Result<Holder, Status> {
        let is_blocked = is_blocked(&self.link, person).await?;
        tenancy
            .check_active(catalogue::domain_of(&person.address))
            .map_err(subscription_manager::office::refusal)?;
        tenancy.holder_of(person).filter(|_| !is_blocked).ok_or_else(|| status(LoginRefusal::Blocked))
    }

    fn issuers(&self) -> Result<&GuardedClient, Status> {
        let reason = "this manager cannot connect to other servers; its log has the reason";
        let client = self.link.api()?.integrations.connector_settings.issuers();
        client.ok_or_else(|| status(LoginRefusal::Provider(reason.into())))
    }

    /// Stores a person and removes the invitation in one command, so that of two uses of an invitation one is refused.
    async fn store_login(
        &self,
        mut person: Person,
        invitation: Bytes,
        what: &str,
        write: Write,
    ) -> Result<u64, Status> {
        self.check_maker(&invitation).await?;
        let resolved = self.link.resolve(PresentityKey::restored(&person.address)).await?;
        person.login_needs_account |= resolved.is_account && !self.link.api()?.has_accounts;
        let entry = AuditEntry {
            who: person.address.clone(),
            door: "page".to_owned(),
            client: write.audit_entry().client,
            what: what.to_owned(),
            whom: person.address.clone(),
            detail: if invitation.is_empty() { String::new() } else { "by an invitation".to_owned() },
            domain: domain_of(&person.address).to_owned(),
        };
        let used = (!invitation.is_empty()).then_some(Kind::RemovePass(invitation));
        let changes = used.into_iter().chain([Kind::SetPerson(person)]);
        match self.link.catalogue().change(write, changes.map(catalogue::change).collect(), vec![entry]).await
        {
            // After ABORTED the HTTP role would ask the next manager, with a code that is used up.
            Err(refusal) if refusal.code() == Code::Aborted => Err(rpc::refused(
                Code::FailedPrecondition,
                reasons::login_changed(),
                reasons::login_try_again(),
            )),
            stored => stored,
        }
    }

    /// Refuses an invitation whose maker billing blocks. The catalogue does not have such a block.
    async fn check_maker(&self, invitation: &[u8]) -> Result<(), Status> {
        let catalogue = self.link.api()?.catalogue()?.tenancy.catalogue;
        if let Some(Maker::Person(address)) = catalogue.credential(invitation, 0).and_then(Maker::of)
            && let Some(maker) = catalogue.person(address)
            && is_blocked(&self.link, &maker).await?
        {
            return Err(status(LoginRefusal::InvitationGone));
        }
        Ok(())
    }
}

/// Returns the person whose password a request has.
async fn proven(tenancy: &Tenancy, request: v1::CheckPasswordRequest) -> Result<Person, Status> {
    // Where all users log in with SIP passwords, a log-in costs no hash.
    if !tenancy.catalogue.has_passwords() {
        return Err(status(LoginRefusal::WrongPassword));
    }
    let tenancy = tenancy.clone();
    let check = move || {
        let mut candidates = logins::password_users(&tenancy, &request.account);
        // An unknown account costs a hash too.
        if candidates.is_empty() {
            candidates.push(Person::default());
        }
        let has_password =
            |person: &Person| logins::verify_password(&request.password, &person.password_hash);
        candidates.into_iter().find(has_password).ok_or(LoginRefusal::WrongPassword)
    };
    WORKERS.run(check).await.map_err(status)
}

/// Ends the requests to a slow provider before the HTTP role cancels the call, so that the fault is recorded.
async fn in_time<T>(requests: impl Future<Output = Result<T, LoginRefusal>>) -> Result<T, LoginRefusal> {
    let late = |_| Err(LoginRefusal::Provider(reasons::provider_silent()));
    tokio::time::timeout(PROVIDER_TIME, requests).await.unwrap_or_else(late)
}

/// Records an attempt at a provider, and logs a failure at most once in a while for each tenant.
fn record(api: &OfficeApi, tenant: &str, issuer: &v1::Issuer, refusal: Option<&LoginRefusal>) -> v1::Health {
    static LOGGED: tls::LogLimit<String> = tls::LogLimit::new();
    if let Some(LoginRefusal::Provider(error) | LoginRefusal::AnswerInvalid(error)) = refusal
        && LOGGED.admits(tenant.to_owned())
    {
        warn!(tenant, %error, "A log-in with the OpenID provider of a tenant failed");
    }
    api.issuer_health.lock().record(tenant, issuer, refusal, api.catalogue_time())
}

fn status(refusal: LoginRefusal) -> Status {
    let code = match refusal {
        LoginRefusal::WrongPassword => Code::NotFound,
        LoginRefusal::WeakPassword(_)
        | LoginRefusal::NoIssuer
        | LoginRefusal::TenantAmbiguous
        | LoginRefusal::StateUnmatched => Code::InvalidArgument,
        LoginRefusal::Overloaded => Code::ResourceExhausted,
        // Not UNAVAILABLE: the HTTP role would send the code, which is valid once, to the next manager.
        LoginRefusal::Provider(_) | LoginRefusal::AnswerInvalid(_) => Code::FailedPrecondition,
        _ => Code::PermissionDenied,
    };
    rpc::refused(code, refusal.reason(), refusal.remedy())
}
