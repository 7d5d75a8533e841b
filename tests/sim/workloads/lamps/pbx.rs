//! A PBX that behaves as Asterisk does over UDP, and the datagrams between it and the dispatchers.
//!
//! It challenges every request, answers 404 for a name without a hint, and does not wait for the response to a NOTIFY before it sends
//! the next. After a restart it either restores its dialogs and notifies each, perhaps with its last CSeq, or has forgotten them.
//! In some runs it has the [`Habit`] of another notifier.

use std::collections::BTreeMap;

use proxy::local_addresses::Flow;
use sip::{Message, Method, Name, RequestWriter, ResponseWriter, Transport};

use crate::coverage::Seen;
use crate::names::{Address, PBX, parse, summary};
use crate::workloads::phones::Lamp;
use crate::world::World;

#[derive(Default)]
pub struct Pbx {
    /// The state of each hint, and the number of its changes.
    pub hints: BTreeMap<Address, (Lamp, u64)>,
    /// By Call-ID.
    pub dialogs: BTreeMap<String, Dialog>,
    pub habit: Option<Habit>,
    /// The status with which it refuses the next refresh. The dialog stays.
    pub refusal: Option<u16>,
    /// Its process does not run.
    is_stopped: bool,
    /// No datagram passes.
    pub is_cut: bool,
    /// The datagrams that are lost, and those that are late, in percent.
    loss: u64,
    /// The responses of its server transactions, and the NOTIFYs of its client transactions, by branch.
    responses: BTreeMap<String, Message>,
    notifies: BTreeMap<String, (usize, Message)>,
    /// Makes tags and branches unique.
    count: u64,
}

pub struct Dialog {
    pub hint: Address,
    pub event: String,
    dispatcher: usize,
    /// The values of From and To in its NOTIFYs.
    local: String,
    remote: String,
    cseq: u32,
    /// Of its next document.
    version: u32,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Habit {
    /// FreeSWITCH never answers 481. It begins the subscription anew, with version 0 and its tag twice.
    AcceptsUnknownDialogs,
    /// Kamailio and OpenSIPS have no document after a call.
    IdleHasNoBody,
    /// FusionPBX sends no NOTIFY after the refresh of some keys.
    QuietAfterRefresh,
}

#[derive(Clone, Copy, Debug)]
pub enum PbxFault {
    Stop,
    Start {
        has_dialogs: bool,
    },
    Cut,
    Heal,
    /// In percent.
    Lose(u64),
}

pub const HOST: &str = "pbx.test";
/// The longest delay of a datagram in ms. A restart takes longer, so no NOTIFY overtakes its successor with the same CSeq.
pub const MAX_DELAY: u64 = 400;

impl World {
    pub fn send_to_pbx(&mut self, dispatcher: usize, message: Message) {
        if let Some(delay) = self.datagram_delay() {
            self.after(delay, move |world| world.pbx_receives(dispatcher, &message));
        }
    }

    fn pbx_receives(&mut self, dispatcher: usize, message: &Message) {
        if self.pbx.is_stopped {
            return;
        }
        if message.is_request() {
            self.request_at_pbx(dispatcher, message);
        } else if self.pbx.notifies.remove(&branch(message)).is_some() && message.status() != Some(200) {
            self.seen.count(Seen::PbxDialogRefused);
            self.pbx.dialogs.remove(message.call_id());
        }
    }

    pub fn set_hint(&mut self, hint: Address, lamp: Lamp) {
        let (state, changes) = self.pbx.hints.entry(hint).or_default();
        *state = lamp;
        *changes += 1;
        self.trace(|| format!("the PBX has {:?} for {hint}", self.pbx.hints[&hint]));
        let of_hint =
            self.pbx.dialogs.iter().filter(|(_, dialog)| dialog.hint == hint && !self.pbx.is_stopped);
        for call_id in of_hint.map(|(call_id, _)| call_id.clone()).collect::<Vec<_>>() {
            self.notify_manager(&call_id, "active;expires=300");
        }
    }

    pub fn apply_pbx_fault(&mut self, fault: PbxFault) {
        self.trace(|| format!("PBX: {fault:?}"));
        match fault {
            PbxFault::Stop => {
                self.pbx.is_stopped = true;
                (self.pbx.responses, self.pbx.notifies) = Default::default();
            }
            PbxFault::Start { has_dialogs } => self.start_pbx(has_dialogs),
            PbxFault::Cut => self.pbx.is_cut = true,
            PbxFault::Heal => self.pbx.is_cut = false,
            PbxFault::Lose(percent) => self.pbx.loss = percent,
        }
    }

