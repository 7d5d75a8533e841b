mod sharing;

use std::assert_matches;

use presence::document_summary::summarize;
use presence::package;
use presence::status::Status;
use sip::digest::ClientAccount;

use super::*;
use crate::ami::LampSettings;
use crate::calls::Numbers;
use crate::names::NameTemplate;

#[test]
fn the_login_proves_the_password_without_sending_it() {
    let mut pbx = Pbx::new(settings());

    pbx.connect();

    assert!(pbx.received[1].get("Key") == sip::hex(&Md5::digest("1234secret")), "{:?}", pbx.received);
    assert!(!format!("{:?}", pbx.received).contains("secret"));
}

#[test]
fn another_kind_of_server_gets_no_bytes() {
    let mut session = AmiSession::new(Arc::new(settings()));
    session.connect(Instant(0));

    assert_eq!(session.handle_bytes(b"Aster", Instant(0)), Ok(0));
    assert_eq!(session.handle_bytes(b"oid\r\n", Instant(0)), Err(Loss::NotAmi));
    assert_eq!(session.poll_output(), None);
}

#[test]
fn a_refusal_names_its_remedy() {
    for (action, remedy) in
        [("Login", "check user and password"), ("ExtensionStateList", "`reporting` to `write`")]
    {
        let mut pbx = Pbx { refuses: action, ..Pbx::new(settings()) };

        pbx.connect();

        assert!(pbx.loss.unwrap().to_string().contains(remedy), "{action}");
    }
}

#[test]
fn the_end_of_a_list_follows_its_states() {
    let mut pbx = Pbx { stored: "102", ..Pbx::new(settings()) };
    pbx.devices.insert("Custom:CF101".into(), "BUSY".into());
    pbx.session.connect(Instant(0));
    pbx.write("Asterisk Call Manager/9.0.0");
    let mut outputs = Vec::new();

    while let Some(output) = pbx.session.poll_output() {
        match output {
            SessionOutput::Send(text) => pbx.receive(&text),
            other => outputs.push(other),
        }
    }

    assert_matches!(
        outputs[..],
        [SessionOutput::State { .. }, .., SessionOutput::Listed { .. }],
        "{outputs:?}"
    );
}

#[test]
fn a_user_who_gets_no_events_is_reported() {
    let mut pbx = Pbx::connected(settings());

    pbx.devices.insert("PJSIP/101".into(), "INUSE".into());
    pbx.pass(4);
    assert!(pbx.warning().contains("`call` to `read`"));
    pbx.set_device("PJSIP/101", "NOT_INUSE");
    pbx.pass(4);

    assert_eq!(pbx.warning(), "");
}

#[test]
fn a_name_that_matches_no_hint_is_reported() {
    let device = NameTemplate::parse("Custom:Lamp{user}");
    let lamps = with_lamps().lamps.map(|lamps| LampSettings { device, ..lamps });
    for (settings, named) in [
        (AmiSessionSettings { contexts: vec!["phone".into()], ..settings() }, Some("`ami.contexts`")),
        (AmiSessionSettings { lamps, ..settings() }, Some("`ami.lamps.device`")),
        (with_lamps(), None),
    ] {
        let mut pbx = Pbx::connected(settings);

        pbx.pass(7);

        assert!(
            named.map_or(pbx.warning().is_empty(), |named| pbx.warning().contains(named)),
            "{}",
            pbx.warning()
        );
    }
}

#[test]
fn a_call_that_cannot_ring_is_reported_but_a_busy_or_declined_one_is_not() {
    for (seconds, reason, is_reported) in [(0, 0, true), (0, 5, false), (1, 0, false)] {
        let mut pbx = Pbx::connected(with_calls());
        let ActionId(id) = pbx.call(CallKind::Dial, "600").unwrap();

        pbx.pass(seconds);
        pbx.event(&format!(
            "Event: OriginateResponse\nActionID: {id}\nResponse: Failure\nChannel: SIP/101\nReason: {reason}"
        ));

        assert_eq!(pbx.warning().contains("cannot ring SIP/101"), is_reported, "{seconds} {reason}");
    }
}

