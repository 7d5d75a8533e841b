//! Documents of real clients are composed to valid ones.

use presence::compositor::compose;
use presence::format::pidf::{Basic, Document, DocumentLimits};
use presence::package;
use presence::status::{AltContact, Status};

use crate::support::{ENTITY, assert_valid, captured, composed, mistakes};

const BARESIP: &str = r#"<?xml version="1.0" encoding="UTF-8" standalone="no"?>
<presence xmlns="urn:ietf:params:xml:ns:pidf"
    xmlns:dm="urn:ietf:params:xml:ns:pidf:data-model"
    xmlns:rpid="urn:ietf:params:xml:ns:pidf:rpid"
    entity="sip:carol@lab.test">
  <dm:person id="p4159"><rpid:activities/></dm:person>
  <tuple id="t4109">
    <status>
      <basic>open</basic>
    </status>
    <contact>sip:carol@lab.test</contact>
  </tuple>
</presence>
"#;

const PJSUA: &str = r#"<?xml version="1.0" encoding="UTF-8"?>
<presence entity="sip:erin@lab.test" xmlns="urn:ietf:params:xml:ns:pidf" xmlns:dm="urn:ietf:params:xml:ns:pidf:data-model" xmlns:rpid="urn:ietf:params:xml:ns:pidf:rpid">
 <tuple id="pjpb6oyr2ZbpVnZJWfbPKz7e5ArvlPoFW-">
  <status>
   <basic>open</basic>
  </status>
  <timestamp>2026-11-21T02:04:35.917Z</timestamp>
  <note>in a meeting</note>
 </tuple>
 <dm:person id="pjWCk7d4nngD9ObfpB3ecMG.P3m2SGMfAA">
  <rpid:activities>
   <rpid:busy />
  </rpid:activities>
  <dm:note>in a meeting</dm:note>
 </dm:person>
</presence>
"#;

const LINPHONE: &str = r#"<?xml version="1.0" encoding="UTF-8"?>
<presence xmlns:dm="urn:ietf:params:xml:ns:pidf:data-model" xmlns:rpid="urn:ietf:params:xml:ns:pidf:rpid" xmlns:pidfonline="http://www.linphone.org/xsds/pidfonline.xsd" entity="sip:alice@lab.test" xmlns="urn:ietf:params:xml:ns:pidf">
 <tuple id="u-ct7y">
  <status>
   <basic>open</basic>
   <pidfonline:online/>
  </status>
  <contact priority="0.8">sip:alice@lab.test</contact>
  <timestamp>2026-11-21T02:26:30Z</timestamp>
 </tuple>
</presence>
"#;

#[test]
fn documents_of_baresip_pjsua_and_linphone_are_accepted_and_reordered() {
    let composed = composed(&[BARESIP.as_bytes(), PJSUA.as_bytes(), LINPHONE.as_bytes()]);

    let expected = r#"<?xml version="1.0" encoding="UTF-8"?>
<presence xmlns="urn:ietf:params:xml:ns:pidf" xmlns:dm="urn:ietf:params:xml:ns:pidf:data-model" xmlns:rpid="urn:ietf:params:xml:ns:pidf:rpid" xmlns:vedette="urn:vedette:presence" entity="sip:alice@lab.test">
<tuple id="pjpb6oyr2ZbpVnZJWfbPKz7e5ArvlPoFW-"><status><basic>open</basic></status><note>in a meeting</note><timestamp>2026-11-21T02:04:35.917Z</timestamp></tuple>
<tuple id="u-ct7y"><status><basic>open</basic></status><contact priority="0.8">sip:alice@lab.test</contact><timestamp>2026-11-21T02:26:30Z</timestamp></tuple>
<tuple id="t4109"><status><basic>open</basic></status><contact>sip:carol@lab.test</contact></tuple>
<dm:person id="pjWCk7d4nngD9ObfpB3ecMG.P3m2SGMfAA"><rpid:activities><rpid:busy/></rpid:activities><vedette:status>occupied</vedette:status><dm:note>in a meeting</dm:note></dm:person>
</presence>
"#;
    assert_eq!(std::str::from_utf8(&composed.document).unwrap(), expected);
    assert_eq!((composed.status, composed.basic), (Status::Occupied, Basic::Open));
    assert_eq!(composed.notes, ["in a meeting"]);
    assert_eq!(composed.activities, ["busy"]);
}

