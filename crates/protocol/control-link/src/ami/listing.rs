//! Lists the extensions of a PBX that have phones: with their names and mail addresses, with the settings of their endpoints, or with what
//! the features of an entry need. It uses a connection of its own.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use super::AmiSessionSettings;
use super::endpoints::{AmiEndpoint, EndpointReading};
use super::message::{Action, AmiFramer, AmiMessage, unescaped};
use super::session::login;
use crate::names::{is_name, shortened};
use crate::session::Loss;

/// Send [`Self::poll_output`] after each [`Self::handle_bytes`], until that returns the list.
pub struct AmiListing {
    settings: Arc<AmiSessionSettings>,
    framer: AmiFramer,
    step: Step,
    /// The extensions with the functions that return their caller ids, until they are asked for.
    unasked: VecDeque<(String, String)>,
    /// The phones in the hint of each extension, such as `PJSIP/101`.
    phones: BTreeMap<String, Vec<String>>,
    /// The hints above a limit.
    dropped: usize,
    listed: ListedExtensions,
    /// `None` if the names are read.
    endpoints: Option<EndpointReading>,
    reads_features: bool,
    output: Vec<Action>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct ListedExtensions {
    /// By extension. A name is empty if the PBX has none.
    pub names: BTreeMap<String, String>,
    /// By extension: where its mailbox sends voicemail. The text may be no mail address.
    pub mail_addresses: BTreeMap<String, String>,
    /// Complete only from [`AmiListing::with_features`].
    pub features: AmiFeatures,
    /// By the name with which a phone logs in; only from [`AmiListing::with_endpoints`].
    pub endpoints: BTreeMap<String, AmiEndpoint>,
    /// What was left out, and why.
    pub warnings: Vec<String>,
}

/// What a PBX has for the optional features of an entry. `None` is not known.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct AmiFeatures {
    pub parking_slots: BTreeSet<String>,
    /// A hint has the device of do not disturb.
    pub has_dnd_device: bool,
    /// The actions of the features that the user may send.
    pub allowed_actions: Option<Vec<&'static str>>,
    /// Whether the dialplan has the context of calls, and in that context the prefix of pickup.
    pub has_context: Option<bool>,
    pub has_pickup: Option<bool>,
    /// A phone of the PBX, if the channel of calls names the phone of no extension.
    pub phone_of_other_form: Option<String>,
}

#[derive(Clone, Debug, PartialEq)]
enum Step {
    Greeting,
    Challenge,
    Login,
    Hints,
    Mailboxes,
    Name(String),
    Endpoints,
    Rights,
    Context,
    Pickup,
}

const MAX_TEXT: usize = 128;
const MAX_PARKING_SLOTS: usize = 100;
const FEATURE_ACTIONS: [&str; 5] = ["Originate", "Setvar", "DBPut", "QueueStatus", "QueuePause"];
const MAX_PHONES: usize = 32;
/// The extensions that a warning names.
const MAX_NAMED: usize = 20;

impl AmiListing {
    pub fn new(settings: Arc<AmiSessionSettings>) -> AmiListing {
        let framer = AmiFramer::new(settings.max_message);
        AmiListing {
            settings,
            framer,
            step: Step::Greeting,
            unasked: VecDeque::new(),
            phones: BTreeMap::new(),
            dropped: 0,
            listed: ListedExtensions::default(),
            endpoints: None,
            reads_features: false,
            output: Vec::new(),
        }
    }

    /// Reads the settings of endpoints in place of the names: of those in the hints, and of these, which may have no hint.
    pub fn with_endpoints(mut self, names: &[String]) -> AmiListing {
        let mut endpoints = EndpointReading::new(self.settings.max_names);
        names.iter().for_each(|name| endpoints.add(name));
        self.endpoints = Some(endpoints);
        self
    }

    /// Reads [`AmiFeatures`] in place of the names. No question changes anything at the PBX.
    pub fn with_features(mut self) -> AmiListing {
        self.reads_features = true;
        self
    }

    /// Returns the extensions once all their names are known.
    pub fn handle_bytes(&mut self, bytes: &[u8]) -> Result<Option<ListedExtensions>, Loss> {
        if self.step == Step::Greeting {
            self.ask(Step::Challenge, Action::new("Challenge").with("AuthType", "MD5"));
        }
        self.framer.push(bytes);
        while let Some(message) = self.framer.poll_message() {
            let is_complete = match message {
                Ok(message) => self.handle_message(&message)?,
                // The answer to `ListCommands` is long for a user with many rights.
                Err(_) if self.step == Step::Rights => self.ask_context(),
                Err(_) => {
                    self.dropped += 1;
                    false
                }
            };
            if is_complete {
                return Ok(Some(std::mem::take(&mut self.listed)));
            }
        }
        Ok(None)
    }