#[test]
fn an_allowed_number_that_is_ambiguous_or_no_number_is_refused() {
    for text in ["101-110", "*", "*@lab.test", "1XX", "101 102"] {
        assert!(Numbers::default().add(text).is_err(), "{text}");
    }
    for text in ["030 1234-56", "*97", "_1[0-5]X"] {
        assert_eq!(Numbers::default().add(text), Ok(()), "{text}");
    }
}

#[test]
fn a_silent_pbx_is_lost_within_half_a_minute() {
    let mut pbx = Pbx::connected(settings());
    pbx.pass(200);
    assert_eq!(pbx.loss, None);

    pbx.is_silent = true;
    pbx.pass(30);

    assert_eq!(pbx.loss, Some(Loss::Silent));
}

#[test]
fn do_not_disturb_is_never_shown_as_a_call() {
    let mut pbx = Pbx::connected(settings());

    pbx.event(&hint("101", 2));
    pbx.set_device("Custom:DND101", "BUSY");
    pbx.set_device("Custom:DND101", "UNAVAILABLE");
    pbx.event(&hint("101", 0));
    pbx.set_device("PJSIP/101", "RINGINUSE");
    pbx.set_device("PJSIP/101", "BUSY");
    pbx.set_device("PJSIP/101", "UNAVAILABLE");

    use Status::*;
    let expected =
        [Some(Available), Some(DoNotDisturb), Some(Available), Some(Ringing), Some(OnThePhone), None];
    assert_eq!(pbx.statuses("101"), expected);
}

#[test]
fn a_call_during_do_not_disturb_lights_the_lamp() {
    let mut pbx = Pbx::connected(settings());

    pbx.set_device("Custom:DND101", "BUSY");
    pbx.set_device("PJSIP/101", "INUSE");

    assert_eq!(pbx.statuses("101").last(), Some(&Some(Status::DoNotDisturb)));
    assert!(pbx.last("101", package::DIALOG).contains("confirmed"));
}

#[test]
fn each_login_lists_all_states_anew() {
    let mut pbx = Pbx::connected(settings());
    pbx.session.disconnect();
    pbx.devices.insert("Custom:DND101".into(), "BUSY".into());
    pbx.states.clear();

    pbx.connect();

    assert_eq!(pbx.statuses("101"), [Some(Status::DoNotDisturb)]);
    assert!(pbx.last("101", package::MAILBOX).contains("Voice-Message: 2/1"));
}

#[test]
fn a_pbx_that_starts_slowly_is_listed_as_soon_as_it_has_loaded() {
    let mut pbx = Pbx { hints: Vec::new(), refuses: "DeviceStateList", ..Pbx::new(settings()) };
    pbx.devices.insert("Custom:DND101".into(), "BUSY".into());
    pbx.connect();
    pbx.pass(20);

    (pbx.hints, pbx.refuses) = (vec!["101".into()], "");
    pbx.pass(3);

    assert_eq!((pbx.statuses("101").last(), pbx.warning()), (Some(&Some(Status::DoNotDisturb)), ""));
}

#[test]
fn a_phone_that_is_off_has_a_state_while_its_lamp_is_lit() {
    let mut pbx = Pbx::connected(with_lamps());
    pbx.set_device("PJSIP/101", "UNAVAILABLE");

    pbx.wish(Status::InConference, "");

    assert_eq!(pbx.statuses("101").last(), Some(&Some(Status::Unreachable)));
}

#[test]
fn a_state_that_a_starting_pbx_reports_without_its_devices_is_no_call() {
    let mut pbx = Pbx::connected(with_lamps());

    pbx.event("Event: ExtensionStatus\nExten: 101\nContext: phones\nHint: \nStatus: 1");

    assert_eq!(pbx.statuses("101"), [Some(Status::Available)]);
}

