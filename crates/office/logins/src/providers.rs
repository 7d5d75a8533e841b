//! The authorization code flow of OpenID Connect, with PKCE (RFC 7636), `state` and `nonce`.
//!
//! A tenant chooses the issuer, and the issuer its endpoints, so every request goes through the guard of addresses. Nothing is stored
//! between the two steps: the browser keeps the [`LoginState`], encrypted. The keys are read at each log-in, so a new key works at once.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use connectors::guard::{Forbidden, GuardedClient, RequestFailure, RequestLimits};
use http_client::Bytes;
use http_client::http::{Request, header};
use limits::Cache;
use oauth2::basic::{BasicErrorResponse, BasicErrorResponseType};
use oauth2::{
    AccessToken, AuthType, AuthUrl, AuthorizationCode, ClientId, ClientSecret, CsrfToken, EndpointNotSet,
    EndpointSet, PkceCodeChallenge, PkceCodeVerifier, RedirectUrl, RequestTokenError, Scope, TokenResponse,
    TokenUrl,
};
use parking_lot::Mutex;
use proto::v1::{FinishLoginRequest, Identity, Issuer, LoginState};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use url::{Host, Url};

use crate::id_token::{self, Claims, Expected, KeySet};
use crate::{LoginRefusal, one_line, provider_fault};

/// Of each request to a provider.
const LIMITS: RequestLimits = RequestLimits { timeout: Duration::from_secs(3), body: 256 * 1024 };
/// How long a discovery document is used.
const DISCOVERY_AGE: Duration = Duration::from_secs(300);
const MAX_ISSUERS: usize = 1_000;
/// The most log-ins that wait for one provider, so that a slow provider does not hold up other tenants.
const MAX_WAITING: usize = 64;
const MAX_URL: usize = 2_048;
/// A parameter of the test. No request goes there.
const TEST_REDIRECT: &str = "https://vedette.invalid/login/callback";
const GOOGLE: &str = "https://accounts.google.com";

/// The providers that were used recently, by the URL of the issuer.
pub struct Providers {
    known: Mutex<Cache<String, Arc<Provider>>>,
}

/// Who has logged in at a provider.
#[derive(Clone, Debug, PartialEq)]
pub struct ProvenUser {
    pub identity: Identity,
    /// The verified mail address in lower case, or why there is none. A person whose identity is bound needs none.
    pub mail: Result<String, LoginRefusal>,
    /// The mail address in lower case, verified or not.
    pub stated_mail: Option<String>,
    /// Entra ID's id of the user, which is the same for every registration of the application.
    pub oid: Option<String>,
}

struct Provider {
    waiting: Arc<Semaphore>,
    discovered: Mutex<Option<(Instant, Arc<Discovery>)>>,
}

/// OpenID Connect Discovery section 3.
#[derive(Deserialize)]
struct Discovery {
    issuer: String,
    authorization_endpoint: Url,
    token_endpoint: Url,
    jwks_uri: Url,
    userinfo_endpoint: Option<Url>,
    #[serde(default)]
    token_endpoint_auth_methods_supported: Vec<String>,
    #[serde(default)]
    authorization_response_iss_parameter_supported: bool,
}

#[derive(Debug, Deserialize, Serialize)]
struct IdTokenField {
    id_token: Option<AccessToken>,
}

impl oauth2::ExtraTokenFields for IdTokenField {}

type Tokens = oauth2::StandardTokenResponse<IdTokenField, oauth2::basic::BasicTokenType>;
type OAuthClient = oauth2::Client<
    BasicErrorResponse,
    Tokens,
    oauth2::basic::BasicTokenIntrospectionResponse,
    oauth2::StandardRevocableToken,
    oauth2::basic::BasicRevocationErrorResponse,
    EndpointSet,
    EndpointNotSet,
    EndpointNotSet,
    EndpointNotSet,
    EndpointSet,
>;

impl Default for Providers {
    fn default() -> Providers {
        Providers { known: Mutex::new(Cache::new(MAX_ISSUERS)) }
    }
}

