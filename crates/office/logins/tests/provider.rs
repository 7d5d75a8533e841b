//! The code flow against a small OpenID provider on loopback.

use std::assert_matches;
use std::collections::HashMap;
use std::sync::Arc;

use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use axum::routing::{get, post};
use axum::{Json, Router};
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use connectors::guard::{Guard, GuardedClient, SystemLookup};
use logins::{LoginRefusal, ProvenUser, Providers};
use parking_lot::Mutex;
use proto::v1::{FinishLoginRequest, Identity, Issuer};
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING as P256, EcdsaKeyPair, KeyPair};
use serde_json::{Value, json};
use tls::ExternalTls;
use tokio::net::TcpListener;

const REDIRECT: &str = "https://presence.test/login/callback";

/// What the provider answers, and what the browser brings back. A test changes one value.
struct Script {
    discovery: Value,
    keys: Value,
    header: Value,
    claims: Value,
    userinfo: Value,
    signer: Arc<EcdsaKeyPair>,
    answer: FinishLoginRequest,
    challenge: String,
    requests: usize,
}

type Shared = Arc<Mutex<Script>>;
type Change = fn(&mut Script);

#[tokio::test]
async fn a_log_in_returns_the_identity_and_the_verified_mail_address() {
    let user = log_in(|_| {}).await.unwrap();

    let Identity { issuer, subject } = user.identity;
    assert!(issuer.starts_with("http://127.0.0.1:"), "{issuer}");
    assert_eq!((&*subject, user.mail.as_deref()), ("anna-1", Ok("anna@example.com")));
}

#[tokio::test]
async fn a_mail_address_counts_only_if_it_is_verified_for_the_same_subject() {
    let cases: [(Change, Option<&str>); 6] = [
        (|script| script.claims["email_verified"] = json!(false), None),
        (|script| script.claims["email_verified"] = Value::Null, Some("info@example.com")),
        (
            |script| {
                (script.claims["email_verified"], script.userinfo["email_verified"]) =
                    (Value::Null, Value::Null)
            },
            None,
        ),
        (
            |script| {
                (script.claims["email_verified"], script.claims["xms_edov"]) = (Value::Null, json!(true))
            },
            Some("anna@example.com"),
        ),
        (|script| script.claims["email"] = Value::Null, Some("info@example.com")),
        (|script| (script.claims["email"], script.userinfo["sub"]) = (Value::Null, json!("other")), None),
    ];

    for (place, (change, mail)) in cases.into_iter().enumerate() {
        assert_eq!(log_in(change).await.unwrap().mail.ok().as_deref(), mail, "case {place}");
    }
}

#[tokio::test]
async fn an_answer_that_fails_one_check_is_refused() {
    let cases: [(Change, &str); 17] = [
        (|script| script.answer.state = "other".into(), "belongs to no log-in"),
        (|script| script.answer.issuer = "https://other.test".into(), "the answer is from another issuer"),
        (|script| script.answer.issuer.clear(), "the answer is from another issuer"),
        (|script| script.answer.code = "other".into(), "invalid_grant"),
        (|script| script.claims["iss"] = json!("https://other.test"), "token is from another issuer"),
        (|script| script.claims["aud"] = json!("other"), "for another client"),
        (|script| script.claims["aud"] = json!(["vedette", "other"]), "for another client"),
        (|script| script.claims["azp"] = json!("other"), "for another client"),
        (|script| script.claims["exp"] = json!(1_000), "not valid at this time"),
        (|script| script.claims["exp"] = Value::Null, "lacks the claim exp"),
        (|script| script.claims["iat"] = Value::Null, "lacks the claim iat"),
        (|script| script.claims["nonce"] = json!("other"), "another log-in"),
        (|script| script.claims["sub"] = json!(""), "no usable subject"),
        (|script| script.header["alg"] = json!("none"), "not signed with"),
        (|script| script.header["alg"] = json!("HS256"), "not signed with"),
        (|script| script.signer = key(), "not signed by a key"),
        (|script| script.keys["padding"] = json!(" ".repeat(300_000)), "longer than"),
    ];

    for (change, text) in cases {
        let refusal = log_in(change).await.unwrap_err().to_string();
        assert!(refusal.contains(text), "{text}: {refusal}");
    }
}