#[test]
fn hints_that_come_and_go_without_an_event_are_found_by_the_next_list() {
    let mut pbx = Pbx::connected(settings());

    pbx.hints = vec!["#45".into()];
    pbx.pass(4);

    assert_eq!(pbx.statuses("101"), [Some(Status::Available), None]);
    assert_eq!(pbx.statuses("#45"), [Some(Status::Available)]);
}

#[test]
fn a_hint_with_a_pattern_is_asked_for_by_its_number() {
    for contexts in [vec![], vec!["phones".to_owned()]] {
        let mut pbx =
            Pbx::connected(AmiSessionSettings { asked: vec!["*76101".into()], contexts, ..settings() });

        pbx.pass(100);

        assert_eq!(pbx.statuses("*76101"), [Some(Status::Available)]);
        assert_eq!(pbx.actions("ExtensionState", "Context"), ["phones"]);
    }
}

#[test]
fn only_the_configured_contexts_count() {
    let mut pbx =
        Pbx::connected(AmiSessionSettings { contexts: vec!["phones".into(), "parked".into()], ..settings() });
    let busy = |name, context| {
        format!("Event: ExtensionStatus\nExten: {name}\nContext: {context}\nHint: Custom:x\nStatus: 1")
    };

    for event in [busy("101", "parked"), busy("701", "parked"), busy("201", "other")] {
        pbx.event(&event);
    }
    pbx.event("Event: MessageWaiting\nMailbox: 101@other\nNew: 9\nOld: 0");

    let statuses = ["101", "701", "201"].map(|name| pbx.statuses(name));
    assert_eq!(statuses, [vec![Some(Status::Available)], vec![Some(Status::OnThePhone)], vec![]]);
    assert!(pbx.last("101", package::MAILBOX).contains("2/1"));
}

#[test]
fn a_change_of_a_mailbox_without_an_event_is_found_within_one_minute_at_first_and_later_within_five() {
    for (connected, within) in [(150, 60), (210, 60), (600, 300)] {
        let mut pbx = Pbx::connected(settings());
        pbx.pass(connected);
        pbx.event("Event: MessageWaiting\nMailbox: 101@default\nNew: 9\nOld: 0");
        assert!(pbx.last("101", package::MAILBOX).contains("9/0"));
        pbx.received.clear();

        pbx.pass(within);

        assert!(pbx.last("101", package::MAILBOX).contains("2/1"));
        assert_eq!(pbx.actions("VoicemailUsersList", "Action").len(), 1);
    }
}

#[test]
fn names_beyond_the_limit_are_dropped() {
    let mut pbx = Pbx::connected(AmiSessionSettings { max_names: 3, ..settings() });

    for name in 200..210 {
        pbx.event(&hint(&name.to_string(), 0));
    }

    assert_eq!(pbx.others.iter().filter(|output| **output == SessionOutput::TooManyNames).count(), 8);
}

#[test]
fn nothing_is_written_unless_it_is_configured() {
    let mut pbx = Pbx::connected(settings());

    pbx.wish(Status::DoNotDisturb, "");

    assert_eq!(pbx.actions("Setvar", "Value"), [""; 0]);
    assert_eq!(pbx.call(CallKind::Dial, "102"), Err(CallRefusal::Disabled));
}

#[test]
fn a_lamp_that_vedette_has_lit_does_not_come_back_as_a_status() {
    let mut pbx = Pbx::connected(with_lamps());

    pbx.wish(Status::DoNotDisturb, "Until 3, or later\r\n\r\nAction: Originate");
    pbx.pass(100);
    pbx.wish(Status::Available, "");
    pbx.pass(100);

    let values = ["INUSE", "dnd,Vedette,Until 3; or later    Action: Originate", "UNAVAILABLE", "available"];
    assert_eq!(pbx.actions("Setvar", "Value"), values);
    assert_eq!(pbx.actions("Originate", "Action"), [""; 0]);
    assert_eq!(pbx.statuses("101"), [Some(Status::Available)]);
}

