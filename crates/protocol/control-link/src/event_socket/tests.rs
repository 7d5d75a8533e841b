use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use presence::document_summary::summarize;
use presence::format::DocumentLimits;
use presence::format::dialog_info::{CallDialog, DialogInfo};
use presence::package;
use presence::status::Status::{self, Available, OnThePhone, Ringing};
use serde_json::{Value, json};
use sip::Instant;

use super::frames::MAX_EVENT;
use super::{SwitchSession, SwitchSettings, commands};
use crate::calls::{CallKind, CallRefusal, CallSettings, Numbers};
use crate::hosts::{HostFallback, PbxHosts};
use crate::names::NameTemplate;
use crate::session::{ActionId, ControlSession, Loss, SessionOutput};
use crate::wishes::Wish;

const ANNA: &str = "101@acme.example";
const ACME_EXISTS: &str = "api domain_exists acme.example";
const GLOBEX_EXISTS: &str = "api domain_exists globex.example";
/// The address that 150@192.0.2.20 has while that host is read.
const OTTO: &str = "150@acme.example";
const CONTACTS: &str = "api sofia_contact */101@acme.example";

#[test]
fn only_an_event_socket_that_admits_this_address_gets_the_password() {
    for (greeting, loss) in [
        ("SSH-2.0\r\n", Loss::NotEventSocket),
        ("Content-Type: text/rude-rejection\n\n", Loss::AddressRefused),
    ] {
        let mut session = SwitchSession::new(Arc::new(settings()));
        session.connect(Instant(0));

        assert_eq!(session.handle_bytes(greeting.as_bytes(), Instant(0)), Err(loss));
        assert_eq!(session.poll_output(), None);
    }
}

#[test]
fn a_shutdown_silence_and_a_wrong_password_end_the_connection() {
    let mut pbx = Pbx::connected(settings());
    pbx.write("text/disconnect-notice", "Goodbye");
    assert_eq!(pbx.loss.take(), Some(Loss::Closed));

    pbx.connect();
    pbx.session.handle_timeout(Instant(10_000)).unwrap();
    assert_eq!(pbx.session.handle_timeout(Instant(30_000)), Err(Loss::Silent));

    pbx.answers.insert("auth secret", "-ERR invalid".into());
    pbx.connect();
    assert_eq!(pbx.loss, Some(Loss::WrongPassword));
}

#[test]
fn each_login_lists_the_calls_slots_phones_and_mailboxes_of_the_served_domains() {
    let mut pbx = Pbx::connected(settings());
    pbx.list_channels(&[row("a", ANNA, "HELD"), row("b", "", "ACTIVE")]);
    let lots = "<lots>\n <lot name=\"park@globex.example\">\n  <extension uuid=\"b\">*5901</extension>\n </lot>\n</lots>\n";
    pbx.answers.insert(commands::PARKED, lots.into());
    pbx.answers.insert("api vm_boxcount 101@acme.example|all", "2:1:0:0".into());

    pbx.connect();

    assert_eq!(pbx.statuses(ANNA), [Some(OnThePhone)]);
    assert_eq!(pbx.calls(ANNA), ["initiator held sip:600@acme.example"]);
    assert_eq!(pbx.calls("park+*5901@globex.example"), ["recipient parked sip:030123@globex.example"]);
    assert_eq!(pbx.statuses("101@globex.example"), [Some(Available)]);
    assert!(pbx.statuses("101@other.example").is_empty());
    assert!(pbx.documents(ANNA, package::MAILBOX).concat().contains("2/1"));
    assert_eq!(pbx.outputs.last(), Some(&SessionOutput::Listed { extensions: 2, warning: None }));
}

#[test]
fn the_directory_gives_the_users_and_the_mailboxes_of_phones_that_are_off() {
    let mut pbx = Pbx::connected(settings());
    pbx.answers.insert(
        "api list_users domain acme.example",
        "userid|context|domain|group\n101|a|acme.example|b\n105|a|acme.example|b\n\n+OK\n".into(),
    );
    pbx.answers.insert("api vm_boxcount 101@acme.example|all", "0:0:0:0".into());
    pbx.answers.insert("api vm_boxcount 105@acme.example|all", "3:0:0:0".into());

    pbx.connect();

    let users = [ANNA, "105@acme.example"].map(address::PresentityKey::restored).into();
    assert!(pbx.outputs.contains(&SessionOutput::Users { domain: "acme.example".into(), users }));
    assert!(pbx.documents("105@acme.example", package::MAILBOX).concat().contains("3/0"));
}