#[tokio::test]
async fn a_provider_that_names_another_issuer_or_an_unsafe_endpoint_is_refused() {
    for (field, value, text) in [
        ("issuer", "https://other.test", "calls itself https://other.test"),
        ("authorization_endpoint", "javascript:alert(1)", "https://"),
        ("token_endpoint", "http://id.test/token", "https://"),
    ] {
        let (issuer, script) = provider().await;
        script.lock().discovery[field] = json!(value);

        let refusal = Providers::default().begin(&permitted(), &issuer, REDIRECT).await.unwrap_err();

        assert!(refusal.to_string().contains(text), "{refusal}");
    }
}

#[tokio::test]
async fn a_provider_in_a_network_that_is_not_permitted_gets_no_request() {
    let (issuer, script) = provider().await;

    let refusal =
        Providers::default().begin(&client(Guard::for_tenants()), &issuer, REDIRECT).await.unwrap_err();

    assert!(refusal.to_string().contains("is not public"), "{refusal}");
    assert_eq!(script.lock().requests, 0);
}

#[tokio::test]
async fn a_test_finds_a_wrong_secret_and_a_provider_that_has_changed() {
    let (issuer, script) = provider().await;
    let providers = Providers::default();
    let test =
        async |issuer: &Issuer| providers.test(&permitted(), issuer).await.map_err(|fault| fault.to_string());
    let expired = Issuer { client_secret: "expired".into(), ..issuer.clone() };

    assert_eq!(test(&issuer).await, Ok(()));
    assert!(test(&expired).await.unwrap_err().contains("invalid_client"));
    script.lock().discovery["issuer"] = json!("https://other.test");
    assert!(test(&issuer).await.unwrap_err().contains("calls itself"));
}

#[tokio::test]
async fn a_code_that_a_visitor_makes_up_is_no_fault_of_the_provider() {
    let refusal = log_in(|script| script.answer.code = "other".into()).await.unwrap_err();

    assert_matches!(refusal, LoginRefusal::AnswerInvalid(_), "{refusal}");
}

#[test]
fn google_has_its_own_prompt() {
    let prompt = |url: &str| Providers::prompt(&Issuer { url: url.into(), ..Issuer::default() });

    assert_eq!(
        ["https://accounts.google.com/", "https://id.example"].map(prompt),
        ["select_account", "login"]
    );
}

async fn log_in(change: Change) -> Result<ProvenUser, LoginRefusal> {
    let ((issuer, script), providers, http) = (provider().await, Providers::default(), permitted());
    let (url, state) = providers.begin(&http, &issuer, REDIRECT).await?;
    let query: HashMap<_, _> = url::Url::parse(&url).unwrap().query_pairs().into_owned().collect();
    assert_eq!([&query["scope"], &query["code_challenge_method"]], ["openid email", "S256"]);
    let answer = {
        let mut script = script.lock();
        script.claims["nonce"] = json!(query["nonce"]);
        (script.answer.state, script.challenge) = (query["state"].clone(), query["code_challenge"].clone());
        change(&mut script);
        script.answer.clone()
    };
    providers.finish(&http, &issuer, &state, &answer).await
}

