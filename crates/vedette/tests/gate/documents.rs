//! The documents that the owner stores with markers, and that other readers try to store.

use crate::http::Request;
use crate::readers::OWNER;

/// Returns the PUT of an XCAP document that contains `text`.
pub fn put(usage: &str, path: &str, text: &str) -> Request {
    let address = format!("{text}@vedette.test");
    let (media_type, document) = match usage {
        "pres-rules" | "org.openmobilealliance.pres-rules" => ("auth-policy", rules(&address)),
        "resource-lists" => (usage, resource_lists(&[&address])),
        "rls-services" => (usage, rls_services(&[("others@vedette.test", &[&address])])),
        _ => ("pidf", pidf(text)),
    };
    Request::new("PUT", path, &document).with(&format!("Content-Type: application/{media_type}+xml\r\n"))
}

pub fn pidf(note: &str) -> String {
    presence(&format!("<tuple id='t'><status><basic>open</basic></status><note>{note}</note></tuple>"))
}

/// Returns what the owner's phone publishes.
pub fn pidf_with_location() -> String {
    presence(
        "<tuple id='t'><status><basic>open</basic><gp:geopriv xmlns:gp='urn:ietf:params:xml:ns:pidf:geopriv10'>\
         <gp:location-info><civicAddress xmlns='urn:ietf:params:xml:ns:pidf:geopriv10:civicAddr'><A3>marker-location</A3>\
         </civicAddress></gp:location-info><gp:usage-rules/></gp:geopriv></status><note>marker-phone-note</note></tuple>\
         <dm:person xmlns:dm='urn:ietf:params:xml:ns:pidf:data-model' xmlns:r='urn:ietf:params:xml:ns:pidf:rpid' id='p'>\
         <r:activities><r:other>marker-activity</r:other></r:activities></dm:person>",
    )
}

/// Returns a call with this other party.
pub fn dialog_info(party: &str) -> String {
    format!(
        "<dialog-info xmlns='urn:ietf:params:xml:ns:dialog-info' version='0' state='full' entity='sip:{OWNER}'>\
         <dialog id='d' call-id='marker-call-id' local-tag='l' remote-tag='r' direction='recipient'><state>confirmed</state>\
         <remote><identity display='{party}'>sip:{party}@far.test</identity><target uri='sip:{party}@far.test'/></remote>\
         </dialog></dialog-info>"
    )
}

pub fn forward_key(target: &str) -> String {
    format!(
        "<SetForwarding xmlns='http://www.ecma-international.org/standards/ecma-323/csta/ed3'><device>alice</device>\
         <forwardingType>forwardImmediate</forwardingType><activateForward>true</activateForward>\
         <forwardDN>sip:{target}@far.test</forwardDN></SetForwarding>"
    )
}

pub fn resource_lists(addresses: &[&str]) -> String {
    let entries: String = addresses.iter().map(|address| format!("<entry uri='sip:{address}'/>")).collect();
    format!(
        "<resource-lists xmlns='urn:ietf:params:xml:ns:resource-lists'><list>{entries}</list></resource-lists>"
    )
}

/// Takes the address and the entries of each list.
pub fn rls_services(lists: &[(&str, &[&str])]) -> String {
    let service = |(list, addresses): &(&str, &[&str])| {
        let entries: String =
            addresses.iter().map(|address| format!("<rl:entry uri='sip:{address}'/>")).collect();
        format!("<service uri='sip:{list}'><list>{entries}</list></service>")
    };
    format!(
        "<rls-services xmlns='urn:ietf:params:xml:ns:rls-services' xmlns:rl='urn:ietf:params:xml:ns:resource-lists'>{}</rls-services>",
        lists.iter().map(service).collect::<String>()
    )
}

fn rules(allowed: &str) -> String {
    format!(
        "<ruleset xmlns='urn:ietf:params:xml:ns:common-policy' xmlns:pr='urn:ietf:params:xml:ns:pres-rules'><rule id='a'>\
         <conditions><identity><one id='sip:{allowed}'/></identity></conditions>\
         <actions><pr:sub-handling>allow</pr:sub-handling></actions></rule></ruleset>"
    )
}

fn presence(content: &str) -> String {
    format!("<presence xmlns='urn:ietf:params:xml:ns:pidf' entity='sip:{OWNER}'>{content}</presence>")
}