#[test]
fn a_script_lights_the_key_of_a_feature_but_a_written_lamp_is_no_call() {
    let mut pbx = Pbx::connected(settings());

    for (proto, from, state) in [
        ("dnd", "dnd+101@acme.example", "confirmed"),
        ("dnd", ANNA, "terminated"),
        ("sip", ANNA, "confirmed"),
    ] {
        pbx.event(
            &json!({ "Event-Name": "PRESENCE_IN", "login": "vedette", "proto": proto, "from": from, "answer-state": state }),
        );
    }

    assert_eq!(pbx.statuses("dnd+101@acme.example"), [Some(OnThePhone), None]);
    assert_eq!(pbx.statuses(ANNA), [Some(Available), Some(Status::DoNotDisturb), Some(Available)]);
}

#[test]
fn do_not_disturb_outlasts_the_call_of_its_feature_code_and_the_night_mode_is_none() {
    let mut pbx = Pbx::connected(settings());
    let lit = |proto, from| json!({ "Event-Name": "PRESENCE_IN", "proto": proto, "from": from, "answer-state": "confirmed" });

    pbx.channel("a", "ACTIVE", "answered");
    pbx.event(&lit("dnd", "dnd+101@acme.example"));
    pbx.channel("a", "HANGUP", "hangup");
    pbx.event(&lit("sip", "*280@acme.example"));

    assert_eq!(pbx.statuses(ANNA).last(), Some(&Some(Status::DoNotDisturb)));
    assert_eq!(pbx.statuses("*280@acme.example"), [Some(OnThePhone)]);
}

#[test]
fn do_not_disturb_that_the_page_has_set_ends_with_the_feature_code() {
    let mut pbx = Pbx::connected(settings());
    let lamp = |proto, from, state| json!({ "Event-Name": "PRESENCE_IN", "proto": proto, "from": from, "answer-state": state });

    pbx.event(&lamp("sip", ANNA, "confirmed"));
    pbx.event(&lamp("dnd", "dnd+101@acme.example", "terminated"));

    assert_eq!(pbx.statuses(ANNA), [Some(Available), Some(Status::DoNotDisturb), Some(Available)]);
}

#[test]
fn a_directory_that_lacks_a_registered_user_is_not_reported_as_complete() {
    let mut pbx = Pbx::connected(settings());
    pbx.answers.insert("api list_users domain acme.example", "199|a|acme.example|b\n".into());

    pbx.connect();

    assert!(!pbx.outputs.iter().any(|output| matches!(output, SessionOutput::Users { .. })));
}

#[test]
fn the_lamp_of_a_user_is_do_not_disturb_until_the_switch_offers_a_call() {
    let mut pbx = Pbx::connected(settings());
    let mut lamp =
        json!({ "Event-Name": "PRESENCE_IN", "proto": "sip", "from": ANNA, "answer-state": "confirmed" });

    pbx.event(&lamp);
    pbx.channel("a", "RINGING", "ringing");
    pbx.channel("a", "HANGUP", "hangup");
    lamp["astate"] = "confirmed".into();
    pbx.event(&lamp);

    assert_eq!(
        pbx.statuses(ANNA),
        [Some(Available), Some(Status::DoNotDisturb), Some(Ringing), Some(Available)]
    );
}

#[test]
fn a_row_of_a_channel_that_does_not_exist_lights_no_lamp() {
    let mut pbx = Pbx::connected(settings());
    pbx.list_channels(&[row("stale", ANNA, "ACTIVE")]);
    pbx.answers.insert("api uuid_exists stale", "false".into());

    pbx.connect();
    pbx.pass(120);

    assert!(!pbx.sent("api uuid_exists").is_empty());
    assert!(!pbx.statuses(ANNA).contains(&Some(OnThePhone)));
}

