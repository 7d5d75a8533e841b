//! Reads the settings of PJSIP's endpoints that decide whether a phone works behind a dispatcher, and whom it may watch.
//!
//! It uses `Getvar` and `ExtensionState`, which the right `reporting` permits. `PJSIPShowEndpoint` would need `system`.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::message::{Action, AmiMessage};
use crate::names::is_name;

/// Add the names, call [`Self::begin`], and then send each [`Self::poll_action`] and pass in each response, until there is a result.
#[derive(Default)]
pub(super) struct EndpointReading {
    max_names: usize,
    endpoints: BTreeMap<String, Settings>,
    /// The extensions of people.
    extensions: Vec<String>,
    /// Whether each context has the hint of any of `extensions`. A context counts as such until all were tried.
    contexts: BTreeMap<String, bool>,
    /// The protocol of each transport, where the PBX tells it.
    protocols: BTreeMap<String, String>,
    unasked: VecDeque<Question>,
    open: VecDeque<Question>,
}

/// What the PBX does with the phones of an endpoint.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AmiEndpoint {
    /// The only protocol over which the PBX sends to the phones, such as `tls`, if it is fixed and known.
    pub protocol: Option<&'static str>,
    /// Whether the address in the PBX's SDP is fixed.
    pub has_media_address: bool,
    /// `allow_subscribe` is off, or the context has the hint of no person.
    pub is_barred_from_watching: bool,
}

/// A text is empty if the PBX has no such value, or no such endpoint.
#[derive(Default)]
struct Settings {
    transport: String,
    has_media_address: bool,
    forbids_subscriptions: bool,
    context: String,
    subscribe_context: String,
}

enum Question {
    Setting {
        endpoint: String,
        field: &'static str,
    },
    Protocol {
        transport: String,
    },
    /// `extension` is an index in `extensions`.
    Hint {
        context: String,
        extension: usize,
    },
}

/// The contexts come last, so that the answer about `subscribe_context` completes an endpoint.
const FIELDS: [&str; 5] = ["transport", "media_address", "allow_subscribe", "context", "subscribe_context"];
const PROTOCOLS: [&str; 5] = ["tls", "tcp", "udp", "wss", "ws"];
/// Actions without a response. With one at a time a distant PBX would take minutes.
const MAX_OPEN: usize = 64;

impl EndpointReading {
    pub fn new(max_names: usize) -> EndpointReading {
        EndpointReading { max_names, ..EndpointReading::default() }
    }

    /// Ignores a name that could change the meaning of a function.
    pub fn add(&mut self, name: &str) {
        if is_name(name) && self.endpoints.len() < self.max_names {
            self.endpoints.entry(name.to_owned()).or_default();
        }
    }

    pub fn begin(&mut self, extensions: Vec<String>) {
        self.extensions = extensions;
        for endpoint in self.endpoints.keys() {
            self.unasked.extend(FIELDS.map(|field| Question::Setting { endpoint: endpoint.clone(), field }));
        }
    }

    pub fn poll_action(&mut self) -> Option<Action> {
        if self.open.len() >= MAX_OPEN {
            return None;
        }
        let question = self.unasked.pop_front()?;
        let action = match &question {
            Question::Setting { endpoint, field } => {
                Action::new("Getvar").with("Variable", &format!("PJSIP_ENDPOINT({endpoint},{field})"))
            }
            Question::Protocol { transport } => Action::new("Getvar")
                .with("Variable", &format!("AST_SORCERY(res_pjsip,transport,{transport},protocol)")),
            Question::Hint { context, extension } => Action::new("ExtensionState")
                .with("Exten", &self.extensions[*extension])
                .with("Context", context),
        };
        self.open.push_back(question);
        Some(action)
    }

    pub fn handle_response(&mut self, response: &AmiMessage) {
        let value = response.get("Value");
        match self.open.pop_front() {
            Some(Question::Setting { endpoint, field }) => self.set(&endpoint, field, value),
            Some(Question::Protocol { transport }) if is_name(value) => {
                self.protocols.insert(transport, value.to_owned());
            }
            // An error says nothing about the context, and must not darken its lamps.
            Some(Question::Hint { context, extension })
                if response.get("Response").eq_ignore_ascii_case("success")
                    && response.get("Hint").is_empty() =>
            {
                if extension + 1 < self.extensions.len() {
                    self.unasked.push_back(Question::Hint { context, extension: extension + 1 });
                } else {
                    self.contexts.insert(context, false);
                }
            }
            _ => {}
        }
    }

    /// Returns the endpoints that the PBX has, once all questions are answered.
    pub fn poll_result(&self) -> Option<BTreeMap<String, AmiEndpoint>> {
        if !self.open.is_empty() || !self.unasked.is_empty() {
            return None;
        }
        // If no phone can watch at the PBX, its hints are there only for the control link, and the contexts bar no phone.
        let is_any_watching = self.contexts.values().any(|has_hints| *has_hints);
        let without_hints: BTreeSet<_> = self
            .contexts
            .iter()
            .filter(|(_, has_hints)| is_any_watching && !**has_hints)
            .map(|(name, _)| name.as_str())
            .collect();
        let existing = self.endpoints.iter().filter(|(_, settings)| !settings.context.is_empty());
        let endpoints = existing.map(|(name, settings)| {
            let endpoint = AmiEndpoint {
                protocol: self.protocol_of(&settings.transport),
                has_media_address: settings.has_media_address,
                is_barred_from_watching: settings.forbids_subscriptions
                    || without_hints.contains(settings.watched_context()),
            };
            (name.clone(), endpoint)
        });
        Some(endpoints.collect())
    }

