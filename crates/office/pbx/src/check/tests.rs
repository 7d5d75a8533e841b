use serde_json::{Value, json};
use sip::MessageLimits;

use super::CheckVerdict::{Fails, Missing, Warning, Works};
use super::*;
use crate::settings::PbxSettings;
use crate::values::PbxLimits;

#[test]
fn with_the_address_alone_the_check_proposes_the_kind_and_names_what_is_missing() {
    let pbx = entry(json!({ "upstream": true }));
    let answers = PbxAnswers { options: answer("200 OK\r\nUser-Agent: FreeSWITCH"), ..PbxAnswers::default() };

    assert_eq!(answers.kind(&pbx), Some(PbxKind::FreeSwitch));
    for part in ["vouches", "user", "event_socket"] {
        assert_eq!(verdicts(&pbx, &answers, part), [Missing], "{part}");
    }
}

#[test]
fn a_stated_kind_stays_and_gets_a_warning_if_the_pbx_answers_as_another() {
    let pbx = entry(json!({ "kind": "kamailio" }));
    let answers = PbxAnswers { options: answer("404 Not Found\r\nServer: FPBX-17"), ..PbxAnswers::default() };

    assert_eq!(answers.kind(&pbx), Some(PbxKind::Kamailio));
    assert_eq!(verdicts(&pbx, &answers, "kind"), [Warning]);
}

#[test]
fn vouching_needs_a_challenge_and_with_several_domains_the_domain_as_realm() {
    let challenge =
        |realm| format!("401 Unauthorized\r\nWWW-Authenticate: Digest realm=\"{realm}\", nonce=\"1\"");
    for (domains, response, verdict) in [
        (json!([]), challenge("asterisk"), Works),
        (json!(["*"]), challenge("asterisk"), Fails),
        (json!(["*"]), challenge("acme.test"), Works),
        (json!([]), "200 OK".to_owned(), Fails),
        (json!([]), "403 Forbidden".to_owned(), Warning),
    ] {
        let pbx = entry(json!({ "upstream": true, "vouches": true, "domains": domains }));
        let answers = PbxAnswers { register: answer(&response), ..PbxAnswers::default() };

        assert_eq!(verdicts(&pbx, &answers, "vouches"), [verdict, Warning, Warning], "{response}");
    }
}

#[test]
fn an_account_works_also_without_a_lamp_of_its_own() {
    let pbx = entry(json!({ "user": "199", "password": "pw" }));
    for (response, verdict) in [("202 OK", Works), ("404 No", Works), ("403 No", Fails), ("489 No", Fails)] {
        let answers = PbxAnswers { subscribe: answer(response), ..PbxAnswers::default() };

        assert_eq!(verdicts(&pbx, &answers, "user"), [verdict], "{response}");
    }
}

#[test]
fn an_event_socket_has_a_warning_and_no_text_has_a_password() {
    let socket = json!({ "server": "pbx.test", "password": "hunter3" });
    let pbx = entry(json!({ "user": "198", "password": "hunter2", "event_socket": socket }));
    let answers = PbxAnswers { control: Some(Ok(None)), ..PbxAnswers::default() };

    let all = format!(
        "{:?} {:?}",
        answers.findings(&pbx, &[]),
        PbxKind::ALL.map(|kind| lines_to_paste(&pbx, kind, &[]))
    );

    assert_eq!(verdicts(&pbx, &answers, "event_socket"), [Works, Warning]);
    assert!(all.contains("no TLS") && all.contains("[198]") && !all.contains("hunter"), "{all}");
}

#[test]
fn a_link_that_works_has_no_lines_to_paste() {
    let pbx = entry(json!({ "ami": { "server": "pbx.test", "user": "vedette", "password": "pw" } }));
    for control in [Ok(None), Err("refused".to_owned())] {
        let answers = PbxAnswers { control: Some(control.clone()), ..PbxAnswers::default() };

        let lines = lines_to_paste(&pbx, PbxKind::Asterisk, &answers.findings(&pbx, &[]));

        assert_eq!(lines.iter().any(|lines| lines.place.contains("AMI")), control.is_err());
    }
}

fn entry(settings: Value) -> CheckedPbx {
    let settings = serde_json::from_value(settings).unwrap();
    let settings = PbxSettings { domain: "acme.test".into(), server: Some("pbx.test".into()), ..settings };
    CheckedPbx::new(settings, None, &PbxLimits::default()).unwrap()
}

fn answer(head: &str) -> Option<Result<PbxResponse, String>> {
    let response = Message::parse(format!("SIP/2.0 {head}\r\n\r\n").into(), &MessageLimits::default());
    Some(Ok(PbxResponse::of(&response.unwrap())))
}

fn verdicts(pbx: &CheckedPbx, answers: &PbxAnswers, part: &str) -> Vec<CheckVerdict> {
    let findings = answers.findings(pbx, &[]);
    findings.iter().filter(|finding| finding.part == part).map(|finding| finding.verdict).collect()
}
