//! All phones behind one UDP socket: their transactions, retransmissions and schedule.
//!
//! These are not phones of the test kit, which have a socket and a thread each and wait for every answer. A run has thousands of phones,
//! and counts their retransmissions and time-outs.
//!
//! One thread reads the socket, so that no datagram is lost while the main thread is busy. Everything else runs in
//! `run_until`, on the main thread.

use std::collections::HashMap;
use std::net::{SocketAddr, UdpSocket};
use std::sync::mpsc::{self, Receiver};
use std::time::Duration;

use anyhow::Context;
use bytes::Bytes;
use sip::transaction::{ClientOutput, ClientTransactions};
use sip::{Instant, Message, MessageLimits, Method, ResponseWriter};

use crate::publisher::Publisher;
use crate::registrant::Registrant;
use crate::report::Tally;
use crate::request::{Schedule, Via};
use crate::watcher::{Notified, Watcher};

pub struct Phones {
    socket: UdpSocket,
    me: SocketAddr,
    server: SocketAddr,
    inbox: Receiver<Bytes>,
    started: std::time::Instant,
    transactions: ClientTransactions<Phone>,
    salt: String,
    branches: u64,
    pub publishers: Vec<Publisher>,
    pub watchers: Vec<Watcher>,
    pub registrants: Vec<Registrant>,
    by_call_id: HashMap<String, usize>,
    /// The pause between two PUBLISHes of one phone; `None`: no PUBLISHes.
    pace: Option<Duration>,
    refreshes: Option<Refreshes>,
    last_fault: Option<LastFault>,
    pub tally: Tally,
}

#[derive(Clone, Copy)]
enum Phone {
    Publisher(usize),
    Watcher(usize),
    Registrant(usize),
}

/// Refreshes the subscriptions and registrations in turn.
struct Refreshes {
    pause: Duration,
    next: Instant,
    turn: usize,
}

/// The last fault, and the first NOTIFY to each watcher with a state published after it.
struct LastFault {
    at: Instant,
    /// The last state of each presentity sent before the fault.
    before: Vec<u64>,
    /// The time from the fault to the first newer state, by watcher.
    waited: Vec<Option<Duration>>,
}

/// The number of phones, and their server.
pub struct Population<'a> {
    pub server: SocketAddr,
    pub domain: &'a str,
    pub presentities: usize,
    /// Per presentity.
    pub watchers: usize,
    /// Phones that only register.
    pub registrants: usize,
}

/// The longest time between two checks of the timers.
const TICK: Duration = Duration::from_millis(5);
/// The time between the first requests of two phones, to avoid a burst at the start.
const STAGGER: Duration = Duration::from_millis(2);