    /// Asterisk answers actions in their order, so all have the same id.
    pub fn poll_output(&mut self) -> Option<String> {
        (!self.output.is_empty()).then(|| self.output.drain(..).map(|action| action.finish(1)).collect())
    }

    /// Returns whether the list is complete.
    fn handle_message(&mut self, message: &AmiMessage) -> Result<bool, Loss> {
        let refusal = message
            .get("Response")
            .eq_ignore_ascii_case("error")
            .then(|| shortened(message.get("Message"), MAX_TEXT));
        match (self.step.clone(), message.get("Event"), refusal) {
            (Step::Challenge | Step::Login, "", Some(reason)) => return Err(Loss::WrongAccount(reason)),
            (Step::Challenge, "", None) => {
                self.ask(Step::Login, login(&self.settings.account, message).with("Events", "off"))
            }
            (Step::Login, "", None) => self.ask(Step::Hints, Action::new("ExtensionStateList")),
            (Step::Hints, "", Some(_)) if message.reports_no_hints() => return Ok(true),
            (Step::Hints, "", Some(reason)) => return Err(Loss::NoList(reason)),
            (Step::Hints, "ExtensionStatus", _) => self.add(message),
            (Step::Hints, "ExtensionStateListComplete", _) => {
                self.choose_people();
                if self.reads_features {
                    self.listed.features.phone_of_other_form = self.phone_of_other_form();
                    self.ask(Step::Rights, Action::new("ListCommands"));
                    return Ok(false);
                }
                let Some(endpoints) = &mut self.endpoints else {
                    self.ask(Step::Mailboxes, Action::new("VoicemailUsersList"));
                    return Ok(false);
                };
                let names = self.phones.values().flatten().filter_map(|phone| phone.strip_prefix("PJSIP/"));
                names.for_each(|name| endpoints.add(name));
                endpoints.begin(self.listed.names.keys().cloned().collect());
                self.step = Step::Endpoints;
                return Ok(self.ask_endpoints(None));
            }
            (Step::Endpoints, "", _) => return Ok(self.ask_endpoints(Some(message))),
            (Step::Mailboxes, "VoicemailUserEntry", _) => self.add_mailbox(message),
            // A PBX without voicemail, or without a mailbox, answers with a single response.
            (Step::Mailboxes, "", _) if !message.get("EventList").eq_ignore_ascii_case("start") => {
                return Ok(self.ask_name());
            }
            (Step::Mailboxes, ..) if message.get("EventList").eq_ignore_ascii_case("complete") => {
                return Ok(self.ask_name());
            }
            (Step::Rights, "", _) => {
                // Every user may send `Ping`, so an answer without it is no list of rights.
                if !message.get("Ping").is_empty() {
                    let allowed =
                        FEATURE_ACTIONS.into_iter().filter(|action| !message.get(action).is_empty());
                    self.listed.features.allowed_actions = Some(allowed.collect());
                }
                return Ok(self.ask_context());
            }
            (Step::Context, "", _) => {
                self.listed.features.has_context = exists(message);
                return Ok(self.ask_pickup());
            }
            (Step::Pickup, "", _) => {
                self.listed.features.has_pickup = exists(message);
                return Ok(true);
            }
            (Step::Name(extension), "", _) => {
                let name = name_in(message.get("Value"), &extension);
                self.listed.names.insert(extension, name);
                return Ok(self.ask_name());
            }
            _ => {}
        }
        Ok(false)
    }

    /// Parking slots, conferences and the lamps of features have hints too, but no phones.
    fn add(&mut self, hint: &AmiMessage) {
        let (extension, contexts) = (hint.get("Exten"), &self.settings.contexts);
        let is_read = contexts.is_empty() || contexts.iter().any(|context| context == hint.get("Context"));
        if !is_read
            || !is_name(extension)
            || extension.starts_with(['_', '*'])
            || self.phones.contains_key(extension)
        {
            return;
        }
        let devices = hint.get("Hint").split(['&', ',']).map(str::trim);
        let features = &mut self.listed.features;
        let dnd = self.settings.dnd.of(extension);
        features.has_dnd_device |= devices.clone().any(|device| device.eq_ignore_ascii_case(&dnd));
        // The key of a whole lot has the devices of its slots too, under another number.
        let is_slot = hint.get("Hint").to_ascii_lowercase().starts_with(&format!("park:{extension}@"));
        if is_slot && features.parking_slots.len() < MAX_PARKING_SLOTS {
            features.parking_slots.insert(extension.to_owned());
        }
        let phones: Vec<_> =
            devices.filter(|device| is_phone(device)).take(MAX_PHONES).map(str::to_owned).collect();
        if phones.is_empty() {
            return;
        }
        if self.phones.len() < self.settings.max_names {
            self.phones.insert(extension.to_owned(), phones);
        } else {
            self.dropped += 1;
        }
    }

