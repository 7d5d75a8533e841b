//! Who receives a location, and until when (RFC 4119).

use presence::compositor::{Composed, Contribution, View, compose_view};
use presence::time::Timestamp;

use crate::support::{ENTITY, assert_valid};

/// 2026-11-21T12:00:00Z
const NOON: Timestamp = Timestamp(1_795_262_400_000);
const HOUR: u64 = 3_600_000;

fn geopriv(expiry: &str) -> String {
    format!(
        "<gp:geopriv xmlns:gp='urn:ietf:params:xml:ns:pidf:geopriv10'><gp:location-info>\
         <ca:civicAddress xmlns:ca='urn:ietf:params:xml:ns:pidf:geopriv10:civicAddr'><ca:A3>Berlin</ca:A3>\
         </ca:civicAddress></gp:location-info><gp:usage-rules>{expiry}</gp:usage-rules></gp:geopriv>"
    )
}

fn expiring(at: &str) -> String {
    geopriv(&format!(
        "<gbp:retention-expiry xmlns:gbp='urn:ietf:params:xml:ns:pidf:geopriv10:basicPolicy'>{at}</gbp:retention-expiry>"
    ))
}

fn tuple(status: &str, more: &str) -> String {
    format!("<tuple id='t'><status><basic>open</basic>{status}</status>{more}</tuple>")
}

fn composed(view: View, inside: &str) -> Composed {
    let document = format!(
        "<presence xmlns='urn:ietf:params:xml:ns:pidf' xmlns:dm='urn:ietf:params:xml:ns:pidf:data-model' \
         xmlns:rpid='urn:ietf:params:xml:ns:pidf:rpid' xmlns:x='urn:x' entity='{ENTITY}'>{inside}</presence>"
    );
    let phone =
        Contribution { scope: "s", newest: 1, document: document.as_bytes(), ..Contribution::default() };
    let composed = compose_view(view, ENTITY, &[phone], true);
    assert_valid(&[(inside.to_owned(), composed.document.to_vec())]);
    composed
}

#[track_caller]
fn shows(composed: &Composed, is_shown: bool) {
    let document = std::str::from_utf8(&composed.document).unwrap();
    assert_eq!(document.contains("Berlin"), is_shown, "{document}");
    assert_eq!(composed.hides_location, !is_shown, "{document}");
}

#[test]
fn a_location_is_shown_to_the_presentity_alone_wherever_it_stands() {
    let location = expiring("2026-11-21T13:00:00Z");
    let gml = "<gml:Point xmlns:gml='http://www.opengis.net/gml'><gml:pos>Berlin</gml:pos></gml:Point>";
    for inside in [
        tuple(&location, ""),
        tuple("", &location),
        format!("<dm:device id='d'>{location}<dm:deviceID>urn:x:1</dm:deviceID></dm:device>"),
        format!("<dm:person id='p'>{location}</dm:person>"),
        location.clone(),
        tuple("", &format!("<x:wrapped><x:more>{location}</x:more></x:wrapped>")),
        format!("<dm:person id='p'><rpid:place-type>{location}</rpid:place-type></dm:person>"),
        tuple("", gml),
    ] {
        shows(&composed(View::Watcher, &inside), false);
        shows(&composed(View::Presentity(NOON), &inside), true);
    }
}

#[test]
fn elements_beside_a_location_are_shown_to_all_watchers() {
    let inside = tuple(&expiring("2026-11-21T13:00:00Z"), "<x:mood/><note>here</note>");

    let composed = composed(View::Watcher, &inside);

    let document = std::str::from_utf8(&composed.document).unwrap();
    let expected = "<status><basic>open</basic></status><x:mood xmlns:x=\"urn:x\"/><note>here</note></tuple>";
    assert!(document.contains(expected), "{document}");
}

#[test]
fn a_location_is_dropped_when_it_has_expired() {
    for (expiry, is_shown) in [
        ("2026-11-21T12:00:01Z", true),
        (" 2026-11-21T13:00:01+01:00\n", true),
        ("2026-11-21T12:00:00Z", false),
        ("2026-11-21T12:30:00+01:00", false),
        ("tomorrow", false),
        ("", false),
    ] {
        let inside = tuple(&expiring(expiry), "<timestamp>2026-11-21T11:59:00Z</timestamp>");
        shows(&composed(View::Presentity(NOON), &inside), is_shown);
    }
}

#[test]
fn without_an_expiry_a_location_is_kept_for_a_day_from_its_timestamp() {
    let inside = tuple(&geopriv(""), "<timestamp>2026-11-21T12:00:00Z</timestamp>");
    let at = |hours: u64| View::Presentity(Timestamp(NOON.0 + hours * HOUR));

    shows(&composed(at(23), &inside), true);
    shows(&composed(at(24), &inside), false);
    // It was received with its publication, which does not live for a day without a refresh.
    shows(&composed(at(24), &tuple(&geopriv(""), "")), true);
}