async fn provider() -> (Issuer, Shared) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (url, signer) = (format!("http://{}", listener.local_addr().unwrap()), key());
    let (x, y) = signer.public_key().as_ref()[1..].split_at(32);
    let keys = json!({ "keys": [
        { "kty": "of the future" },
        { "kty": "oct", "kid": "1", "k": "c2VjcmV0" },
        { "kty": "EC", "kid": "1", "crv": "P-256", "x": URL_SAFE_NO_PAD.encode(x), "y": URL_SAFE_NO_PAD.encode(y) },
    ] });
    let script = Arc::new(Mutex::new(Script {
        discovery: json!({
            "issuer": url,
            "authorization_endpoint": format!("{url}/auth"),
            "token_endpoint": format!("{url}/token"),
            "jwks_uri": format!("{url}/keys"),
            "userinfo_endpoint": format!("{url}/me"),
            "authorization_response_iss_parameter_supported": true,
        }),
        keys,
        header: json!({ "alg": "ES256", "kid": "1" }),
        claims: json!({
            "iss": url, "aud": "vedette", "sub": "anna-1", "exp": u32::MAX, "iat": 1,
            "email": "Anna@example.com", "email_verified": true,
        }),
        userinfo: json!({ "sub": "anna-1", "email": "info@example.com", "email_verified": "true" }),
        signer,
        answer: FinishLoginRequest { code: "code".into(), issuer: url.clone(), ..Default::default() },
        challenge: String::new(),
        requests: 0,
    }));
    let discovery = async |State(script): State<Shared>| {
        let mut script = script.lock();
        script.requests += 1;
        Json(script.discovery.clone())
    };
    let keys = async |State(script): State<Shared>| Json(script.lock().keys.clone());
    let userinfo = async |State(script): State<Shared>, headers: HeaderMap| {
        assert_eq!(headers["authorization"], "Bearer access");
        Json(script.lock().userinfo.clone())
    };
    let routes = Router::new()
        .route("/.well-known/openid-configuration", get(discovery))
        .route("/keys", get(keys))
        .route("/me", get(userinfo))
        .route("/token", post(token));
    tokio::spawn(axum::serve(listener, routes.with_state(script.clone())).into_future());
    (Issuer { url, client_id: "vedette".into(), client_secret: "secret".into() }, script)
}

async fn token(State(script): State<Shared>, headers: HeaderMap, body: String) -> (StatusCode, Json<Value>) {
    let form: HashMap<_, _> = url::form_urlencoded::parse(body.as_bytes()).collect();
    let script = script.lock();
    let challenge = ring::digest::digest(&ring::digest::SHA256, form["code_verifier"].as_bytes());
    if headers["authorization"] != format!("Basic {}", STANDARD.encode("vedette:secret")) {
        return (StatusCode::UNAUTHORIZED, Json(json!({ "error": "invalid_client" })));
    }
    if form["code"] != "code" {
        return (StatusCode::BAD_REQUEST, Json(json!({ "error": "invalid_grant" })));
    }
    assert_eq!(URL_SAFE_NO_PAD.encode(challenge), script.challenge);
    assert_eq!(form["redirect_uri"], REDIRECT);
    let signed =
        [&script.header, &script.claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
    let signature = script.signer.sign(&SystemRandom::new(), signed.as_bytes()).unwrap();
    let id_token = format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature));
    (
        StatusCode::OK,
        Json(
            json!({ "access_token": "access", "token_type": "Bearer", "expires_in": "3599", "id_token": id_token }),
        ),
    )
}

fn key() -> Arc<EcdsaKeyPair> {
    let random = SystemRandom::new();
    let pkcs8 = EcdsaKeyPair::generate_pkcs8(&P256, &random).unwrap();
    Arc::new(EcdsaKeyPair::from_pkcs8(&P256, pkcs8.as_ref(), &random).unwrap())
}

fn permitted() -> GuardedClient {
    client(Guard::for_tenants().permitting(vec!["127.0.0.1/32".parse().unwrap()]))
}

fn client(guard: Guard) -> GuardedClient {
    static TLS: std::sync::LazyLock<Arc<ExternalTls>> =
        std::sync::LazyLock::new(|| ExternalTls::adding_to_system("issuers", None).unwrap());
    GuardedClient::new(TLS.clone(), guard, SystemLookup, None)
}