#[test]
fn a_new_domain_is_listed_on_the_same_connection() {
    let mut pbx = Pbx::connected(settings());
    pbx.answers.insert("api sofia_contact */101@other.example", "sofia/internal/sip:101@192.0.2.31".into());

    pbx.session.set_hosts(hosts(&["acme.example", "other.example"]), pbx.now);
    pbx.pass(0);

    assert_eq!(pbx.statuses("101@other.example"), [Some(Available)]);
    assert_eq!(pbx.statuses(ANNA), [Some(Available)]);
}

#[test]
fn the_directory_gives_the_names_of_its_users() {
    let mut pbx = Pbx::connected(settings());
    pbx.session = SwitchSession::new(Arc::new(settings())).with_names();
    pbx.session.set_hosts(hosts(&["acme.example"]), pbx.now);
    let directory = "101|a|acme.example|b|c||Anna Berg|101\n102|a|acme.example|b|c||102|102\n103|a|acme.example|b|c||A|B|103\n";
    pbx.answers.insert("api list_users domain acme.example", directory.into());

    pbx.connect();

    assert_eq!(["101", "102", "103"].map(|user| pbx.session.name_of(user)), ["Anna Berg", "", ""]);
}

#[test]
fn a_host_without_phones_from_which_a_registered_user_calls_is_named() {
    for (host, is_named) in [("phones.example", true), ("other.example", false), ("acme.example", false)] {
        let mut pbx = Pbx::connected(settings());
        pbx.session.set_hosts(hosts_with_fallback(&[]), pbx.now);
        pbx.connect();

        pbx.event(&json!({
            "Event-Name": "CHANNEL_CALLSTATE", "Unique-ID": "a", "Channel-Call-State": "ACTIVE",
            "Call-Direction": "inbound", "Channel-Presence-ID": format!("101@{host}"),
        }));

        let names_host = |output: &SessionOutput| matches!(output, SessionOutput::Listed { warning: Some(text), .. } if text.contains(host));
        assert_eq!(pbx.outputs.iter().any(names_host), is_named, "{host}");
    }
}

#[test]
fn the_host_of_the_server_is_read_if_the_switch_lacks_the_domain() {
    let pbx = Pbx::named_after_address(hosts_with_fallback(&[]), &[(ACME_EXISTS, "false")]);

    let users = [address::PresentityKey::restored(OTTO)].into();
    assert!(pbx.outputs.contains(&SessionOutput::Users { domain: "acme.example".into(), users }));
    assert_eq!(pbx.statuses(OTTO), [Some(OnThePhone)]);
    assert!(pbx.documents(OTTO, package::MAILBOX).concat().contains("1/0"));
    assert_eq!(pbx.calls("park+5901@acme.example").len(), 1);
}

#[test]
fn nothing_of_the_host_of_the_server_is_read_if_the_switch_may_have_the_domain() {
    for answer in ["true", "-ERR domain_exists Command not found!"] {
        let mut pbx = Pbx::named_after_address(hosts_with_fallback(&[]), &[(ACME_EXISTS, answer)]);

        pbx.event(&json!({ "Event-Name": "PRESENCE_IN", "proto": "dnd", "from": "150@192.0.2.20", "answer-state": "confirmed" }));
        pbx.pass(120);

        let read: Vec<_> =
            pbx.outputs.iter().filter(|output| !matches!(output, SessionOutput::Listed { .. })).collect();
        assert!(read.is_empty(), "{answer}: {read:?}");
    }
}

#[test]
fn the_host_of_the_server_counts_for_no_entry_if_the_switch_lacks_the_domains_of_two() {
    for (globex_exists, statuses) in [("true", vec![Some(OnThePhone)]), ("false", vec![])] {
        let answers = [(ACME_EXISTS, "false"), (GLOBEX_EXISTS, globex_exists)];

        let pbx = Pbx::named_after_address(hosts_with_fallback(&["globex.example"]), &answers);

        assert_eq!(pbx.statuses(OTTO), statuses);
    }
}