impl Providers {
    /// Returns where the browser goes, and the state for [`Self::finish`]. The caller adds the tenant, the invitation and the end.
    pub async fn begin(
        &self,
        http: &GuardedClient,
        issuer: &Issuer,
        redirect_uri: &str,
    ) -> Result<(String, LoginState), LoginRefusal> {
        let (discovery, _waiting) = self.discover(http, issuer).await?;
        let (challenge, verifier) = PkceCodeChallenge::new_random_sha256();
        let nonce = CsrfToken::new_random().into_secret();
        let (url, state) = discovery
            .client(issuer, redirect_uri)?
            .authorize_url(CsrfToken::new_random)
            .add_scopes(["openid", "email"].map(|scope| Scope::new(scope.to_owned())))
            // Entra ID sends the `oid` only with this scope.
            .add_scopes(discovery.issuer.ends_with("/v2.0").then(|| Scope::new("profile".to_owned())))
            .add_extra_param("nonce", &nonce)
            .set_pkce_challenge(challenge)
            .url();
        let state = LoginState {
            issuer: issuer.url.clone(),
            redirect_uri: redirect_uri.to_owned(),
            state: state.into_secret(),
            nonce,
            verifier: verifier.into_secret(),
            ..LoginState::default()
        };
        Ok((url.into(), state))
    }

    /// Returns the `prompt` with which a provider asks for the account again. OpenID Connect Core section 15.1 requires `login`, which
    /// Google lacks.
    pub fn prompt(issuer: &Issuer) -> &'static str {
        if issuer.url.trim_end_matches('/') == GOOGLE { "select_account" } else { "login" }
    }

    /// Exchanges the code in the provider's answer for an ID token, and checks both.
    pub async fn finish(
        &self,
        http: &GuardedClient,
        issuer: &Issuer,
        state: &LoginState,
        answer: &FinishLoginRequest,
    ) -> Result<ProvenUser, LoginRefusal> {
        // The code of one provider must not go to another, which the tenant has chosen in the meantime.
        if state.state.is_empty() || answer.state != state.state || issuer.url != state.issuer {
            return Err(LoginRefusal::StateUnmatched);
        }
        let (discovery, _waiting) = self.discover(http, issuer).await?;
        // RFC 9207 section 2.4.
        let names_issuer =
            discovery.authorization_response_iss_parameter_supported || !answer.issuer.is_empty();
        if names_issuer && answer.issuer != discovery.issuer {
            return Err(LoginRefusal::AnswerInvalid("the answer is from another issuer".into()));
        }
        let (tokens, keys) = tokio::try_join!(
            exchange(http, discovery.client(issuer, &state.redirect_uri)?, state, &answer.code),
            read::<KeySet>(http, &discovery.jwks_uri, None, "the keys of the provider"),
        )?;
        let token = tokens.extra_fields().id_token.as_ref();
        let token = token.ok_or_else(|| provider_fault("the provider sent no ID token"))?;
        let expected =
            Expected { issuer: &discovery.issuer, client_id: &issuer.client_id, nonce: &state.nonce };
        let claims = id_token::verify(token.secret(), &keys, &expected)?;
        let info = match &discovery.userinfo_endpoint {
            // Okta's token has the address, and only UserInfo says whether it is verified (Core section 5.4).
            Some(url) if !claims.judges_mail() => {
                let info = read::<Claims>(http, url, Some(tokens.access_token()), "the user's data").await;
                info.map(|info| Some(info).filter(|info| info.sub == claims.sub))
            }
            _ => Ok(None),
        };
        let stated_mail = claims.stated_mail().or_else(|| info.as_ref().ok()?.as_ref()?.stated_mail());
        let mail = info.map(|info| info.as_ref().unwrap_or(&claims).verified_mail());
        Ok(ProvenUser {
            mail: mail.and_then(|mail| mail.ok_or(LoginRefusal::MailUnverified)),
            stated_mail,
            oid: claims.entra_oid(&discovery.issuer),
            identity: Identity { issuer: discovery.issuer.clone(), subject: claims.sub },
        })
    }

    /// Tests what can be tested without a user: the configuration, the keys, and whether the provider accepts the client.
    pub async fn test(&self, http: &GuardedClient, issuer: &Issuer) -> Result<(), LoginRefusal> {
        self.provider(&issuer.url).discovered.lock().take();
        let (discovery, _waiting) = self.discover(http, issuer).await?;
        read::<KeySet>(http, &discovery.jwks_uri, None, "the keys of the provider").await?;
        // A provider authenticates the client before it refuses this code and this redirect URI (RFC 6749 section 4.1.3).
        let (_, verifier) = PkceCodeChallenge::new_random_sha256();
        let state = LoginState { verifier: verifier.into_secret(), ..LoginState::default() };
        // With a code Authentik answers an unknown redirect URI as it answers a wrong secret. Without a code it checks only the secret.
        let code = if issuer.url.contains("/application/o/") { "" } else { "test-of-the-client" };
        match exchange(http, discovery.client(issuer, TEST_REDIRECT)?, &state, code).await {
            Ok(_) | Err(LoginRefusal::AnswerInvalid(_)) => Ok(()),
            Err(fault) => Err(fault),
        }
    }

    async fn discover(
        &self,
        http: &GuardedClient,
        issuer: &Issuer,
    ) -> Result<(Arc<Discovery>, OwnedSemaphorePermit), LoginRefusal> {
        let provider = self.provider(&issuer.url);
        let waiting = provider.waiting.clone().try_acquire_owned().map_err(|_| LoginRefusal::Overloaded)?;
        let recent = provider.discovered.lock().clone().filter(|(at, _)| at.elapsed() < DISCOVERY_AGE);
        if let Some((_, discovery)) = recent {
            return Ok((discovery, waiting));
        }
        let base = issuer.url.trim_end_matches('/');
        let url = Url::parse(&format!("{base}/.well-known/openid-configuration"));
        let url = url.map_err(|_| provider_fault("the issuer is not like https://id.example.com"))?;
        let discovery: Arc<Discovery> =
            Arc::new(read(http, &url, None, "the configuration of the provider").await?);
        // Otherwise one provider could state the identities of another (Discovery section 4.3).
        if discovery.issuer.trim_end_matches('/') != base {
            return Err(provider_fault(format!(
                "the issuer is set to {base}, but calls itself {}",
                discovery.issuer
            )));
        }
        check_url(&discovery.authorization_endpoint)?;
        check_url(&discovery.token_endpoint)?;
        *provider.discovered.lock() = Some((Instant::now(), discovery.clone()));
        Ok((discovery, waiting))
    }

    fn provider(&self, url: &String) -> Arc<Provider> {
        let mut known = self.known.lock();
        let new =
            || Provider { waiting: Arc::new(Semaphore::new(MAX_WAITING)), discovered: Mutex::default() };
        let provider = known.peek(url).cloned().unwrap_or_else(|| Arc::new(new()));
        known.insert(url.clone(), provider.clone());
        provider
    }
}