    fn set(&mut self, endpoint: &str, field: &str, value: &str) {
        let Some(settings) = self.endpoints.get_mut(endpoint) else { return };
        let name = if is_name(value) { value.to_owned() } else { String::new() };
        match field {
            "transport" => {
                if !name.is_empty() && !self.protocols.contains_key(&name) {
                    self.protocols.insert(name.clone(), String::new());
                    self.unasked.push_back(Question::Protocol { transport: name.clone() });
                }
                settings.transport = name;
            }
            "media_address" => settings.has_media_address = !value.is_empty(),
            "allow_subscribe" => settings.forbids_subscriptions = matches!(value, "false" | "no"),
            "context" => settings.context = name,
            _ => {
                // A context with another kind of name is not asked about, and must not be taken for an unset one.
                settings.subscribe_context =
                    if value.is_empty() || !name.is_empty() { name } else { "?".to_owned() };
                let context = settings.watched_context();
                if is_name(context) && !self.extensions.is_empty() && !self.contexts.contains_key(context) {
                    self.contexts.insert(context.to_owned(), true);
                    self.unasked.push_back(Question::Hint { context: context.to_owned(), extension: 0 });
                }
            }
        }
    }

    /// Without the module `func_sorcery` only the name tells the protocol, as in FreePBX's `0.0.0.0-tls`.
    fn protocol_of(&self, transport: &str) -> Option<&'static str> {
        let protocol = self.protocols.get(transport).filter(|protocol| !protocol.is_empty());
        let text = protocol.map_or(transport, String::as_str).to_ascii_lowercase();
        PROTOCOLS.into_iter().find(|protocol| text.split(['-', '_', '.']).any(|word| word == *protocol))
    }
}

impl Settings {
    /// Returns the context in which Asterisk looks for the hint of a SUBSCRIBE.
    fn watched_context(&self) -> &str {
        if self.subscribe_context.is_empty() { &self.context } else { &self.subscribe_context }
    }
}

#[cfg(test)]
mod tests {
    use super::super::message::AmiFramer;
    use super::*;

    #[test]
    fn an_endpoint_is_barred_by_allow_subscribe_or_by_a_context_without_the_hint_of_a_person() {
        let endpoints = read(|action| match action {
            _ if action.contains("(101,allow_subscribe)") => "Value: false",
            _ if action.contains("(102,subscribe_context)") => "Value: lobby",
            _ if action.contains("(103,subscribe_context)") => "Value: sales",
            _ if action.contains("(104,") => "Value: ",
            _ if action.contains(",context)") => "Value: phones",
            _ if action.contains("Context: phones") => "Hint: PJSIP/101",
            _ if action.contains("Exten: 103\r\nContext: sales") => "Hint: PJSIP/103",
            _ => "Value: ",
        });

        let barred: Vec<_> =
            endpoints.iter().map(|(name, one)| (name.as_str(), one.is_barred_from_watching)).collect();
        assert_eq!(barred, [("101", true), ("102", true), ("103", false)]);
    }

    #[test]
    fn contexts_bar_no_endpoint_if_none_of_them_has_hints() {
        let endpoints = read(|action| if action.contains(",context)") { "Value: phones" } else { "Value: " });

        assert!(!endpoints.is_empty() && endpoints.values().all(|one| !one.is_barred_from_watching));
    }

    #[test]
    fn the_protocol_is_that_of_the_transport_or_else_that_in_its_name() {
        let endpoints = read(|action| match action {
            _ if action.contains("(101,transport)") => "Value: secure",
            _ if action.contains("(102,transport)") => "Value: 0.0.0.0-tcp",
            _ if action.contains("transport,secure,protocol)") => "Value: tls",
            _ if action.contains(",context)") => "Value: phones",
            _ => "Value: ",
        });

        let protocols: Vec<_> = endpoints.values().map(|endpoint| endpoint.protocol).collect();
        assert_eq!(protocols, [Some("tls"), Some("tcp"), None, None]);
    }

    fn read(answer: impl Fn(&str) -> &'static str) -> BTreeMap<String, AmiEndpoint> {
        let mut reading = EndpointReading::new(10);
        for name in ["101", "102", "103", "104", "1,x)"] {
            reading.add(name);
        }
        reading.begin(["101", "102", "103"].map(String::from).into());
        let mut framer = AmiFramer::new(1_000);
        while let Some(action) = reading.poll_action() {
            let action = action.finish(1);
            assert!(!action.contains("1,x)"));
            framer.push(format!("Response: Success\r\n{}\r\n\r\n", answer(&action)).as_bytes());
            reading.handle_response(&framer.poll_message().unwrap().unwrap());
        }
        reading.poll_result().unwrap()
    }
}