#[test]
fn the_states_of_the_host_end_when_the_switch_gets_the_domain_and_stay_away_if_it_then_denies_the_domain() {
    let mut pbx = Pbx::named_after_address(hosts_with_fallback(&[]), &[(ACME_EXISTS, "false")]);
    pbx.answers.insert(ACME_EXISTS, "true".into());

    pbx.session.handle_timeout(Instant(6_000)).unwrap();
    pbx.run();
    assert_eq!(pbx.loss, Some(Loss::ForeignHost("192.0.2.20".into())));

    pbx.answers.insert(ACME_EXISTS, "false".into());
    pbx.connect();
    pbx.pass(120);
    assert_eq!(pbx.statuses(OTTO), []);
}

#[test]
fn the_states_of_the_host_end_when_another_entry_names_the_host() {
    let mut pbx = Pbx::named_after_address(hosts_with_fallback(&[]), &[(ACME_EXISTS, "false")]);

    pbx.session.set_hosts(hosts_with_fallback(&["globex.example"]), pbx.now);

    assert_eq!(pbx.session.handle_timeout(pbx.now), Err(Loss::ForeignHost("192.0.2.20".into())));
}

#[test]
fn a_missed_call_at_two_phones_shows_once_and_never_as_answered() {
    let mut pbx = Pbx::connected(settings());

    pbx.channel("a", "RINGING", "ringing");
    pbx.channel("b", "EARLY", "early");
    pbx.channel("b", "HANGUP", "hangup");
    pbx.channel("a", "HANGUP", "hangup");

    assert_eq!(pbx.calls(ANNA), ["recipient early sip:102@acme.example", ""]);
    assert_eq!(pbx.statuses(ANNA), [Some(Available), Some(Ringing), Some(Available)]);
}

#[test]
fn a_call_that_first_rings_the_own_phone_stays_outgoing() {
    let mut pbx = Pbx::connected(settings());

    pbx.event(&json!({
        "Event-Name": "CHANNEL_CALLSTATE", "Unique-ID": "a", "Channel-Call-State": "RINGING",
        "Call-Direction": "outbound", "Channel-Presence-ID": ANNA, "Caller-Caller-ID-Number": "101",
    }));
    pbx.channel("a", "ACTIVE", "answered");

    assert_eq!(pbx.calls(ANNA), ["initiator early ", "initiator confirmed sip:102@acme.example"]);
}

#[test]
fn the_other_party_is_the_one_that_the_phone_displays_unless_it_is_withheld() {
    for (is_withheld, shown) in [("false", "103"), ("true", "anonymous")] {
        let mut pbx = Pbx::connected(settings());

        pbx.event(&json!({
            "Event-Name": "CALL_UPDATE", "Unique-ID": "a", "Channel-Call-State": "ACTIVE", "Call-Direction": "outbound",
            "Channel-Presence-ID": ANNA, "Sent-Callee-ID-Number": "103", "Caller-Privacy-Hide-Number": is_withheld,
        }));
        pbx.channel("a", "HELD", "answered");

        assert_eq!(pbx.calls(ANNA).pop(), Some(format!("recipient held sip:{shown}@acme.example")));
    }
}

#[test]
fn neither_a_late_event_nor_a_late_list_revives_a_call() {
    let mut pbx = Pbx::connected(settings());
    pbx.list_channels(&[row("a", ANNA, "ACTIVE")]);

    pbx.channel("a", "HANGUP", "hangup");
    pbx.channel("a", "ACTIVE", "answered");
    pbx.pass(100);

    assert_eq!(pbx.statuses(ANNA), [Some(Available)]);
}

#[test]
fn a_list_ends_a_call_whose_last_event_was_lost_but_not_a_new_call() {
    let mut pbx = Pbx::connected(settings());
    pbx.pass(5);

    pbx.channel("a", "ACTIVE", "answered");
    pbx.pass(2);
    assert_eq!(pbx.statuses(ANNA).pop(), Some(Some(OnThePhone)));
    pbx.pass(6);

    assert_eq!(pbx.statuses(ANNA).pop(), Some(Some(Available)));
}