    fn start_pbx(&mut self, has_dialogs: bool) {
        // Its calls have ended.
        for hint in self.pbx.hints.keys().copied().collect::<Vec<_>>() {
            self.set_hint(hint, Lamp::Idle);
        }
        self.pbx.is_stopped = false;
        if !has_dialogs {
            self.seen.count(Seen::PbxForgot);
            self.pbx.dialogs.clear();
        }
        for call_id in self.pbx.dialogs.keys().cloned().collect::<Vec<_>>() {
            if self.rng.percent(70) {
                self.seen.count(Seen::PbxRepeatedCSeq);
                self.pbx.dialogs.entry(call_id.clone()).and_modify(|dialog| dialog.cseq -= 1);
            }
            self.notify_manager(&call_id, "active;expires=300");
        }
    }

    fn request_at_pbx(&mut self, dispatcher: usize, request: &Message) {
        if let Some(response) = self.pbx.responses.get(&branch(request)).cloned() {
            return self.send_from_pbx(dispatcher, response);
        }
        let call_id = request.call_id();
        let to = request.to().expect("agents write a valid To");
        let hint = Address::parse(to.uri).filter(|hint| self.pbx.hints.contains_key(hint));
        let is_known = self.pbx.dialogs.contains_key(call_id);
        let is_forgotten = to.tag().is_some() && !is_known;
        let ends = request.expires() == Ok(Some(0));
        let is_refresh = to.tag().is_some() && is_known && !ends;
        let status = match hint {
            _ if request.header(Name::Authorization).is_none() => 401,
            _ if request.method() == Method::Options => 200,
            None => 404,
            Some(_) if is_forgotten && self.pbx.habit != Some(Habit::AcceptsUnknownDialogs) => 481,
            Some(_) if is_refresh && self.pbx.refusal.is_some() => {
                self.seen.count(Seen::PbxRefusedRefresh);
                self.pbx.refusal.take().expect("the guard has checked it")
            }
            Some(hint) => {
                self.pbx.count += 1;
                let value = |name| request.text(name).unwrap_or_default().to_owned();
                let local = match to.tag() {
                    Some(tag) => format!("<{}>;tag={tag};tag={tag}", to.uri),
                    None => format!("<{}>;tag=pbx{}", to.uri, self.pbx.count),
                };
                if is_forgotten {
                    self.seen.count(Seen::PbxAcceptedUnknown);
                }
                let remote = value(Name::From);
                // FreeSWITCH derives the CSeq from its clock, so it rises across a restart.
                let cseq = 7_000 + self.pbx.count as u32;
                let dialog =
                    Dialog { hint, event: value(Name::Event), dispatcher, local, remote, cseq, version: 0 };
                self.pbx.dialogs.entry(call_id.to_owned()).or_insert(dialog);
                200
            }
        };
        let tag = self.pbx.dialogs.get(call_id).and_then(|dialog| Some(dialog.local.rsplit_once(";tag=")?.1));
        let response = ResponseWriter::new(request, status).to_tag(tag.unwrap_or("none"));
        let response = match status {
            401 => response.header("WWW-Authenticate", r#"Digest realm="asterisk",nonce="n",qop="auth""#),
            _ => response.header("Contact", format_args!("<sip:{HOST}>")),
        };
        let response = parse(response.finish());
        self.pbx.responses.insert(branch(request), response.clone());

        let notifies = status == 200 && request.method() == Method::Subscribe;
        self.send_from_pbx(dispatcher, response);
        // Each datagram has its own delay, so the NOTIFY often arrives before the 200.
        if notifies && is_refresh && self.pbx.habit == Some(Habit::QuietAfterRefresh) {
            self.seen.count(Seen::PbxSentNoNotify);
        } else if notifies {
            self.notify_manager(
                call_id,
                if ends { "terminated;reason=timeout" } else { "active;expires=300" },
            );
        }
        if notifies && ends {
            self.seen.count(Seen::PbxUnsubscribed);
            self.pbx.dialogs.remove(call_id);
        }
    }

    fn notify_manager(&mut self, call_id: &str, state: &str) {
        self.pbx.count += 1;
        let branch = format!("z9hG4bKpbx{}", self.pbx.count);
        let dialog = self.pbx.dialogs.get_mut(call_id).expect("the dialog has not ended");
        dialog.cseq += 1;
        let (content_type, body) = dialog.document(self.pbx.hints[&dialog.hint]);
        dialog.version += 1;
        let is_idle = dialog.event == "dialog" && self.pbx.hints[&dialog.hint].0 == Lamp::Idle;
        let notify = RequestWriter::new("NOTIFY", "sip:vedette@192.0.2.1")
            .header("Via", format_args!("SIP/2.0/UDP {PBX};rport;branch={branch}"))
            .header("Max-Forwards", 69)
            .header("From", &dialog.local)
            .header("To", &dialog.remote)
            .header("Call-ID", call_id)
            .header("CSeq", format_args!("{} NOTIFY", dialog.cseq))
            .header("Contact", format_args!("<sip:{HOST}>"))
            .header("Event", &dialog.event)
            .header("Subscription-State", state);
        let notify = if is_idle && self.pbx.habit == Some(Habit::IdleHasNoBody) {
            self.seen.count(Seen::PbxSentNoBody);
            notify.finish()
        } else {
            notify.body(content_type, body.as_bytes()).finish()
        };
        self.pbx.notifies.insert(branch.clone(), (dialog.dispatcher, parse(notify)));
        self.transmit_notify(branch, 0);
    }

    /// Sends a NOTIFY that has no response yet. Its dialog ends with Timer F (RFC 6665 section 4.2.2).
    fn transmit_notify(&mut self, branch: String, elapsed: u64) {
        let Some((dispatcher, message)) = self.pbx.notifies.get(&branch).cloned() else { return };
        if elapsed >= 32_000 {
            self.seen.count(Seen::PbxGaveUp);
            self.pbx.notifies.remove(&branch);
            self.pbx.dialogs.remove(message.call_id());
            return;
        }
        self.trace(|| format!("the PBX sends dispatcher {dispatcher} {}", summary(&message)));
        self.send_from_pbx(dispatcher, message);
        let pause = (elapsed + 500).min(4_000).min(32_000 - elapsed);
        self.after(pause, move |world| world.transmit_notify(branch, elapsed + pause));
    }

    fn send_from_pbx(&mut self, dispatcher: usize, message: Message) {
        let flow = Flow { transport: Transport::Udp, listener: 0, remote: PBX, connection: 0 };
        if let Some(delay) = self.datagram_delay() {
            self.after(delay, move |world| {
                world.dispatcher_receives(dispatcher, flow, message.bytes().clone())
            });
        }
    }

    /// Returns the delay of a datagram in ms; `None` if it is lost.
    fn datagram_delay(&mut self) -> Option<u64> {
        if self.pbx.is_cut || self.rng.percent(self.pbx.loss) {
            self.seen.count(Seen::PbxDatagramLost);
            return None;
        }
        let max_delay = if self.rng.percent(self.pbx.loss) { MAX_DELAY } else { 4 };
        Some(self.rng.between(1, max_delay))
    }
}

impl Dialog {
    /// Returns the type and the text of a state. The id of the tuple has the number of the change.
    fn document(&self, (lamp, change): (Lamp, u64)) -> (&'static str, String) {
        let name = self.hint.name();
        let (state, note) = match lamp {
            Lamp::Idle => ("terminated", "Ready"),
            Lamp::Talking => ("confirmed", "On the phone"),
            Lamp::Ringing => ("early", "Ringing"),
        };
        if self.event == "dialog" {
            let document = format!(
                "<dialog-info xmlns='urn:ietf:params:xml:ns:dialog-info' version='{}' state='full' entity='sip:{name}@{HOST}'>\
                 <dialog id='{name}' direction='recipient'><state>{state}</state></dialog></dialog-info>",
                self.version
            );
            return ("application/dialog-info+xml", document);
        }
        let document = format!(
            "<presence xmlns='urn:ietf:params:xml:ns:pidf' entity='sip:{name}@{HOST}'><note>{note}</note>\
             <tuple id='change{change}'><status><basic>open</basic></status></tuple></presence>"
        );
        ("application/pidf+xml", document)
    }
}

/// Returns the number of the change in a document of the package `presence`.
pub fn change_in(document: &[u8]) -> Option<u64> {
    let (_, rest) = str::from_utf8(document).ok()?.split_once("change")?;
    rest.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()
}

fn branch(message: &Message) -> String {
    message.branch().expect("every message has a branch").to_owned()
}
