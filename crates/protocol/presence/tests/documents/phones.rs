//! The document that each phone gets for a ringing user, as a golden file. UPDATE_PHONES=1 writes them anew.

use std::path::Path;

use presence::compositor::Contribution;
use presence::package::{self, EventState, Relation};
use presence::time::Timestamp;

/// File, event package, Accept and User-Agent.
const PHONES: [(&str, &str, &str, &str); 6] = [
    ("polycom", "presence", "application/xpidf+xml", "PolycomVVX-VVX_410-UA/5.9"),
    ("digium", "presence", "application/pidf+xml", "Digium D65 2_9_8"),
    ("grandstream", "presence", "application/pidf+xml", "Grandstream GXP2170 1.0.11.64"),
    ("yealink", "dialog", "application/dialog-info+xml", "Yealink SIP-T46S 66.85.0.5"),
    ("bria", "dialog", "application/dialog-info+xml", "Bria 6"),
    ("linksys", "dialog", "application/dialog-info+xml", "Linksys/SPA962-6.1.5(a)"),
];

const CALLS: &str = r#"<dialog-info xmlns="urn:ietf:params:xml:ns:dialog-info" version="0" state="full" entity="sip:alice@lab.test">
<dialog id="1" call-id="one" local-tag="a" remote-tag="b" direction="initiator"><state>confirmed</state></dialog>
<dialog id="2" call-id="two" local-tag="c" remote-tag="d" direction="recipient"><state>early</state></dialog></dialog-info>"#;

#[test]
fn each_phone_gets_the_form_that_it_shows() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/documents/phones");
    let calls = Contribution { scope: "pbx", document: CALLS.as_bytes(), ..Contribution::default() };
    let event_state = EventState {
        entity: "sip:alice@lab.test",
        contributions: vec![("dialog", calls)],
        is_reachable: true,
        ..EventState::default()
    };
    for (phone, event, accept, agent) in PHONES {
        let package = package::find(event).unwrap();
        let composed = package
            .compose(package.view(Relation::Colleague { sees_remote: false }, Timestamp(0)), &event_state);
        let form = package.form([accept].into_iter(), agent).unwrap();
        let shown = package.render(form, || event_state.entity.to_owned(), &composed).unwrap_or(composed);
        let (before, behind) = shown.document.split_at(shown.version_at.unwrap_or(0));
        let version: &[u8] = if shown.version_at.is_some() { b"1" } else { b"" };
        let document = String::from_utf8([before, version, behind].concat()).unwrap();

        let file = folder.join(format!("{phone}.xml"));
        if std::env::var_os("UPDATE_PHONES").is_some() {
            std::fs::write(&file, &document).unwrap();
        }
        assert_eq!(std::fs::read_to_string(&file).unwrap_or_default(), document, "{phone}");
    }
}
