//! Asterisk's side of AMI, with FreePBX's database and devices. Each user has an idle phone, and is a member of one queue.

use std::collections::{BTreeMap, BTreeSet};

use crate::names::{Address, USERS, User};

#[derive(Default)]
pub struct Asterisk {
    /// The extensions with do not disturb in the database.
    refusing: BTreeSet<String>,
    devices: BTreeMap<String, String>,
    /// The reason of each pause, by extension.
    pauses: BTreeMap<String, String>,
    output: String,
}

impl Asterisk {
    pub fn refuses_calls(&self, user: User) -> bool {
        self.refusing.contains(name(user))
    }

    pub fn is_paused(&self, user: User) -> bool {
        self.pauses.contains_key(name(user))
    }

    pub fn forwards(&self, user: User) -> bool {
        self.devices.get(&format!("Custom:CF{}", name(user))).is_some_and(|state| state == "BUSY")
    }

    /// Does what `*78` and `*79` do.
    pub fn dial_do_not_disturb(&mut self, user: User, is_on: bool) {
        let name = name(user);
        self.set_refusal(name, is_on);
        for device in ["DND", "DEVDND"] {
            self.set_device(&format!("Custom:{device}{name}"), if is_on { "BUSY" } else { "UNAVAILABLE" });
        }
    }

    pub fn toggle_forward(&mut self, user: User) {
        let state = if self.forwards(user) { "NOT_INUSE" } else { "BUSY" };
        self.set_device(&format!("Custom:CF{}", name(user)), state);
    }

    pub fn greet(&mut self) {
        self.output = "Asterisk Call Manager/11.0.0\r\n".into();
    }

    pub fn answer(&mut self, action: &str) {
        let id = format!("ActionID: {}", value(action, "ActionID"));
        let names = (0..USERS).map(name);
        let events: Vec<_> = match value(action, "Action") {
            "ExtensionStateList" => names.map(hint_event).collect(),
            "DeviceStateList" => {
                let phones = names.map(|name| device_event(&format!("PJSIP/{name}"), "NOT_INUSE"));
                phones.chain(self.devices.iter().map(|(device, state)| device_event(device, state))).collect()
            }
            "QueueStatus" => names.map(|name| self.member_event("QueueMember", "Location", name)).collect(),
            "DBGet" => {
                vec![format!("Event: DBGetResponse\nFamily: CF\nKey: {}\nVal: 0171", value(action, "Key"))]
            }
            _ => return self.write(&format!("Response: Success\n{id}")),
        };
        self.write(&format!("Response: Success\n{id}\nEventList: start"));
        for event in events {
            self.write(&format!("{event}\n{id}"));
        }
        self.write(&format!("Event: ListComplete\n{id}\nEventList: Complete"));
    }

    pub fn perform(&mut self, action: &str) {
        match value(action, "Action") {
            "DBPut" => self.set_refusal(value(action, "Key"), true),
            "DBDel" => self.set_refusal(value(action, "Key"), false),
            "Setvar" => {
                let device = value(action, "Variable").split(['(', ')']).nth(1).expect("DEVICE_STATE(name)");
                self.set_device(device, value(action, "Value"));
            }
            "QueuePause" => {
                let name = value(action, "Interface").trim_start_matches("PJSIP/");
                if value(action, "Paused") == "true" {
                    self.pauses.insert(name.into(), value(action, "Reason").into());
                } else {
                    self.pauses.remove(name);
                }
                self.write(&self.member_event("QueueMemberPause", "Interface", name));
            }
            _ => {}
        }
    }

    pub fn take_output(&mut self) -> String {
        std::mem::take(&mut self.output)
    }

    fn set_refusal(&mut self, name: &str, is_on: bool) {
        if is_on {
            self.refusing.insert(name.into());
        } else {
            self.refusing.remove(name);
        }
    }

    /// Asterisk reports only a state that differs from the last one.
    fn set_device(&mut self, device: &str, state: &str) {
        if self.devices.insert(device.into(), state.into()).as_deref() != Some(state) {
            self.write(&device_event(device, state));
        }
    }

    fn member_event(&self, event: &str, key: &str, name: &str) -> String {
        let paused = u8::from(self.pauses.contains_key(name));
        let reason = self.pauses.get(name).map_or("", String::as_str);
        format!("Event: {event}\nQueue: 400\n{key}: PJSIP/{name}\nPaused: {paused}\nPausedReason: {reason}")
    }

    fn write(&mut self, lines: &str) {
        self.output += &format!("{lines}\n\n").replace('\n', "\r\n");
    }
}

fn name(user: User) -> &'static str {
    Address::Main(user).name()
}

fn value<'a>(action: &'a str, key: &str) -> &'a str {
    let found = action.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix(": "));
    found.unwrap_or_else(|| panic!("{action:?} lacks {key}"))
}

fn hint_event(name: &str) -> String {
    format!(
        "Event: ExtensionStatus\nExten: {name}\nContext: ext-local\nHint: PJSIP/{name}&Custom:DND{name}\nStatus: 0"
    )
}

fn device_event(device: &str, state: &str) -> String {
    format!("Event: DeviceStateChange\nDevice: {device}\nState: {state}")
}
