//! The requests of each check with their expected answers.

use proto::v1::Proof;
use sip::digest::Algorithm;

use super::super::effect::Expected;
use super::super::login::Qop;
use super::super::script::Script;
use super::super::test_request::TestRequest;
use super::Case;

const METHODS: [&str; 3] = ["SUBSCRIBE", "PUBLISH", "REGISTER"];

/// The account with its password and the first algorithm in the script.
pub fn subscribe(script: &Script) -> Vec<Case> {
    allowed(script).into_iter().take(1).collect()
}

/// All allowed requests of the account, each with the correct password.
pub fn allowed(script: &Script) -> Vec<Case> {
    let by = |algorithm| METHODS.into_iter().flat_map(move |method| accepted(script, method, algorithm));
    script.algorithms.iter().copied().flat_map(by).collect()
}

/// The account with its password, if the script has the algorithm.
pub fn accepted(script: &Script, method: &str, algorithm: Algorithm) -> Vec<Case> {
    let is_known = script.algorithms.contains(&algorithm);
    let request = || TestRequest::by_account(script, method).right(script, algorithm);
    is_known.then(|| (request(), Expected::Accepted)).into_iter().collect()
}

pub fn whole_address(script: &Script) -> Vec<Case> {
    changed(allowed(script), TestRequest::whole_address)
}

pub fn without_qop(script: &Script) -> Vec<Case> {
    changed(allowed(script), |request| request.login(|login| login.qop = Qop::None))
}

pub fn auth_int(script: &Script) -> Vec<Case> {
    changed(allowed(script), |request| request.login(|login| login.qop = Qop::AuthInt))
}

/// A call to a feature code has a digest over INVITE, and is authorised as a PUBLISH.
pub fn feature_code(script: &Script) -> Vec<Case> {
    let publish: Vec<_> =
        allowed(script).into_iter().filter(|(request, _)| request.fields.method == "PUBLISH").collect();
    changed(publish, |request| request.login(|login| login.method = "INVITE".to_owned()))
}

pub fn wrong_password(script: &Script) -> Vec<Case> {
    let wrong = |request: TestRequest| request.login(|login| login.password.push_str(" or not"));
    // PROOF_UNSPECIFIED is sent by managers without the field `proof` and must be handled like a digest.
    let unspecified = |request| wrong(request).proven(Proof::Unspecified);
    let mut cases = changed(allowed(script), wrong);
    cases.extend(changed(allowed(script), unspecified));
    expecting(Expected::NotAccepted, cases)
}

pub fn no_digest(script: &Script) -> Vec<Case> {
    METHODS
        .into_iter()
        .flat_map(|method| {
            let request = TestRequest::by_account(script, method);
            [request.clone().proven(Proof::Digest), request.proven(Proof::Unspecified)]
        })
        .map(|request| (request, Expected::NotAllowed))
        .collect()
}

pub fn without_digest(script: &Script, proof: Proof) -> Vec<Case> {
    let request = |method| TestRequest::by_account(script, method).proven(proof);
    METHODS.into_iter().map(|method| (request(method), Expected::Allowed)).collect()
}

pub fn unknown(script: &Script) -> Vec<Case> {
    let unknown = &script.unknown.uri;
    METHODS
        .into_iter()
        .flat_map(|method| {
            let request = TestRequest::new(unknown, method, unknown);
            let digest =
                request.clone().with_password(unknown, &script.account.password, script.algorithms[0]);
            [digest, request.clone().proven(Proof::Dialog), request.proven(Proof::Asserted)]
        })
        .map(|request| (request, Expected::Denied))
        .collect()
}

pub fn blocked(script: &Script) -> Vec<Case> {
    let blocked = &script.blocked;
    let request = |method| {
        let request = TestRequest::new(&blocked.uri, method, &blocked.uri);
        request.with_password(&blocked.uri, &blocked.password, script.algorithms[0])
    };
    METHODS.into_iter().map(|method| (request(method), Expected::Denied)).collect()
}

/// A customer must also be blocked in an existing dialog.
pub fn blocked_in_dialog(script: &Script) -> Vec<Case> {
    let blocked = &script.blocked.uri;
    let request = |method| TestRequest::new(blocked, method, blocked).proven(Proof::Dialog);
    METHODS.into_iter().map(|method| (request(method), Expected::Denied)).collect()
}