    fn add_mailbox(&mut self, mailbox: &AmiMessage) {
        let extension = mailbox.get("VoiceMailbox");
        let address = mailbox.get("Email");
        // Asterisk writes `(null)` for no address, and `|` between several.
        let is_one_address = address.contains('@') && !address.contains('|') && address.len() <= MAX_TEXT;
        let is_read = mailbox.get("VMContext") == self.settings.mailbox_context;
        if is_one_address && is_read && self.listed.names.contains_key(extension) {
            self.listed.mail_addresses.insert(extension.to_owned(), address.to_owned());
        }
    }

    /// Gives each phone to one extension: to that with its name, or else to that with the fewest phones. An extension that gets no phone
    /// is the key of a group or a second number, and no person.
    fn choose_people(&mut self) {
        let mut owners = BTreeMap::new();
        for (extension, phones) in &self.phones {
            for phone in phones {
                let has_other_name = phone.split_once('/').is_none_or(|(_, name)| name != extension);
                let claim = (has_other_name, phones.len(), extension);
                let best = owners.entry(phone).or_insert(claim);
                *best = claim.min(*best);
            }
        }
        let mut groups = Vec::new();
        for (extension, phones) in &self.phones {
            let is_own = |phone: &&String| owners.get(*phone).is_some_and(|(.., owner)| *owner == extension);
            let own: Vec<_> = phones.iter().filter(is_own).collect();
            if own.is_empty() {
                groups.push(extension.as_str());
                continue;
            }
            self.listed.names.insert(extension.clone(), String::new());
            if let Some(function) = own.into_iter().find_map(|phone| caller_id_function(phone)) {
                self.unasked.push_back((extension.clone(), function));
            }
        }
        if !groups.is_empty() {
            let count = groups.len();
            groups.truncate(MAX_NAMED);
            self.listed.warnings.push(format!(
                "hints that have only the phones of other extensions are left out ({count}): {}",
                groups.join(", ")
            ));
        }
        if self.dropped > 0 {
            self.listed.warnings.push(format!(
                "hints above a limit are left out ({}); raise `limits.pbx_subscriptions` or `limits.ami_message`",
                self.dropped
            ));
        }
    }

    /// Compares the channel of calls with the phones in the hints. A test call would ring a phone.
    fn phone_of_other_form(&self) -> Option<String> {
        let template = &self.settings.calls.as_ref()?.channel;
        for (extension, phones) in &self.phones {
            let channel = template.of(extension);
            // A channel into the dialplan or through a trunk reaches its phone in a way that no hint shows.
            let has_trunk = channel.contains('@') || channel.matches('/').count() > 1;
            let is_indirect = has_trunk || !is_phone(&channel);
            if is_indirect || phones.iter().any(|phone| phone.eq_ignore_ascii_case(&channel)) {
                return None;
            }
        }
        self.phones.values().flatten().next().cloned()
    }

    /// Returns whether no name is left.
    fn ask_name(&mut self) -> bool {
        let Some((extension, function)) = self.unasked.pop_front() else { return true };
        self.ask(Step::Name(extension), Action::new("Getvar").with("Variable", &function));
        false
    }

    /// Returns whether nothing is left to ask.
    fn ask_context(&mut self) -> bool {
        let Some(calls) = &self.settings.calls else { return true };
        let function = format!("DIALPLAN_EXISTS({})", calls.context);
        self.ask(Step::Context, Action::new("Getvar").with("Variable", &function));
        false
    }

    /// Asks for the pickup of the first extension. Returns whether nothing is left to ask.
    fn ask_pickup(&mut self) -> bool {
        let Some(calls) = &self.settings.calls else { return true };
        let (Some(prefix), Some(extension)) = (&calls.pickup, self.listed.names.keys().next()) else {
            return true;
        };
        let function = format!("DIALPLAN_EXISTS({},{prefix}{extension})", calls.context);
        self.ask(Step::Pickup, Action::new("Getvar").with("Variable", &function));
        false
    }

