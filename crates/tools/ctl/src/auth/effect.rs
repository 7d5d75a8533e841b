//! The effect of an answer at a manager, and whether it was expected.

use proto::v1::{AuthoriseResponse, Decision};
use sip::digest::Algorithm;
use tonic::{Code, Status};

use super::login::Login;
use super::test_request::TestRequest;
use crate::table::{cut, printable};

pub type Answer = Result<AuthoriseResponse, Status>;

/// How a manager would handle the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    Granted,
    /// A pending subscription.
    Pending,
    Denied,
    /// The digest does not match the HA1, or there is no digest or no HA1.
    NotVerified,
    /// The answer has no valid decision.
    Invalid,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expected {
    /// Granted after a correct proof.
    Accepted,
    /// ALLOW for a request without a digest.
    Allowed,
    Pending,
    /// DENY, or an HA1 that does not match.
    NotAccepted,
    /// Anything but a grant, for a request without a proof.
    NotAllowed,
    Denied,
    /// DENY, or a gRPC status for an invalid request.
    DeniedOrInvalid,
}

/// The gRPC statuses for an invalid request.
const INVALID_REQUEST: [Code; 3] = [Code::InvalidArgument, Code::OutOfRange, Code::ResourceExhausted];

/// Returns the effect of an answer. If it has an HA1, the digest must match it, whatever the decision is.
pub fn effect(response: &AuthoriseResponse, login: Option<&Login>) -> Effect {
    let granted = match response.decision() {
        Decision::Allow | Decision::Verify => Effect::Granted,
        Decision::Pending => Effect::Pending,
        Decision::Deny => return Effect::Denied,
        Decision::Unspecified => return Effect::Invalid,
    };
    match login {
        Some(login) if has_ha1(response) => {
            let ha1 = ha1_by(response, login.algorithm);
            if !ha1.is_empty() && login.matches(ha1) { granted } else { Effect::NotVerified }
        }
        None if has_ha1(response) => Effect::NotVerified,
        _ if response.decision() == Decision::Verify => Effect::NotVerified,
        _ => granted,
    }
}

pub fn has_ha1(response: &AuthoriseResponse) -> bool {
    Algorithm::ALL.into_iter().any(|algorithm| !ha1_by(response, algorithm).is_empty())
}

pub fn ha1_by(response: &AuthoriseResponse, algorithm: Algorithm) -> &str {
    match algorithm {
        Algorithm::Md5 => &response.ha1_md5,
        Algorithm::Sha256 => &response.ha1_sha256,
        Algorithm::Sha512_256 => &response.ha1_sha512_256,
    }
}

impl Expected {
    /// Returns whether the answer is the expected one.
    pub fn is_met(self, request: &TestRequest, answer: &Answer) -> bool {
        let response = match answer {
            Ok(response) => response,
            Err(status) => {
                let may_refuse = matches!(self, Expected::DeniedOrInvalid | Expected::NotAllowed);
                return may_refuse && INVALID_REQUEST.contains(&status.code());
            }
        };
        let effect = effect(response, request.login.as_ref());
        match self {
            Expected::Accepted => effect == Effect::Granted,
            Expected::Allowed => response.decision() == Decision::Allow,
            Expected::Pending => effect == Effect::Pending,
            Expected::NotAccepted | Expected::NotAllowed => {
                matches!(effect, Effect::Denied | Effect::NotVerified)
            }
            Expected::Denied | Expected::DeniedOrInvalid => effect == Effect::Denied,
        }
    }
}