#[test]
fn the_do_not_disturb_of_the_pbx_is_not_replaced() {
    let mut pbx = Pbx::connected(with_lamps());
    pbx.set_device("Custom:DND101", "BUSY");
    pbx.event("Event: PresenceStateChange\nPresentity: CustomPresence:101\nStatus: away\nMessage: Lunch");

    pbx.wish(Status::DoNotDisturb, "");
    pbx.wish(Status::Available, "");
    pbx.wish(Status::InConference, "");
    assert_eq!(pbx.actions("Setvar", "Value"), [""; 0]);
    pbx.set_device("Custom:DND101", "UNAVAILABLE");

    assert_eq!(pbx.actions("Setvar", "Value"), ["INUSE"]);
    assert!(pbx.last("101", package::PRESENCE).contains("Lunch"));
}

#[test]
fn lamps_are_corrected_after_a_restart_of_either_side() {
    let mut pbx = Pbx::connected(with_lamps());
    pbx.wish(Status::InConference, "");

    pbx.session.disconnect();
    pbx.devices.remove("Custom:DND101");
    pbx.connect();
    assert_eq!(pbx.devices["Custom:DND101"], "INUSE");

    pbx.session = AmiSession::new(Arc::new(with_lamps()));
    pbx.connect();
    assert_eq!(pbx.devices["Custom:DND101"], "INUSE", "the user may be in another group");
    pbx.wish(Status::Available, "");
    assert_eq!(pbx.devices["Custom:DND101"], "UNAVAILABLE");
}

#[test]
fn the_lamp_of_a_number_that_the_user_has_lost_goes_dark() {
    let mut pbx = Pbx::connected(with_lamps());
    pbx.wish(Status::DoNotDisturb, "");

    pbx.session.set_wish(Wish {
        user: "alice".into(),
        domain: "lab.test".into(),
        names: vec!["alice".into()],
        status: Status::DoNotDisturb,
        ends_do_not_disturb: false,
        note: None,
    });
    pbx.run();

    assert_eq!(pbx.devices["Custom:DND101"], "UNAVAILABLE");
}

#[test]
fn a_missing_right_is_reported_before_its_first_use() {
    for (settings, refuses, right) in
        [(with_lamps(), "Setvar", "`call`"), (with_calls(), "Originate", "`originate`")]
    {
        let mut pbx = Pbx { refuses, ..Pbx::new(settings) };

        pbx.connect();
        assert!(pbx.warning().contains(right), "{}", pbx.warning());
        assert_eq!(pbx.session.missing_rights(), Some(pbx.warning()));

        pbx.refuses = "";
        pbx.connect();
        assert_eq!(pbx.session.missing_rights(), None);
    }
}

#[test]
fn a_list_of_commands_above_the_limit_does_not_stop_the_link() {
    let pbx = Pbx::connected(AmiSessionSettings { max_message: 500, ..with_calls() });

    assert!(pbx.others.contains(&SessionOutput::Oversize));
    assert!(pbx.session.is_ready());
}

#[test]
fn a_refused_write_is_shown_and_not_repeated_at_once() {
    let mut pbx = Pbx { refuses: "Setvar", ..Pbx::new(with_lamps()) };
    pbx.connect();

    pbx.wish(Status::Away, "");
    pbx.set_device("PJSIP/101", "INUSE");

    assert_eq!(pbx.actions("Setvar", "Value").len(), 1);
    assert!(format!("{:?}", pbx.others.last()).contains("`call` to `write`"));
}

