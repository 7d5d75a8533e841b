//! A phone registers with an instance ID and gets a public GRUU, queries its bindings and removes them.

use super::harness::{Harness, PHONE};

fn register(cseq: u32, contact: &str) -> String {
    format!(
        "REGISTER sip:lab.test SIP/2.0\n\
         Via: SIP/2.0/TCP 127.0.0.1:7000;branch=z9hG4bKd{cseq};alias\n\
         Via: SIP/2.0/UDP {PHONE};branch=z9hG4bKp{cseq};received=192.0.2.7;rport=5062\n\
         Max-Forwards: 69\n\
         From: <sip:alice@lab.test>;tag=a\n\
         To: <sip:alice@lab.test>\n\
         Call-ID: register\n\
         CSeq: {cseq} REGISTER\n\
         {contact}\
         Supported: outbound, gruu\n\
         Content-Length: 0\n\n",
    )
}

#[test]
fn a_phone_registers_queries_and_unregisters() {
    let mut harness = Harness::new(true);
    let desk =
        format!("Contact: <sip:alice@{PHONE};ob>;expires=300;q=0.5;+sip.instance=\"<urn:uuid:1-2-3>\"\n");
    harness.phone(&register(1, &desk));
    harness.commit();

    harness.comment("A second phone, and a query a minute later");
    harness.phone(&register(3, "Contact: <sip:alice@192.0.2.8:5060>\nExpires: 600\n"));
    harness.commit();
    harness.pass(60);
    harness.phone(&register(4, ""));
    harness.commit();

    harness.comment("A late REGISTER with a lower CSeq, and the removal of all bindings");
    harness.phone(&register(2, "Contact: <sip:alice@192.0.2.8:5060>;expires=0\n"));
    harness.commit();
    harness.phone(&register(5, "Contact: *\nExpires: 0\n"));
    harness.commit();
    harness.compare("register.ladder");
}