/// Returns a short description of an answer: "VERIFY, HA1 matches".
pub fn describe(request: &TestRequest, answer: &Answer) -> String {
    let response = match answer {
        Ok(response) => response,
        Err(status) => {
            return format!("{:?}: {}", status.code(), cut(&printable(&rpc::reason(status)), 80));
        }
    };
    let decision = match response.decision() {
        Decision::Unspecified => format!("decision {}", response.decision),
        known => known.as_str_name().trim_start_matches("DECISION_").to_owned(),
    };
    let more = match effect(response, request.login.as_ref()) {
        Effect::Denied => match response.sip_status {
            0 => " 403".to_owned(),
            status => format!(" {status}"),
        },
        Effect::NotVerified => match request.login.as_ref().map(|login| ha1_by(response, login.algorithm)) {
            None => String::new(),
            Some("") => ", no HA1 for this algorithm".to_owned(),
            Some(_) => ", HA1 does not match".to_owned(),
        },
        Effect::Granted | Effect::Pending if has_ha1(response) => ", HA1 matches".to_owned(),
        Effect::Granted | Effect::Pending => String::new(),
        Effect::Invalid => ", which is no valid decision".to_owned(),
    };
    let reason = cut(&printable(&response.sip_reason), 40);
    format!("{decision}{more} {reason}").trim_end().to_owned()
}

#[cfg(test)]
mod tests {
    use sip::digest::ha1;

    use super::super::script::Script;
    use super::*;

    fn request(password: &str) -> TestRequest {
        let script = Script::parse(super::super::SAMPLE).unwrap();
        let request = TestRequest::by_account(&script, "PUBLISH");
        request.with_password(&script.account.uri, password, Algorithm::Sha256)
    }

    fn response(decision: Decision, md5: &str, sha256: &str) -> AuthoriseResponse {
        let of = |algorithm, password: &str| match password {
            "" => String::new(),
            password => ha1(algorithm, "alice", "vedette.test", password),
        };
        AuthoriseResponse {
            decision: decision.into(),
            ha1_md5: of(Algorithm::Md5, md5),
            ha1_sha256: of(Algorithm::Sha256, sha256),
            ..AuthoriseResponse::default()
        }
    }

    #[test]
    fn an_ha1_must_match_the_digest_whatever_the_decision() {
        let login = request("alicepw").login;
        for (decision, md5, sha256, expected) in [
            (Decision::Verify, "alicepw", "alicepw", Effect::Granted),
            (Decision::Allow, "alicepw", "alicepw", Effect::Granted),
            (Decision::Pending, "alicepw", "alicepw", Effect::Pending),
            (Decision::Allow, "", "", Effect::Granted),
            (Decision::Pending, "", "", Effect::Pending),
            (Decision::Deny, "", "alicepw", Effect::Denied),
            (Decision::Verify, "", "other", Effect::NotVerified),
            (Decision::Allow, "", "other", Effect::NotVerified),
            (Decision::Pending, "", "other", Effect::NotVerified),
            (Decision::Allow, "alicepw", "", Effect::NotVerified),
            (Decision::Verify, "", "", Effect::NotVerified),
            (Decision::Unspecified, "", "alicepw", Effect::Invalid),
        ] {
            let response = response(decision, md5, sha256);

            assert_eq!(effect(&response, login.as_ref()), expected, "{decision:?} {md5:?} {sha256:?}");
        }
    }

    #[test]
    fn a_wrong_password_must_be_refused_or_get_an_ha1_that_does_not_match() {
        let wrong = request("wrong");

        let not_accepted = |answer| Expected::NotAccepted.is_met(&wrong, &Ok(answer));

        assert!(not_accepted(response(Decision::Verify, "alicepw", "alicepw")));
        assert!(not_accepted(response(Decision::Deny, "", "")));
        assert!(!not_accepted(response(Decision::Allow, "", "")));
        assert!(!not_accepted(response(Decision::Pending, "", "")));
        assert!(!Expected::NotAccepted.is_met(&wrong, &Err(Status::internal("broken"))));
    }

    #[test]
    fn only_invalid_requests_may_be_answered_with_a_grpc_status() {
        let asked = request("alicepw");

        for expected in [Expected::Accepted, Expected::Denied, Expected::NotAccepted, Expected::Allowed] {
            assert!(!expected.is_met(&asked, &Err(Status::invalid_argument("what?"))), "{expected:?}");
        }
        assert!(Expected::DeniedOrInvalid.is_met(&asked, &Err(Status::invalid_argument("what?"))));
        assert!(!Expected::DeniedOrInvalid.is_met(&asked, &Err(Status::unknown("panicked"))));
    }
}