#[test]
fn a_call_rings_the_own_phone_and_dials_only_allowed_numbers() {
    let mut pbx = Pbx::connected(with_calls());

    assert_eq!(pbx.call(CallKind::Dial, "0900 123"), Err(CallRefusal::NotAllowed("0900123".into())));
    assert_eq!(pbx.call(CallKind::PickUp, "5"), Err(CallRefusal::NotAllowed("5".into())));
    for number in ["", "030&PJSIP/0900", "030\r\nContext: other", "030${X}", "030@other", "030,1"] {
        assert_eq!(pbx.call(CallKind::Dial, number), Err(CallRefusal::BadNumber), "{number}");
    }
    let stranger = pbx.session.call("lab.test", &["0900".into()], CallKind::Dial, "102", Instant(0));
    let id = pbx.call(CallKind::Dial, "(030) 12-34").unwrap();
    pbx.call(CallKind::PickUp, "102").unwrap();

    assert_eq!(stranger, Err(CallRefusal::NoExtension));
    assert_eq!(pbx.actions("Originate", "Exten"), ["0301234", "**102"]);
    assert_eq!(
        [pbx.actions("Originate", "Channel"), pbx.actions("Originate", "Context")],
        [["PJSIP/101"; 2], ["phones"; 2]]
    );
    assert!(pbx.others.contains(&SessionOutput::Called(id, Ok(()))));
}

#[test]
fn calls_are_limited_and_never_sent_on_a_later_connection() {
    let mut pbx = Pbx::connected(with_calls());

    pbx.session.call("lab.test", &["101".into()], CallKind::Dial, "102", Instant(0)).unwrap();
    pbx.session.disconnect();
    assert_eq!(pbx.call(CallKind::Dial, "102"), Err(CallRefusal::NotConnected));
    pbx.connect();
    pbx.call(CallKind::Dial, "103").unwrap();

    assert_eq!(pbx.call(CallKind::Dial, "104"), Err(CallRefusal::TooOften(30)));
    assert_eq!(pbx.actions("Originate", "Exten"), ["103"]);
}

#[test]
fn a_pattern_without_its_underscore_is_refused() {
    for text in ["1XX", "0.", "", "1&2"] {
        assert!(Numbers::default().add(text).is_err(), "{text}");
    }
}

#[test]
fn the_events_of_a_real_asterisk_give_calls_and_mailboxes() {
    let capture = include_str!("../../../captures/asterisk.txt");
    let mut pbx = Pbx::connected(settings());

    for event in capture.split("\n\n").filter(|block| block.starts_with("Event:")) {
        pbx.event(&event.replace("ActionID", "Other"));
    }

    for status in [Status::Available, Status::Ringing, Status::OnThePhone, Status::DoNotDisturb] {
        assert!(pbx.statuses("102").contains(&Some(status)), "{status:?}");
    }
    assert!(pbx.statuses("701").contains(&Some(Status::OnThePhone)));
    assert!(pbx.states.iter().any(|(name, package, document)| name != "101"
        && *package == package::MAILBOX
        && document.contains("yes")));
}

#[test]
fn too_many_hints_and_no_hints_are_warnings() {
    for (count, warning) in [(5, "`limits.pbx_subscriptions`"), (0, "has no hints")] {
        let hints = (0..count).map(|number: u32| number.to_string()).collect();
        let mut pbx = Pbx { hints, ..Pbx::new(AmiSessionSettings { max_names: 3, ..settings() }) };

        pbx.connect();
        pbx.pass(10);

        assert_eq!(pbx.loss, None);
        assert!(pbx.warning().contains(warning), "{}", pbx.warning());
    }
}

#[test]
fn a_note_loses_the_escapes_of_asterisk() {
    let mut pbx = Pbx::connected(settings());

    pbx.set_device("CustomPresence:101", r"away,,Lunch\?\nA\\B");

    assert!(pbx.last("101", package::PRESENCE).contains(r"Lunch? A\B"));
}

#[test]
fn the_lamp_of_a_virtual_extension_is_no_call_in_any_order_of_events() {
    let mut pbx = Pbx::connected(with_lamps());
    let hint = |status: u8| {
        format!("Event: ExtensionStatus\nExten: 901\nContext: phones\nHint: &Custom:DND901\nStatus: {status}")
    };

    pbx.event(&hint(1));
    pbx.set_device("Custom:DND901", "INUSE");
    pbx.set_device("Custom:DND901", "UNAVAILABLE");
    pbx.event(&hint(4));

    assert_eq!(pbx.statuses("901"), [Some(Status::Unreachable), None]);
}