impl Discovery {
    fn client(&self, issuer: &Issuer, redirect_uri: &str) -> Result<OAuthClient, LoginRefusal> {
        let redirect =
            RedirectUrl::new(redirect_uri.to_owned()).ok().filter(|_| redirect_uri.len() <= MAX_URL);
        let redirect = redirect
            .ok_or_else(|| LoginRefusal::AnswerInvalid("the address of these pages is no URL".into()))?;
        let supports =
            |method: &str| self.token_endpoint_auth_methods_supported.iter().any(|own| own == method);
        let is_in_body = supports("client_secret_post") && !supports("client_secret_basic");
        let client = oauth2::Client::new(ClientId::new(issuer.client_id.clone()))
            .set_auth_uri(AuthUrl::from_url(self.authorization_endpoint.clone()))
            .set_token_uri(TokenUrl::from_url(self.token_endpoint.clone()))
            .set_auth_type(if is_in_body { AuthType::RequestBody } else { AuthType::BasicAuth })
            .set_redirect_uri(redirect);
        Ok(match &*issuer.client_secret {
            "" => client,
            secret => client.set_client_secret(ClientSecret::new(secret.to_owned())),
        })
    }
}

async fn exchange(
    http: &GuardedClient,
    client: OAuthClient,
    state: &LoginState,
    code: &str,
) -> Result<Tokens, LoginRefusal> {
    let send = |request: oauth2::HttpRequest| {
        let http = http.clone();
        async move {
            let reply = http.send(request.map(Bytes::from), LIMITS).await?;
            let mut response = oauth2::HttpResponse::new(without_lifetime(&reply.body?));
            *response.status_mut() = reply.status;
            Ok::<_, RequestFailure>(response)
        }
    };
    let request = client.exchange_code(AuthorizationCode::new(code.to_owned()));
    let request = request.set_pkce_verifier(PkceCodeVerifier::new(state.verifier.clone()));
    request.request_async(&send).await.map_err(|error| match error {
        RequestTokenError::ServerResponse(refusal) => {
            let text = one_line(format!("the provider refuses the code or the client: {refusal}")).into();
            match refusal.error() {
                BasicErrorResponseType::InvalidGrant | BasicErrorResponseType::InvalidRequest => {
                    LoginRefusal::AnswerInvalid(text)
                }
                // Google's answer to another redirect URI.
                BasicErrorResponseType::Extension(code) if code == "redirect_uri_mismatch" => {
                    LoginRefusal::AnswerInvalid(text)
                }
                _ => LoginRefusal::Provider(text),
            }
        }
        RequestTokenError::Request(failure) => request_fault("the token cannot be fetched", &failure),
        // These errors quote the answer, which may have a token.
        _ => provider_fault("the answer of the token endpoint is not that of OAuth 2.0"),
    })
}