#[test]
fn a_user_is_off_when_the_last_phone_is_gone() {
    let mut pbx = Pbx::connected(settings());
    let expiry = json!({ "Event-Name": "CUSTOM", "Event-Subclass": "sofia::expire", "user": "101", "host": "acme.example" });
    pbx.answers.insert(CONTACTS, "sofia/internal/sip:101@192.0.2.31".into());

    pbx.event(&expiry);
    pbx.pass(1);
    assert_eq!(pbx.statuses(ANNA), [Some(Available)]);
    pbx.event(&expiry);
    pbx.answers.insert(CONTACTS, "error/user_not_registered".into());
    pbx.pass(100);

    assert_eq!(pbx.statuses(ANNA), [Some(Available), None]);
}

#[test]
fn what_exceeds_a_limit_is_dropped_and_reported() {
    let mut pbx = Pbx::connected(SwitchSettings { max_names: 1, ..settings() });

    pbx.event(&json!({ "_body": "x".repeat(MAX_EVENT) }));
    pbx.event(&json!({ "Event-Name": "CUSTOM", "Event-Subclass": "sofia::register", "from-user": "102", "from-host": "acme.example" }));

    assert!(pbx.statuses("102@acme.example").is_empty());
    assert!(pbx.outputs.contains(&SessionOutput::Oversize));
    assert!(format!("{:?}", pbx.outputs.last()).contains("`limits.pbx_subscriptions`"));
}

#[test]
fn nothing_is_written_unless_it_is_configured() {
    let mut pbx = Pbx::connected(settings());

    pbx.wish(Status::DoNotDisturb);

    assert!(pbx.sent("sendevent").is_empty());
    assert_eq!(pbx.call("101", "102"), Err(CallRefusal::Disabled));
}

#[test]
fn a_lamp_has_no_text_of_the_user_and_is_lit_again_after_a_call_and_a_restart() {
    let mut pbx = Pbx::connected(SwitchSettings { lamps: vec![Status::DoNotDisturb], ..settings() });

    pbx.wish(Status::Available);
    pbx.wish(Status::DoNotDisturb);
    pbx.channel("a", "ACTIVE", "answered");
    pbx.channel("a", "HANGUP", "hangup");
    pbx.pass(1);
    pbx.connect();
    pbx.wish(Status::Available);

    let lamps = pbx.sent("sendevent");
    let states: Vec<_> = lamps.iter().filter_map(|lamp| lamp.rsplit(' ').next()).collect();
    assert_eq!(states, ["terminated", "confirmed", "confirmed", "confirmed", "terminated"]);
    assert!(lamps.iter().all(|lamp| lamp.contains("from: 101@acme.example\n") && !lamp.contains("status")));
}

#[test]
fn a_call_rings_the_own_phone_and_no_number_adds_an_argument() {
    let mut allowed = Numbers::default();
    allowed.add("_1., undef").unwrap();
    let channel = NameTemplate::parse("user/{user}").unwrap();
    let calls = CallSettings { channel, context: String::new(), allowed, pickup: None, per_minute: 1 };
    let mut pbx = Pbx::connected(SwitchSettings { calls: Some(calls), ..settings() });

    for number in ["1\n\napi status:", "1${x}", "1'", "&echo()", "1,2", "undef", "900"] {
        assert!(pbx.call("101", number).is_err(), "{number}");
    }
    assert_eq!(pbx.call("101,user/102", "102"), Err(CallRefusal::NoExtension));
    let id = pbx.call("101", "102").unwrap();

    assert_eq!(pbx.call("101", "102"), Err(CallRefusal::TooOften(60)));
    assert_eq!(pbx.sent("bgapi").len(), 1);
    assert!(pbx.sent("bgapi")[0].contains("}user/101@acme.example 102 XML acme.example 101 101 30\n"));
    assert!(pbx.outputs.contains(&SessionOutput::Called(id, Ok(()))));
}