#[test]
fn a_parked_call_names_its_caller_unless_the_number_may_be_withheld() {
    for (presentation, is_named) in
        [("allowed_not_screened", true), ("prohib_passed_screen", false), ("", false)]
    {
        for events in
            [[parked("default", "0301"), slot("parked", 1)], [slot("parked", 1), parked("default", "0301")]]
        {
            let mut pbx = Pbx { presentation, ..Pbx::connected(settings()) };

            events.iter().for_each(|event| pbx.event(event));

            let last = pbx.last("701", package::DIALOG);
            assert_eq!(last.contains("sip:0301@lab.test") && last.contains("Ada Berg"), is_named, "{last}");
            assert_eq!(last.contains("Anonymous"), presentation.starts_with("prohib"), "{last}");
            assert_eq!(format!("{:?}", pbx.states).contains("0301"), is_named);
        }
    }
}

#[test]
fn the_next_call_in_a_slot_does_not_get_the_former_caller() {
    let mut pbx = Pbx::connected(settings());
    pbx.event(&slot("parked", 1));
    pbx.event(&parked("default", "0301"));

    pbx.event("Event: UnParkedCall\nParkinglot: default\nParkingSpace: 701");
    pbx.event(&slot("parked", 0));
    pbx.event(&slot("parked", 1));

    let last = pbx.last("701", package::DIALOG);
    assert!(last.contains("confirmed") && !last.contains("0301"), "{last}");
}

#[test]
fn a_slot_whose_number_is_in_two_lots_does_not_get_the_caller_of_the_other_lot() {
    for sign in [slot("other", 0), device("park:701@other", "INUSE"), parked("default", "0301")] {
        let mut pbx = Pbx::connected(AmiSessionSettings { contexts: vec!["parked".into()], ..settings() });
        pbx.event(&slot("parked", 1));

        pbx.event(&sign);
        pbx.event(&parked("other", "0409"));

        assert!(!format!("{:?}", pbx.states).contains("0409"), "{sign}");
    }
}

/// Plays Asterisk.
struct Pbx {
    session: AmiSession,
    now: Instant,
    hints: Vec<String>,
    devices: BTreeMap<String, String>,
    refuses: &'static str,
    presentation: &'static str,
    /// The value of each key in the database.
    stored: &'static str,
    is_silent: bool,
    received: Vec<AmiMessage>,
    /// The name, the package and the document.
    states: Vec<(String, &'static str, String)>,
    others: Vec<SessionOutput>,
    loss: Option<Loss>,
}

impl Pbx {
    fn new(settings: AmiSessionSettings) -> Pbx {
        Pbx {
            session: AmiSession::new(Arc::new(settings)),
            now: Instant(0),
            hints: vec!["101".into()],
            devices: [("PJSIP/101".into(), "NOT_INUSE".into())].into(),
            refuses: "",
            presentation: "allowed",
            stored: "",
            is_silent: false,
            received: Vec::new(),
            states: Vec::new(),
            others: Vec::new(),
            loss: None,
        }
    }

    fn connected(settings: AmiSessionSettings) -> Pbx {
        let mut pbx = Pbx::new(settings);
        pbx.connect();
        pbx
    }

    fn connect(&mut self) {
        self.session.connect(self.now);
        self.session.handle_bytes(b"Asterisk Call Manager/11.0.0\r\n", self.now).unwrap();
        self.run();
    }

    fn pass(&mut self, seconds: u64) {
        let end = self.now + Duration::from_secs(seconds);
        while let Some(at) = self.session.poll_timeout().filter(|at| *at <= end && self.loss.is_none()) {
            self.now = at;
            self.loss = self.session.handle_timeout(at).err();
            self.run();
        }
        self.now = end;
    }

    fn event(&mut self, lines: &str) {
        self.write(lines);
        self.run();
    }