#[test]
fn every_captured_body_is_accepted_and_composes_to_a_valid_document() {
    let bodies = captured();
    let mut documents = Vec::new();
    for (name, body) in &bodies {
        if let Err(refusal) = Document::parse(body, &DocumentLimits::default()) {
            panic!("{name}: {refusal}");
        }
        documents.push((name.clone(), composed(&[body]).document.to_vec()));
    }
    let all: Vec<&[u8]> = bodies.iter().map(|(_, body)| body.as_slice()).collect();
    documents.push(("all together".into(), composed(&all).document.to_vec()));

    let expected = if test_inputs::outside("captures/messages").is_some() { 3 + 16 } else { 3 };
    assert!(bodies.len() >= expected, "{}", bodies.len());
    assert_valid(&documents);
}

#[test]
fn documents_written_by_hand_are_accepted() {
    for (encoding, basic) in [("UTF-8", "Open"), ("us-ascii", "open"), ("utf8", "open")] {
        let name = format!("{encoding}, {basic}");
        let body = format!(
            "<?xml version='1.0' encoding='{encoding}'?>\n<presence xmlns='urn:ietf:params:xml:ns:pidf' entity='{ENTITY}'>\n  \
             <tuple id='desk'><status><basic>{basic}</basic></status></tuple>\n</presence>\n"
        );

        let checked = package::find("presence").unwrap().check_body(body.as_bytes(), None).unwrap();

        assert_eq!(checked.summary.basic, Some(Basic::Open), "{name}");
        assert_eq!(composed(&[&checked.document]).basic, Basic::Open, "{name}");
    }
}

#[test]
fn generated_documents_of_every_status_are_valid() {
    let mut documents: Vec<_> = [true, false]
        .map(|reachable| {
            (format!("reachable {reachable}"), compose(ENTITY, &[], reachable).document.to_vec())
        })
        .to_vec();
    let contacts = AltContact::list([("tel:+1", 800), ("im:a@lab.test", 5)].into_iter()).unwrap();
    for status in Status::names().map(Status::parse).chain([None]) {
        let plain = Status::document(status, ENTITY, None, &[]);
        let full = Status::document(status, ENTITY, Some("<&\"\u{1}ü"), &contacts);
        documents.push((format!("{status:?}"), plain));
        documents.push((format!("{status:?} with a comment and contacts"), full));
    }
    let statuses: Vec<&[u8]> = documents.iter().map(|(_, document)| document.as_slice()).collect();
    documents.push(("all together".into(), composed(&statuses).document.to_vec()));

    assert_valid(&documents);
}

#[test]
fn the_schemas_refuse_wrong_order_ids_and_values() {
    let changes = [
        ("<basic>open", "<basic>Open"),
        ("priority=\"0.8\"", "priority=\"1.5\""),
        ("id=\"t4109\"", "id=\"4109\""),
        ("id=\"t4109\"", "id=\"u-ct7y\""),
        ("<status>", "<note/><status>"),
        ("<rpid:busy/>", "<rpid:hungry/>"),
        ("<rpid:activities>", "<dm:note/><rpid:activities>"),
        ("2026-11-21T", "21.11.2026 "),
    ];
    let valid = composed(&[BARESIP.as_bytes(), PJSUA.as_bytes(), LINPHONE.as_bytes()]).document;
    let valid = std::str::from_utf8(&valid).unwrap();
    assert_valid(&[("unchanged".into(), valid.into())]);

    for (what, instead) in changes {
        let mistakes = mistakes(&[(instead.into(), valid.replacen(what, instead, 1).into())]);

        assert!(mistakes.is_none_or(|mistakes| mistakes.concat().contains("presence.xsd")), "{instead}");
    }
}
