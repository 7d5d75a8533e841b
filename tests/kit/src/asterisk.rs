//! Plays the AMI of an Asterisk with the extensions 201 and 202, until the end of the process.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard};

/// The AMI server. Clones share its state.
#[derive(Clone)]
pub struct Asterisk {
    pub address: SocketAddr,
    state: Arc<Mutex<AsteriskState>>,
}

/// What the Asterisk has received, and how it behaves.
#[derive(Default)]
pub struct AsteriskState {
    pub devices: BTreeMap<String, String>,
    /// The channel and the number of each Originate.
    pub calls: Vec<String>,
    /// An Originate ends its connection instead of being answered.
    pub crashes_at_calls: bool,
    /// Connections are closed at once.
    pub is_down: bool,
    /// The events of the members of the queue 400.
    members: String,
    connections: Vec<TcpStream>,
}

impl Asterisk {
    pub fn start() -> Asterisk {
        let listener = TcpListener::bind("127.0.0.1:0").expect("loopback has free ports");
        let asterisk =
            Asterisk { address: listener.local_addr().expect("an address"), state: Arc::default() };
        let server = asterisk.clone();
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten().filter(|_| !server.state().is_down) {
                let server = server.clone();
                std::thread::spawn(move || server.serve(&stream));
            }
        });
        asterisk
    }

    pub fn state(&self) -> MutexGuard<'_, AsteriskState> {
        self.state.lock().expect("no thread has panicked")
    }

    pub fn set_down(&self) {
        let mut state = self.state();
        state.is_down = true;
        state.connections.drain(..).for_each(|stream| drop(stream.shutdown(Shutdown::Both)));
    }

    fn serve(&self, mut stream: &TcpStream) -> Option<()> {
        stream.write_all(b"Asterisk Call Manager/11.0.0\r\n").ok()?;
        self.state().connections.push(stream.try_clone().ok()?);
        let mut lines = BufReader::new(stream).lines().map_while(Result::ok);
        loop {
            let field =
                |line: String| line.split_once(": ").map(|(key, value)| (key.to_owned(), value.to_owned()));
            let action: BTreeMap<_, _> = lines.by_ref().map_while(field).collect();
            let (id, mut state) = (action.get("ActionID")?, self.state());
            let hint = |name| {
                format!(
                    "Event: ExtensionStatus\r\nExten: {name}\r\nContext: phones\r\nHint: PJSIP/{name}&Custom:DND{name}\r\nStatus: 4\r\n\r\n"
                )
            };
            let events: String = match &*action["Action"] {
                "ExtensionStateList" => [201, 202].map(hint).concat(),
                "DeviceStateList" => {
                    state.devices.iter().map(|(name, value)| device_event(name, value)).collect()
                }
                "QueueStatus" => state.members.clone(),
                "Setvar" => {
                    state.set_device(action["Variable"].split(['(', ')']).nth(1)?, &action["Value"]);
                    String::new()
                }
                "Originate" => {
                    state.calls.push(format!("{} {}", action["Channel"], action["Exten"]));
                    if state.crashes_at_calls {
                        return stream.shutdown(Shutdown::Both).ok();
                    }
                    String::new()
                }
                _ => String::new(),
            };
            stream
                .write_all(format!("{events}Response: Success\r\nActionID: {id}\r\n\r\n").as_bytes())
                .ok()?;
        }
    }
}

impl AsteriskState {
    pub fn set_device(&mut self, name: &str, value: &str) {
        self.devices.insert(name.into(), value.into());
        self.send(&device_event(name, value));
    }

    /// Makes an extension a paused agent of the queue 400.
    pub fn add_paused_agent(&mut self, name: &str, reason: &str) {
        let event = format!(
            "Event: QueueMember\r\nQueue: 400\r\nLocation: PJSIP/{name}\r\nPaused: 1\r\nPausedReason: {reason}\r\n\r\n"
        );
        self.members.push_str(&event);
        self.send(&event.replace("QueueMember", "QueueMemberAdded").replace("Location", "Interface"));
    }

    fn send(&mut self, event: &str) {
        self.connections.retain_mut(|stream| stream.write_all(event.as_bytes()).is_ok());
    }
}

fn device_event(name: &str, value: &str) -> String {
    format!("Event: DeviceStateChange\r\nDevice: {name}\r\nState: {value}\r\n\r\n")
}