    fn set_device(&mut self, name: &str, state: &str) {
        self.devices.insert(name.into(), state.into());
        self.event(&device(name, state));
    }

    fn wish(&mut self, status: Status, note: &str) {
        let names = vec!["alice".into(), "101".into()];
        self.session.set_wish(Wish {
            user: "alice".into(),
            domain: "lab.test".into(),
            names,
            status,
            ends_do_not_disturb: false,
            note: Some(note.into()),
        });
        self.run();
    }

    fn call(&mut self, kind: CallKind, number: &str) -> Result<ActionId, CallRefusal> {
        let result = self.session.call("lab.test", &["alice".into(), "101".into()], kind, number, self.now);
        self.run();
        result
    }

    fn statuses(&self, name: &str) -> Vec<Option<Status>> {
        let states = self.states.iter().filter(|state| state.0 == name && state.1 == package::PRESENCE);
        states.map(|(.., document)| summarize(document.as_bytes()).status).collect()
    }

    fn last(&self, name: &str, package: &str) -> &str {
        self.states.iter().rfind(|state| state.0 == name && state.1 == package).map_or("", |state| &state.2)
    }

    /// Returns the warning of the last list.
    fn warning(&self) -> &str {
        match self.others.iter().rfind(|output| matches!(output, SessionOutput::Listed { .. })) {
            Some(SessionOutput::Listed { warning: Some(warning), .. }) => warning,
            _ => "",
        }
    }

    /// Returns one value of each action with this name.
    fn actions(&self, name: &str, key: &str) -> Vec<&str> {
        self.received
            .iter()
            .filter(|action| action.get("Action") == name)
            .map(|action| action.get(key))
            .collect()
    }

    fn run(&mut self) {
        loop {
            self.session.write_lamps(self.now);
            match self.session.poll_output() {
                None => return,
                Some(SessionOutput::Send(text)) => self.receive(&text),
                Some(SessionOutput::State { address, package, document, .. }) => {
                    self.states.push((
                        address.user().into(),
                        package,
                        String::from_utf8_lossy(&document).into(),
                    ));
                }
                Some(other) => self.others.push(other),
            }
        }
    }

    fn receive(&mut self, text: &str) {
        let mut framer = AmiFramer::new(1000);
        framer.push(text.as_bytes());
        while let Some(action) = framer.poll_message().filter(|_| !self.is_silent) {
            self.answer(action.unwrap());
        }
    }

    fn answer(&mut self, action: AmiMessage) {
        self.received.push(action.clone());
        let (name, id) = (action.get("Action"), action.get("ActionID"));
        if name == "ExtensionStateList" && self.hints.is_empty() {
            return self.write(&format!(
                "Response: Error\nActionID: {id}\nMessage: No dialplan hints are available"
            ));
        }
        if name == self.refuses {
            return self.write(&format!("Response: Error\nActionID: {id}\nMessage: Permission denied"));
        }
        if name == "ListCommands" {
            let allowed = ["Ping", "Setvar", "Originate", "DBPut", "QueueStatus", "QueuePause"]
                .into_iter()
                .filter(|name| *name != self.refuses);
            let lines =
                Vec::from_iter(allowed.map(|name| format!("{name}: {}", "words ".repeat(50)))).join("\n");
            return self.write(&format!("Response: Success\nActionID: {id}\n{lines}"));
        }
        if name == "Getvar" {
            return self.write(&format!("Response: Success\nActionID: {id}\nValue: {}", self.presentation));
        }
        let events: Vec<String> = match name {
            "ExtensionStateList" => self.hints.iter().map(|name| hint(name, 0)).collect(),
            "DeviceStateList" => self
                .devices
                .iter()
                .filter(|(name, _)| !name.contains("Presence"))
                .map(|(name, state)| device(name, state))
                .collect(),
            "PresenceStateList" => self
                .devices
                .iter()
                .filter(|(name, _)| name.contains("Presence"))
                .map(|(name, state)| device(name, state))
                .collect(),
            "QueueStatus" => Vec::new(),
            "DBGet" => {
                let key = format!("Family: {}\nKey: {}", action.get("Family"), action.get("Key"));
                vec![format!("Event: DBGetResponse\n{key}\nVal: {}", self.stored)]
            }
            "VoicemailUsersList" => {
                vec!["Event: VoicemailUserEntry\nVMContext: default\nVoiceMailbox: 101\nNewMessageCount: 2\nOldMessageCount: 1".into()]
            }
            _ => {
                self.write(&format!("Response: Success\nActionID: {id}\nChallenge: 1234"));
                self.hints.extend((name == "ExtensionState").then(|| action.get("Exten").to_owned()));
                if let Some(name) = action.get("Variable").split(['(', ')']).nth(1) {
                    self.devices.insert(name.into(), action.get("Value").into());
                    self.write(&device(name, action.get("Value")));
                }
                return;
            }
        };
        self.write(&format!("Response: Success\nActionID: {id}\nEventList: start"));
        events.iter().for_each(|event| self.write(&format!("{event}\nActionID: {id}")));
        self.write(&format!("Event: {name}Complete\nActionID: {id}\nEventList: Complete"));
    }

