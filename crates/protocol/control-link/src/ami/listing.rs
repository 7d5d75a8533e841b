//! Lists the extensions of a PBX that have phones, with the names in their caller ids or the settings of their endpoints. It uses a connection of its own.

use std::collections::{BTreeMap, VecDeque};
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
    output: Vec<Action>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct ListedExtensions {
    /// By extension. A name is empty if the PBX has none.
    pub names: BTreeMap<String, String>,
    /// By the name with which a phone logs in; only from [`AmiListing::with_endpoints`].
    pub endpoints: BTreeMap<String, AmiEndpoint>,
    /// What was left out, and why.
    pub warnings: Vec<String>,
}

#[derive(Clone, Debug, PartialEq)]
enum Step {
    Greeting,
    Challenge,
    Login,
    Hints,
    Name(String),
    Endpoints,
}

const MAX_TEXT: usize = 128;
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

    /// Returns the extensions once all their names are known.
    pub fn handle_bytes(&mut self, bytes: &[u8]) -> Result<Option<ListedExtensions>, Loss> {
        if self.step == Step::Greeting {
            self.ask(Step::Challenge, Action::new("Challenge").with("AuthType", "MD5"));
        }
        self.framer.push(bytes);
        while let Some(message) = self.framer.poll_message() {
            let Ok(message) = message else {
                self.dropped += 1;
                continue;
            };
            if self.handle_message(&message)? {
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
                let Some(endpoints) = &mut self.endpoints else { return Ok(self.ask_name()) };
                let names = self.phones.values().flatten().filter_map(|phone| phone.strip_prefix("PJSIP/"));
                names.for_each(|name| endpoints.add(name));
                endpoints.begin(self.listed.names.keys().cloned().collect());
                self.step = Step::Endpoints;
                return Ok(self.ask_endpoints(None));
            }
            (Step::Endpoints, "", _) => return Ok(self.ask_endpoints(Some(message))),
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

    /// Returns whether no name is left.
    fn ask_name(&mut self) -> bool {
        let Some((extension, function)) = self.unasked.pop_front() else { return true };
        self.ask(Step::Name(extension), Action::new("Getvar").with("Variable", &function));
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
    use crate::names::NameTemplate;

    #[test]
    fn extensions_with_phones_are_listed_with_their_names() {
        let mut listing = AmiListing::new(Arc::new(AmiSessionSettings {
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
        }));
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

        for (received, sent) in [
            ("Asterisk Call Manager/9.0.0\r\n".to_owned(), "Action: Challenge"),
            ("Response: Success\r\nChallenge: 1\r\n\r\n".to_owned(), "Action: Login"),
            ("Response: Success\r\n\r\nEvent: FullyBooted\r\n\r\n".to_owned(), "Action: ExtensionStateList"),
            (
                format!("Response: Success\r\n\r\n{hints}Event: ExtensionStateListComplete\r\n\r\n"),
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
        assert!(listed.warnings.concat().ends_with("left out (1): 100"), "{listed:?}");
    }
}