impl Phones {
    pub fn new(population: &Population) -> anyhow::Result<Phones> {
        let socket =
            UdpSocket::bind("127.0.0.1:0").context("cannot open a UDP port on 127.0.0.1 for the phones")?;
        let (me, reader) = (socket.local_addr()?, socket.try_clone()?);
        let (deliver, inbox) = mpsc::channel();
        std::thread::spawn(move || {
            let mut buffer = [0; 65_535];
            while let Ok(length) = reader.recv(&mut buffer) {
                if deliver.send(Bytes::copy_from_slice(&buffer[..length])).is_err() {
                    return;
                }
            }
        });
        // Unique Call-IDs for several runs against one cluster.
        let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH)?;
        let salt = format!("{:x}-{:x}", now.as_millis(), me.port());
        let Population { server, domain, presentities, watchers, registrants } = *population;
        let publishers: Vec<_> =
            (0..presentities).map(|n| Publisher::new(&format!("p{n}-{salt}"), domain, &salt)).collect();
        let watcher = |n: usize| {
            let presentity = n % presentities.max(1);
            Watcher::new(&format!("w{n}"), domain, &salt, presentity, &publishers[presentity].uri)
        };
        let watchers: Vec<_> = (0..presentities * watchers).map(watcher).collect();
        let registrants: Vec<_> =
            (0..registrants).map(|n| Registrant::new(&format!("r{n}-{salt}"), domain, &salt)).collect();
        let by_call_id = watchers.iter().enumerate().map(|(n, watcher)| (watcher.call_id().to_owned(), n));
        Ok(Phones {
            me,
            server,
            inbox,
            started: std::time::Instant::now(),
            transactions: ClientTransactions::new(publishers.len() + watchers.len() + registrants.len()),
            salt,
            branches: 0,
            by_call_id: by_call_id.collect(),
            publishers,
            watchers,
            registrants,
            pace: None,
            refreshes: None,
            last_fault: None,
            tally: Tally::default(),
            socket,
        })
    }

    /// Makes every publisher publish a new state now.
    pub fn publish_all(&mut self) {
        let now = self.now();
        self.publishers.iter_mut().for_each(|publisher| publisher.plan(now));
    }

    /// Publishes a new state of each phone every `pace`, evenly distributed.
    pub fn start_load(&mut self, pace: Duration) {
        self.pace = Some(pace);
        let (now, all) = (self.now(), self.publishers.len() as u32);
        for (publisher, n) in self.publishers.iter_mut().zip(0..) {
            publisher.plan(now + pace * n / all);
        }
    }

    /// Refreshes each subscription and registration at this interval.
    pub fn refresh_every(&mut self, time: Duration) {
        let all = (self.watchers.len() + self.registrants.len()) as u32;
        self.refreshes = Some(Refreshes { pause: time / all.max(1), next: self.now(), turn: 0 });
    }

    pub fn stop_load(&mut self) {
        (self.pace, self.refreshes) = (None, None);
        self.publishers.iter_mut().for_each(Publisher::stop_load);
    }

    /// Makes every watcher subscribe or refresh, and every registrant register.
    pub fn subscribe_all(&mut self) {
        let now = self.now();
        self.registrants.iter_mut().for_each(|registrant| registrant.schedule.due = Some(now));
        for (watcher, n) in self.watchers.iter_mut().zip(0..) {
            watcher.schedule.due = Some(now + STAGGER * n);
        }
    }

    /// Starts the measurement of a fault that began at `at` or later. All phones publish at once, so that watchers wait for
    /// the cluster and not for the next PUBLISH.
    pub fn fault_began(&mut self, at: Instant) {
        let before = self.publishers.iter().map(|publisher| publisher.sent).collect();
        self.last_fault = Some(LastFault { at, before, waited: vec![None; self.watchers.len()] });
        self.publish_all();
    }

    /// Returns the time from the fault to the first newer state, by watcher.
    pub fn waited(&self) -> &[Option<Duration>] {
        self.last_fault.as_ref().map_or(&[], |last_fault| &last_fault.waited)
    }

    pub fn all_notified(&self) -> bool {
        self.waited().iter().all(Option::is_some)
    }

    pub fn are_idle(&self) -> bool {
        self.schedules().all(|(_, schedule)| schedule.is_idle())
    }

    /// Returns the schedule of each phone.
    fn schedules(&self) -> impl Iterator<Item = (Phone, &Schedule)> {
        let publishers =
            self.publishers.iter().enumerate().map(|(n, one)| (Phone::Publisher(n), &one.schedule));
        let watchers = self.watchers.iter().enumerate().map(|(n, one)| (Phone::Watcher(n), &one.schedule));
        let registrants =
            self.registrants.iter().enumerate().map(|(n, one)| (Phone::Registrant(n), &one.schedule));
        publishers.chain(watchers).chain(registrants)
    }

    /// Returns the number of watchers without the last confirmed state of their presentity.
    pub fn behind(&self) -> usize {
        let is_behind = |watcher: &&Watcher| watcher.seen != self.publishers[watcher.presentity].confirmed;
        self.watchers.iter().filter(is_behind).count()
    }

    /// Runs the phones until the condition holds; returns false after `timeout`.
    pub fn run_until(&mut self, timeout: Duration, mut done: impl FnMut(&Phones) -> bool) -> bool {
        let end = self.now() + timeout;
        while !done(self) {
            if self.now() >= end {
                return false;
            }
            self.step();
        }
        true
    }

    /// Runs the phones while `work` runs on another thread.
    pub fn run_during<T: Send + 'static>(&mut self, work: impl FnOnce() -> T + Send + 'static) -> T {
        let worker = std::thread::spawn(work);
        self.run_until(Duration::MAX, |_| worker.is_finished());
        worker.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }

    pub fn now(&self) -> Instant {
        Instant(self.started.elapsed().as_millis() as u64)
    }

    fn step(&mut self) {
        if let Ok(bytes) = self.inbox.recv_timeout(TICK) {
            self.receive(bytes);
        }
        while let Ok(bytes) = self.inbox.try_recv() {
            self.receive(bytes);
        }
        self.retransmit();
        self.keep_refreshing();
        self.send_due();
    }

    fn keep_refreshing(&mut self) {
        let (now, watchers) = (self.now(), self.watchers.len());
        let all = watchers + self.registrants.len();
        let Some(refreshes) = &mut self.refreshes else { return };
        while refreshes.next <= now && all > 0 {
            let turn = refreshes.turn;
            (refreshes.next, refreshes.turn) = (refreshes.next + refreshes.pause, (turn + 1) % all);
            // A phone that is not quiet has a request in progress or waits for Retry-After.
            let schedule = match turn.checked_sub(watchers) {
                None => &mut self.watchers[turn].schedule,
                Some(turn) => &mut self.registrants[turn].schedule,
            };
            if schedule.is_idle() {
                schedule.due = Some(now);
            }
        }
    }

    fn receive(&mut self, bytes: Bytes) {
        let now = self.now();
        let Ok(message) = Message::parse(bytes, &MessageLimits::default()) else {
            self.tally.not_sip += 1;
            return;
        };
        if !message.is_request() {
            if let Some(completed) = self.transactions.receive(&message, now) {
                self.answered(completed.tag, Some(&message), now);
            }
        } else if message.method() == Method::Notify {
            let status = self.notified(&message, now);
            self.send(&ResponseWriter::new(&message, status).finish());
        }
    }

    /// Handles a NOTIFY. Returns the status of the answer.
    fn notified(&mut self, notify: &Message, now: Instant) -> u16 {
        let found = self.by_call_id.get(notify.call_id()).copied();
        let Some(n) = found else {
            self.tally.notified(Notified::UnknownDialog);
            return Notified::UnknownDialog.status();
        };
        let watcher = &mut self.watchers[n];
        let notified = watcher.notified(notify);
        self.tally.notified(notified);
        if notified == Notified::Accepted {
            self.tally.outdated += u64::from(!watcher.update(notify));
            if let Some(last_fault) = &mut self.last_fault
                && watcher.seen > last_fault.before[watcher.presentity]
            {
                last_fault.waited[n].get_or_insert(now - last_fault.at);
            }
        }
        notified.status()
    }

    fn answered(&mut self, phone: Phone, answer: Option<&Message>, now: Instant) {
        match phone {
            Phone::Watcher(n) => self.watchers[n].answered(answer, now, &mut self.tally),
            Phone::Registrant(n) => self.registrants[n].answered(answer, now, &mut self.tally),
            Phone::Publisher(n) => {
                let publisher = &mut self.publishers[n];
                publisher.answered(answer, now, &mut self.tally);
                if let Some(pace) = self.pace.filter(|_| publisher.schedule.is_idle()) {
                    publisher.plan(now + pace);
                }
            }
        }
    }

    fn retransmit(&mut self) {
        let now = self.now();
        self.transactions.handle_timeout(now);
        let (mut again, mut unanswered) = (Vec::new(), Vec::new());
        while let Some(output) = self.transactions.poll_output() {
            match output {
                ClientOutput::Retransmit(bytes, _) => again.push(bytes),
                ClientOutput::Slow(_) => {}
                ClientOutput::TimedOut(phone) => unanswered.push(phone),
            }
        }
        again.iter().for_each(|bytes| self.send(bytes));
        self.tally.retransmitted += again.len() as u64;
        unanswered.into_iter().for_each(|phone| self.answered(phone, None, now));
    }

    /// Sends the requests that are due.
    fn send_due(&mut self) {
        let now = self.now();
        let due = self.schedules().filter(|(_, schedule)| schedule.is_due(now));
        let due: Vec<_> = due.map(|(phone, _)| phone).collect();
        for phone in due {
            let via = self.via();
            let request = match phone {
                Phone::Publisher(n) => self.publishers[n].request(&via),
                Phone::Watcher(n) => self.watchers[n].request(&via),
                Phone::Registrant(n) => self.registrants[n].request(&via),
            };
            self.ask(phone, via, request, now);
        }
    }

    fn via(&mut self) -> Via {
        self.branches += 1;
        Via { transport: "UDP", me: self.me, branch: format!("z9hG4bK{}-{}", self.salt, self.branches) }
    }

    fn ask(&mut self, phone: Phone, via: Via, request: Bytes, now: Instant) {
        self.send(&request);
        let started = self.transactions.start(via.branch.into(), request, false, phone, now);
        started.expect("each phone has one transaction at a time, within the limit set in new");
    }

    fn send(&self, bytes: &[u8]) {
        // An error counts as a lost datagram: the request is retransmitted.
        let _ = self.socket.send_to(bytes, self.server);
    }
}