#[test]
fn the_events_of_a_real_switch_give_calls_hold_parking_and_mailboxes() {
    let capture = include_str!("../../captures/freeswitch.txt");
    let mut pbx = Pbx::connected(settings());

    for line in capture.lines().filter(|line| line.starts_with('{')) {
        pbx.event(&serde_json::from_str(line).unwrap());
    }

    let called = "102@acme.example";
    assert_eq!(pbx.statuses(ANNA), [Some(Available), Some(OnThePhone), Some(Available)]);
    assert_eq!(
        pbx.statuses(called),
        [Some(Available), Some(Ringing), Some(OnThePhone), Some(Available), None]
    );
    assert!(pbx.calls(ANNA).contains(&"initiator parked ".to_owned()));
    assert_eq!(pbx.calls(called)[2], "recipient held sip:101@acme.example");
    assert_eq!(pbx.calls("park+*5901@acme.example"), ["recipient parked sip:101@acme.example", ""]);
    assert!(pbx.documents(called, package::MAILBOX).concat().contains("1/0"));
}

/// Plays FreeSWITCH.
struct Pbx {
    session: SwitchSession,
    now: Instant,
    /// By command. Other commands get `+OK`.
    answers: BTreeMap<&'static str, String>,
    received: Vec<String>,
    /// Of the present connection.
    outputs: Vec<SessionOutput>,
    loss: Option<Loss>,
}

impl Pbx {
    fn connected(settings: SwitchSettings) -> Pbx {
        let phones = ["acme.example", "globex.example", "other.example"]
            .map(|realm| format!("Call-ID:\t1\nUser:       \t101@{realm}\nAuth-User:\tanna\n\n"));
        let answers = [
            (commands::CHANNELS, json!({ "row_count": 0 }).to_string()),
            (commands::PROFILES, "  internal\tprofile\t sip:a\n  trunks\tprofile\t sip:b\n".to_owned()),
            ("api sofia status profile internal reg", phones.concat()),
        ];
        let mut session = SwitchSession::new(Arc::new(settings));
        session.set_hosts(hosts(&["acme.example", "globex.example"]), Instant(0));
        let mut pbx = Pbx {
            session,
            now: Instant(0),
            answers: answers.into(),
            received: Vec::new(),
            outputs: Vec::new(),
            loss: None,
        };
        pbx.connect();
        pbx
    }