/// Removes `expires_in` from the answer of a token endpoint. Some providers write it as a string, and a log-in does not need it.
fn without_lifetime(answer: &[u8]) -> Vec<u8> {
    let Ok(serde_json::Value::Object(mut fields)) = serde_json::from_slice(answer) else {
        return answer.to_vec();
    };
    fields.remove("expires_in");
    serde_json::Value::Object(fields).to_string().into()
}

/// Reads a JSON document. A redirect is not followed, because it could leave TLS or pass the token on.
async fn read<T: DeserializeOwned>(
    http: &GuardedClient,
    url: &Url,
    token: Option<&AccessToken>,
    what: &str,
) -> Result<T, LoginRefusal> {
    check_url(url)?;
    let fetch = async {
        let mut request = Request::get(url.as_str()).header(header::ACCEPT, "application/json");
        if let Some(token) = token {
            request = request.header(header::AUTHORIZATION, format!("Bearer {}", token.secret()));
        }
        let reply = http.send(request.body(Bytes::new()).map_err(|_| Forbidden::NotHttp)?, LIMITS).await?;
        if reply.status.is_success() {
            reply.body
        } else {
            Err(RequestFailure::Status(reply.status.as_u16()))
        }
    };
    let body = fetch.await.map_err(|failure| request_fault(&format!("{what} cannot be read"), &failure))?;
    serde_json::from_slice(&body)
        .map_err(|_| provider_fault(format!("{what} is not as OpenID Connect defines it")))
}

/// Keeps the clauses of the failure, or the pages could not translate them.
fn request_fault(what: &str, failure: &RequestFailure) -> LoginRefusal {
    let mut reason = reasons::Reason::from(what).because(failure.reason());
    for clause in &mut reason.0 {
        clause.text = one_line(&clause.text);
    }
    LoginRefusal::Provider(reason)
}

/// Refuses a URL without TLS, unless it is on loopback, which the guard permits only by a setting.
fn check_url(url: &Url) -> Result<(), LoginRefusal> {
    let is_loopback = match url.host() {
        Some(Host::Domain(name)) => name == "localhost",
        Some(Host::Ipv4(address)) => IpAddr::from(address).is_loopback(),
        Some(Host::Ipv6(address)) => IpAddr::from(address).is_loopback(),
        None => false,
    };
    match url.scheme() {
        _ if url.as_str().len() > MAX_URL => Err(provider_fault("a URL of the provider is too long")),
        "https" => Ok(()),
        "http" if is_loopback => Ok(()),
        _ => Err(provider_fault("a URL of the provider does not begin with https://")),
    }
}