pub fn for_another(script: &Script, method: &str) -> Vec<Case> {
    [&script.blocked.uri, &script.unknown.uri]
        .into_iter()
        .flat_map(|other| {
            let request = TestRequest::new(&script.account.uri, method, other);
            [request.clone().right(script, script.algorithms[0]), request.proven(Proof::Asserted)]
        })
        .map(|request| (request, Expected::Denied))
        .collect()
}

pub fn pending(script: &Script) -> Vec<Case> {
    let Some(request) = pending_request(script) else { return Vec::new() };
    vec![
        (request.clone().right(script, script.algorithms[0]), Expected::Pending),
        (request.proven(Proof::Dialog), Expected::Pending),
    ]
}

/// A pending subscription is stored and counted, so it also needs the password.
pub fn pending_wrong_password(script: &Script) -> Vec<Case> {
    let account = &script.account.uri;
    let request = pending_request(script).map(|it| it.with_password(account, "wrong", script.algorithms[0]));
    request.map(|request| (request, Expected::NotAccepted)).into_iter().collect()
}

fn pending_request(script: &Script) -> Option<TestRequest> {
    let presentity = &script.pending.as_ref()?.presentity;
    Some(TestRequest::new(&script.account.uri, "SUBSCRIBE", presentity))
}

pub fn empty_fields(script: &Script) -> Vec<Case> {
    let right = || TestRequest::by_account(script, "PUBLISH").right(script, script.algorithms[0]);
    refused([
        right().with_fields(|fields| *fields = Default::default()),
        right().with_fields(|fields| fields.account.clear()),
        right().with_fields(|fields| fields.method.clear()),
        right().with_fields(|fields| fields.presentity.clear()),
    ])
}

pub fn unknown_method(script: &Script) -> Vec<Case> {
    let account = &script.account;
    let request = |method| {
        let request = TestRequest::new(&account.uri, method, &account.uri);
        request.right(script, script.algorithms[0])
    };
    refused(["FROBNICATE", "subscribe", "PUBLISH\r\nSUBSCRIBE"].map(request))
}

pub fn strange_account(script: &Script) -> Vec<Case> {
    let user = script.account.uri.user.as_str();
    let host = script.account.uri.host.as_str();
    refused(
        [
            format!("sip:{user}\r\n@{host}"),
            format!("sip:{user}\u{0}@{host}"),
            format!("sip:{user}%00@{host}"),
            format!("sip:%0d%0a@{host}"),
            format!("sip:'%20OR%20'1'='1@{host}"),
            format!("sip:\u{202e}{user}@{host}"),
            format!("sip:%ff%fe@{host}"),
            format!("sip:%@{host}"),
            format!("sip:@{host}"),
            format!("sip:{user}@"),
            user.to_owned(),
            "@".to_owned(),
        ]
        .map(|account| with_account(script, account)),
    )
}

pub fn long_account(script: &Script) -> Vec<Case> {
    let host = script.account.uri.host.as_str();
    refused(
        [format!("sip:{}@{host}", "a".repeat(8_000)), format!("sip:{}@{host}", "%41".repeat(2_000))]
            .map(|account| with_account(script, account)),
    )
}

/// A request of the account with another value of `account`.
fn with_account(script: &Script, account: String) -> TestRequest {
    let request = TestRequest::by_account(script, "SUBSCRIBE").right(script, script.algorithms[0]);
    request.with_fields(|fields| fields.account = account)
}

fn refused(requests: impl IntoIterator<Item = TestRequest>) -> Vec<Case> {
    requests.into_iter().map(|request| (request, Expected::DeniedOrInvalid)).collect()
}

fn changed(cases: Vec<Case>, change: impl Fn(TestRequest) -> TestRequest) -> Vec<Case> {
    cases.into_iter().map(|(request, expected)| (change(request), expected)).collect()
}

fn expecting(expected: Expected, cases: Vec<Case>) -> Vec<Case> {
    cases.into_iter().map(|(request, _)| (request, expected)).collect()
}