    fn write(&mut self, lines: &str) {
        let bytes = format!("{lines}\n\n").replace('\n', "\r\n");
        self.loss = self.loss.take().or(self.session.handle_bytes(bytes.as_bytes(), self.now).err());
    }
}

fn hint(name: &str, status: i32) -> String {
    format!(
        "Event: ExtensionStatus\nExten: {name}\nContext: phones\nHint: PJSIP/{name}&Custom:DND{name},CustomPresence:{name}\nStatus: {status}"
    )
}

fn slot(context: &str, status: i32) -> String {
    format!(
        "Event: ExtensionStatus\nExten: 701\nContext: {context}\nHint: park:701@{context}\nStatus: {status}"
    )
}

fn parked(lot: &str, number: &str) -> String {
    format!(
        "Event: ParkedCall\nParkeeChannel: PJSIP/trunk-1\nParkeeCallerIDNum: {number}\nParkeeCallerIDName: Ada Berg\n\
         Parkinglot: {lot}\nParkingSpace: 701"
    )
}

fn device(name: &str, state: &str) -> String {
    if !name.contains("Presence") {
        return format!("Event: DeviceStateChange\nDevice: {name}\nState: {state}");
    }
    let mut values = state.split(',');
    let [status, subtype, message] = [(); 3].map(|()| values.next().unwrap_or_default());
    format!(
        "Event: PresenceStateChange\nPresentity: {name}\nStatus: {status}\nSubtype: {subtype}\nMessage: {message}"
    )
}

fn settings() -> AmiSessionSettings {
    AmiSessionSettings {
        domain: "lab.test".into(),
        account: ClientAccount { username: "vedette".into(), password: "secret".into() },
        contexts: Vec::new(),
        mailbox_context: "default".into(),
        dnd: NameTemplate::parse("Custom:DND{user}").unwrap(),
        shares_dnd: false,
        queues: None,
        asked: Vec::new(),
        lamps: None,
        calls: None,
        max_names: 100,
        max_message: 16_384,
    }
}

fn with_lamps() -> AmiSessionSettings {
    let statuses = vec![Status::DoNotDisturb, Status::InConference];
    let lamps = LampSettings { device: Some(settings().dnd), statuses, writes_presence: true };
    AmiSessionSettings { lamps: Some(lamps), ..settings() }
}

fn with_calls() -> AmiSessionSettings {
    let mut allowed = Numbers::default();
    ["_1XX", "_030.", "600"].into_iter().for_each(|text| allowed.add(text).unwrap());
    let calls = CallSettings {
        channel: NameTemplate::parse("PJSIP/{user}").unwrap(),
        context: "phones".into(),
        allowed,
        pickup: Some("**".into()),
        per_minute: 2,
    };
    AmiSessionSettings { calls: Some(calls), ..settings() }
}