    /// Takes a response, if there is one. Returns whether nothing is left to ask.
    fn ask_endpoints(&mut self, response: Option<&AmiMessage>) -> bool {
        let Some(endpoints) = &mut self.endpoints else { return true };
        if let Some(response) = response {
            endpoints.handle_response(response);
        }
        self.output.extend(std::iter::from_fn(|| endpoints.poll_action()));
        let Some(read) = endpoints.poll_result() else { return false };
        self.listed.endpoints = read;
        true
    }

    fn ask(&mut self, step: Step, action: Action) {
        (self.step, self.output) = (step, vec![action]);
    }
}

/// Reads the value of `DIALPLAN_EXISTS`; `None` if the PBX lacks the module `func_dialplan`.
fn exists(response: &AmiMessage) -> Option<bool> {
    match response.get("Value") {
        "1" => Some(true),
        "0" => Some(false),
        _ => None,
    }
}

/// Returns whether a device belongs to a channel driver. A `Local` channel leads back into the dialplan.
fn is_phone(device: &str) -> bool {
    let has_driver = |(driver, _): (&str, &str)| is_name(driver) && !driver.eq_ignore_ascii_case("Local");
    device.len() <= MAX_TEXT && device.split_once('/').is_some_and(has_driver)
}

/// Returns the function of the dialplan that reads the caller id of a phone. Analogue phones have no such function.
fn caller_id_function(phone: &str) -> Option<String> {
    let (driver, name) = phone.split_once('/').filter(|(_, name)| is_name(name))?;
    match &*driver.to_ascii_uppercase() {
        "PJSIP" => Some(format!("PJSIP_ENDPOINT({name},callerid)")),
        "SIP" => Some(format!("SIPPEER({name},callerid_name)")),
        "IAX2" => Some(format!("IAXPEER({name},callerid_name)")),
        _ => None,
    }
}

/// Returns the name in a caller id such as `"Anna Weber" <101>`. FreePBX writes `device` where it has none.
fn name_in(caller_id: &str, extension: &str) -> String {
    let name = caller_id.rsplit_once('<').map_or(caller_id, |(name, _)| name).trim();
    let quoted = name.strip_prefix('"').and_then(|name| name.strip_suffix('"'));
    let name = quoted.map_or_else(|| name.to_owned(), unescaped);
    if [extension, "device"].contains(&&*name) { String::new() } else { shortened(&name, MAX_TEXT) }
}

#[cfg(test)]
mod tests {
    use sip::digest::ClientAccount;

    use super::*;
    use crate::calls::{CallSettings, Numbers};
    use crate::names::NameTemplate;

    #[test]
    fn extensions_with_phones_are_listed_with_their_names() {
        let mut listing = AmiListing::new(Arc::new(settings()));
        let hint =
            |extension, hint| format!("Event: ExtensionStatus\r\nExten: {extension}\r\nHint: {hint}\r\n\r\n");
        let hints = [
            hint("101", "Custom:DND101&PJSIP/anna"),
            hint("701", "park:701@parked"),
            hint("102", "PJSIP/102"),
            hint("100", "PJSIP/anna&PJSIP/102"),
            hint("201", "IAX2/201"),
            hint("202", "DAHDI/3"),
        ]
        .concat();
        let mailboxes = [("101", "default", "anna@lab.test"), ("102", "default", "(null)"), ("201", "other", "x@lab.test")]
            .map(|(name, context, mail)| {
                format!("Event: VoicemailUserEntry\r\nVMContext: {context}\r\nVoiceMailbox: {name}\r\nEmail: {mail}\r\n\r\n")
            })
            .concat();

        for (received, sent) in [
            ("Asterisk Call Manager/9.0.0\r\n".to_owned(), "Action: Challenge"),
            ("Response: Success\r\nChallenge: 1\r\n\r\n".to_owned(), "Action: Login"),
            ("Response: Success\r\n\r\nEvent: FullyBooted\r\n\r\n".to_owned(), "Action: ExtensionStateList"),
            (
                format!("Response: Success\r\n\r\n{hints}Event: ExtensionStateListComplete\r\n\r\n"),
                "Action: VoicemailUsersList",
            ),
            (
                format!(
                    "Response: Success\r\nEventList: start\r\n\r\n{mailboxes}Event: VoicemailUserEntryComplete\r\nEventList: Complete\r\n\r\n"
                ),
                "PJSIP_ENDPOINT(anna,",
            ),
            ("Response: Success\r\nValue: \"Anna Weber\" <101>\r\n\r\n".to_owned(), "PJSIP_ENDPOINT(102,"),
            ("Response: Success\r\nValue: <unknown>\r\n\r\n".to_owned(), "IAXPEER(201,"),
        ] {
            assert_eq!(listing.handle_bytes(received.as_bytes()), Ok(None));
            assert!(listing.poll_output().unwrap().contains(sent), "{sent}");
        }
        let listed = listing.handle_bytes(b"Response: Success\r\nValue: J\xf6rg\r\n\r\n").unwrap().unwrap();

        let names: Vec<_> =
            listed.names.iter().map(|(extension, name)| format!("{extension} {name}")).collect();
        assert_eq!(names, ["101 Anna Weber", "102 ", "201 Jörg", "202 "]);
        assert_eq!(listed.mail_addresses, BTreeMap::from([("101".to_owned(), "anna@lab.test".to_owned())]));
        assert!(listed.warnings.concat().ends_with("left out (1): 100"), "{listed:?}");
    }