    /// Returns a switch with a domain that is named after its address, in which 150 is registered.
    fn named_after_address(hosts: PbxHosts, answers: &[(&'static str, &str)]) -> Pbx {
        let mut pbx = Pbx::connected(SwitchSettings { lamps: vec![Status::DoNotDisturb], ..settings() });
        let of_address = [
            ("api sofia status profile internal reg", "User:\t150@192.0.2.20\n"),
            ("api sofia_contact */150@192.0.2.20", "sofia/internal/sip:150@192.0.2.31"),
            ("api list_users domain 192.0.2.20", "150|a|192.0.2.20|b\n"),
            ("api vm_boxcount 150@192.0.2.20|all", "1:0:0:0"),
            (commands::DEFAULT_DOMAIN, "192.0.2.20"),
            (commands::PARKED, "<lot name=\"lot\">\n<extension uuid=\"a\">5901</extension>\n"),
        ];
        pbx.answers
            .extend(of_address.iter().chain(answers).map(|(command, text)| (*command, text.to_string())));
        pbx.list_channels(&[row("a", "150@192.0.2.20", "ACTIVE")]);
        pbx.session.set_hosts(hosts, pbx.now);
        pbx.connect();
        pbx
    }

    fn connect(&mut self) {
        self.session.disconnect();
        self.outputs.clear();
        self.session.connect(self.now);
        self.write("auth/request", "");
        self.run();
    }

    fn pass(&mut self, seconds: u64) {
        let end = self.now + Duration::from_secs(seconds);
        while let Some(at) = self.session.poll_timeout().filter(|at| *at <= end) {
            self.now = self.now.max(at);
            self.session.handle_timeout(self.now).unwrap();
            self.run();
        }
        self.now = end;
    }

    fn list_channels(&mut self, rows: &[Value]) {
        self.answers.insert(commands::CHANNELS, json!({ "rows": rows }).to_string());
    }

    fn event(&mut self, event: &Value) {
        self.write("text/event-json", &event.to_string());
        self.run();
    }

    /// Reports a call from 102 to Anna.
    fn channel(&mut self, id: &str, state: &str, answer: &str) {
        self.event(&json!({
            "Event-Name": "CHANNEL_CALLSTATE", "Unique-ID": id, "Channel-Call-State": state, "Answer-State": answer,
            "Call-Direction": "outbound", "Channel-Presence-ID": ANNA, "Caller-Caller-ID-Number": "102",
        }));
    }

    fn wish(&mut self, status: Status) {
        let names = ["101", "a+102", "1\n\napi status"].map(String::from).into();
        let note = Some("\n\napi status".into());
        self.session.set_wish(Wish {
            ends_do_not_disturb: false,
            user: "anna".into(),
            domain: "acme.example".into(),
            names,
            status,
            note,
        });
        self.run();
        self.pass(1);
    }

    fn call(&mut self, name: &str, number: &str) -> Result<ActionId, CallRefusal> {
        let result = self.session.call("acme.example", &[name.into()], CallKind::Dial, number, self.now);
        self.run();
        result
    }

    fn sent(&self, word: &str) -> Vec<&String> {
        self.received.iter().filter(|command| command.starts_with(word)).collect()
    }

    fn documents(&self, name: &str, wanted: &str) -> Vec<&str> {
        let documents = self.outputs.iter().filter_map(|output| match output {
            SessionOutput::State { address, package, document, .. }
                if address.as_str() == name && *package == wanted =>
            {
                str::from_utf8(document).ok()
            }
            _ => None,
        });
        documents.collect()
    }

    fn statuses(&self, name: &str) -> Vec<Option<Status>> {
        self.documents(name, package::PRESENCE)
            .iter()
            .map(|document| summarize(document.as_bytes()).status)
            .collect()
    }

    /// Describes the calls in each document of a name.
    fn calls(&self, name: &str) -> Vec<String> {
        let describe = |call: CallDialog<'_>| {
            let state = if call.is_parked {
                "parked"
            } else if call.is_held {
                "held"
            } else {
                call.state.as_str()
            };
            format!(
                "{} {state} {}",
                call.direction.unwrap().as_str(),
                call.remote.identity.unwrap_or_default()
            )
        };
        let of_document = |document: &str| {
            let info = DialogInfo::parse(document.as_bytes(), &DocumentLimits::default());
            info.map(|info| info.dialogs().map(describe).collect::<String>()).unwrap_or_default()
        };
        self.documents(name, package::DIALOG).into_iter().map(of_document).collect()
    }

    fn run(&mut self) {
        loop {
            self.session.write_lamps(self.now);
            match self.session.poll_output() {
                None => return,
                Some(SessionOutput::Send(text)) => {
                    let answer = self.answers.get(text.trim_end()).cloned();
                    self.received.push(text.trim_end().to_owned());
                    self.write("api/response", answer.as_deref().unwrap_or("+OK"));
                }
                Some(other) => self.outputs.push(other),
            }
        }
    }

    fn write(&mut self, kind: &str, body: &str) {
        let frame = format!("Content-Length: {}\nContent-Type: {kind}\n\n{body}", body.len());
        self.loss = self.loss.take().or(self.session.handle_bytes(frame.as_bytes(), self.now).err());
    }
}

fn row(id: &str, user: &str, state: &str) -> Value {
    json!({ "uuid": id, "direction": "inbound", "callstate": state, "presence_id": user, "cid_num": "030123", "cid_name": "", "dest": "600" })
}

fn hosts(domains: &[&str]) -> PbxHosts {
    PbxHosts::of(domains.iter().map(ToString::to_string))
}

/// Returns the hosts of an entry for acme.example at 192.0.2.20. The entries of `others` have the same server.
fn hosts_with_fallback(others: &[&str]) -> PbxHosts {
    let others = others.iter().map(ToString::to_string).collect();
    let fallback =
        HostFallback { domain: "acme.example".into(), hosts: [("192.0.2.20".into(), others)].into() };
    PbxHosts { fallback: Some(fallback), ..hosts(&["acme.example"]) }
}

fn settings() -> SwitchSettings {
    SwitchSettings {
        password: "secret".into(),
        asked: Vec::new(),
        lamps: Vec::new(),
        calls: None,
        max_names: 100,
    }
}