    #[test]
    fn the_features_are_read_from_the_hints_the_rights_and_the_dialplan() {
        let mut listing = listing_of_features("PJSIP/{user}");
        let hints = "Event: ExtensionStatus\r\nExten: 101\r\nHint: PJSIP/101&Custom:DND101\r\n\r\n\
            Event: ExtensionStatus\r\nExten: 70\r\nHint: park:71@parked&park:72@parked\r\n\r\n\
            Event: ExtensionStatus\r\nExten: 71\r\nHint: park:71@parked\r\n\r\n\
            Event: ExtensionStateListComplete\r\n\r\n";

        for (received, sent) in [
            ("Asterisk Call Manager/9.0.0\r\n", "Action: Challenge"),
            ("Response: Success\r\nChallenge: 1\r\n\r\n", "Action: Login"),
            ("Response: Success\r\n\r\n", "Action: ExtensionStateList"),
            (hints, "Action: ListCommands"),
            ("Response: Success\r\nPing: a\r\nOriginate: a\r\n\r\n", "DIALPLAN_EXISTS(phones)"),
            ("Response: Success\r\nValue: 1\r\n\r\n", "DIALPLAN_EXISTS(phones,**101)"),
        ] {
            assert_eq!(listing.handle_bytes(received.as_bytes()), Ok(None));
            assert!(listing.poll_output().unwrap().contains(sent), "{sent}");
        }
        let listed = listing.handle_bytes(b"Response: Success\r\nValue: 0\r\n\r\n").unwrap().unwrap();

        let expected = AmiFeatures {
            parking_slots: ["71".to_owned()].into(),
            has_dnd_device: true,
            allowed_actions: Some(vec!["Originate"]),
            has_context: Some(true),
            has_pickup: Some(false),
            phone_of_other_form: None,
        };
        assert_eq!(listed.features, expected);
    }

    #[test]
    fn a_channel_that_names_the_phone_of_no_extension_is_noticed() {
        let received = [
            "Asterisk Call Manager/9.0.0\r\n",
            "Response: Success\r\nChallenge: 1\r\n\r\n",
            "Response: Success\r\n\r\n",
            "Event: ExtensionStatus\r\nExten: 101\r\nHint: PJSIP/anna\r\n\r\n",
            "Event: ExtensionStatus\r\nExten: 102\r\nHint: PJSIP/102\r\n\r\n",
            "Event: ExtensionStateListComplete\r\n\r\n",
            "Response: Success\r\nPing: a\r\n\r\n",
            "Response: Success\r\nValue: 1\r\n\r\n",
        ];
        for (channel, expected) in [
            ("SIP/{user}", Some("PJSIP/anna")),
            ("PJSIP/desk{user}", Some("PJSIP/anna")),
            ("pjsip/{user}", None),
            ("Local/{user}@phones", None),
            ("PJSIP/{user}@proxy", None),
            ("IAX2/peer/{user}", None),
        ] {
            let mut listing = listing_of_features(channel);

            for text in received {
                assert_eq!(listing.handle_bytes(text.as_bytes()), Ok(None));
            }
            let listed = listing.handle_bytes(b"Response: Success\r\nValue: 1\r\n\r\n").unwrap().unwrap();

            assert_eq!(listed.features.phone_of_other_form.as_deref(), expected, "{channel}");
        }
    }

    fn listing_of_features(channel: &str) -> AmiListing {
        let calls = CallSettings {
            allowed: Numbers::default(),
            per_minute: 1,
            channel: NameTemplate::parse(channel).unwrap(),
            context: "phones".into(),
            pickup: Some("**".into()),
        };
        AmiListing::new(Arc::new(AmiSessionSettings { calls: Some(calls), ..settings() })).with_features()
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
            max_names: 10,
            max_message: 1_000,
        }
    }
}
