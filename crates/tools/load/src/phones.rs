//! All phones of a run as one state machine, without sockets and clocks.

mod client;
mod dialog;
mod displays;
mod documents;
mod phone;
mod subscription;
#[cfg(test)]
mod tests;

use std::collections::hash_map::Entry;
use std::collections::{BTreeSet, HashMap, HashSet, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use client::Client;
pub use client::{Login, Nonces, Password};
use dialog::Dialog;
pub use dialog::{Flow, User};
use displays::{DisplayId, Displays, State};
use phone::Phone;
use sip::transaction::{RETRANSMISSIONS, T1};
use sip::{Message, Method, ResponseWriter};
pub use subscription::Package;
use subscription::{Notification, Resource, Subscription};

use crate::job::{Job, Outcome, PhoneId, Subject, SubscriptionId};
use crate::tally::{Refusal, Tally};

/// Performs jobs, and counts what happens to them.
///
/// 1. [`Self::add_phone`], [`Self::watch`] and [`Self::watch_list`] create the population. They send nothing.
/// 2. [`Self::start`] starts a job, [`Self::handle_message`] takes each received message, and [`Self::handle_timeout`] is due at the
///    time that [`Self::poll_timeout`] returns.
/// 3. After each of these, send what [`Self::poll_transmit`] returns, and take the ended jobs from [`Self::poll_finished`].
///
/// Every job ends: its request is refused, times out after 32 s, or is accepted, and then its NOTIFYs have [`Settings::notify_timeout`].
pub struct Phones {
    pub tally: Tally,
    /// The domains whose jobs and lamps count in [`Self::apart_tally`], so that one tenant's event does not hide its effect on the others.
    pub apart: HashSet<Arc<str>>,
    pub apart_tally: Tally,
    /// Whether a key is dark from each new SUBSCRIBE until its first state, and after the end of its subscription.
    pub has_dark_keys: bool,
    settings: Settings,
    note_prefix: String,
    client: Client,
    phones: Vec<Phone>,
    subscriptions: Vec<Subscription>,
    displays: Displays,
    running: HashMap<Subject, Running>,
    /// The accepted jobs that wait for NOTIFYs, by their deadline.
    deadlines: BTreeSet<(Instant, Job)>,
    /// When to repeat the 200 of a call (RFC 3261 section 13.3.1.4), and the pause before that time.
    answers: BTreeSet<(Instant, PhoneId, Duration)>,
    finished: VecDeque<(Job, Outcome)>,
    /// With dark keys, the subscriptions that the server has ended or lost.
    ended: VecDeque<SubscriptionId>,
}

#[derive(Clone, Debug)]
pub struct Settings {
    /// Random. Keeps the dialogs and statuses of this run apart from those of other runs.
    pub run: u32,
    pub login: Option<Login>,
    /// The lifetime of registrations, subscriptions and publications, in seconds.
    pub expires: u32,
    /// How long an accepted job waits for its NOTIFYs.
    pub notify_timeout: Duration,
}

struct Running {
    job: Job,
    due: Instant,
    /// Set when the request is accepted.
    deadline: Option<Instant>,
    /// Whether the NOTIFY that follows a SUBSCRIBE is missing.
    lacks_notify: bool,
    /// Later jobs of the same subject, with their due times.
    queue: VecDeque<(Job, Instant)>,
}

impl Phones {
    pub fn new(settings: Settings, now: Instant) -> Phones {
        Phones {
            tally: Tally::default(),
            apart: HashSet::new(),
            apart_tally: Tally::default(),
            has_dark_keys: false,
            note_prefix: documents::note_prefix(settings.run),
            client: Client::new(settings.login.clone(), settings.run, now),
            settings,
            phones: Vec::new(),
            subscriptions: Vec::new(),
            displays: Displays::default(),
            running: HashMap::new(),
            deadlines: BTreeSet::new(),
            answers: BTreeSet::new(),
            finished: VecDeque::new(),
            ended: VecDeque::new(),
        }
    }

    pub fn add_phone(&mut self, user: &User) -> PhoneId {
        let id = PhoneId(self.phones.len());
        self.phones.push(Phone::new(id, self.settings.run, user));
        id
    }

    /// Adds a subscription to one phone.
    pub fn watch(&mut self, watcher: User, package: Package, phone: PhoneId) -> SubscriptionId {
        let resource = Resource::User(self.displays.add(package.subject(phone)));
        self.add_subscription(watcher, &self.phones[phone.0].user().to_string(), package, resource)
    }

    /// Adds one subscription to several phones.
    pub fn watch_list(&mut self, watcher: User, package: Package, phones: &[PhoneId]) -> SubscriptionId {
        let entry = |phone: &PhoneId| {
            (self.phones[phone.0].user().to_string(), self.displays.add(package.subject(*phone)))
        };
        let (resource, uri) =
            (Resource::List(phones.iter().map(entry).collect()), format!("sip:list@{}", watcher.domain));
        self.add_subscription(watcher, &uri, package, resource)
    }

    /// Starts a job, or queues it behind the running job of its subject. Its latencies count from `due`, so a late start is not hidden.
    pub fn start(&mut self, job: Job, due: Instant, now: Instant) {
        match self.running.entry(job.subject()) {
            Entry::Occupied(mut running) => running.get_mut().queue.push_back((job, due)),
            Entry::Vacant(place) => {
                let lacks_notify = matches!(job.subject(), Subject::Subscription(_));
                place.insert(Running { job, due, deadline: None, lacks_notify, queue: VecDeque::new() });
                self.send(job, due, now);
            }
        }
    }

    pub fn handle_message(&mut self, message: &Message, flow: Flow, now: Instant) {
        if !message.is_request() {
            return self.handle_response(message, now);
        }
        let needs_digest = self.settings.login.is_some();
        let response = match message.method() {
            Method::Ack => return,
            Method::Notify => self.handle_notify(message, now),
            Method::Invite => self.phone_of(message).and_then(|phone| phone.handle_invite(message, flow)),
            Method::Register => {
                self.phone_of(message).and_then(|phone| phone.handle_register(message, flow, needs_digest))
            }
            Method::Bye | Method::Options => Some(ResponseWriter::new(message, 200).to_tag("load").finish()),
            // A dispatcher relays the requests for domains that it does not serve to the PBX.
            _ => Some(ResponseWriter::new(message, 404).to_tag("load").finish()),
        };
        // 481 also ends the subscriptions that an earlier run has left at this port.
        let response = response.unwrap_or_else(|| ResponseWriter::new(message, 481).to_tag("load").finish());
        self.client.send(flow, response);
    }

    pub fn handle_timeout(&mut self, now: Instant) {
        for job in self.client.handle_timeout(&mut self.tally, now) {
            self.tally_of(job.subject()).of(job).timed_out += 1;
            self.finish(job.subject(), Outcome::Failed, now);
        }
        while let Some(&(_, job)) = self.deadlines.first().filter(|(at, _)| *at <= now) {
            let awaited = self.awaited(job.subject());
            self.tally_of(job.subject()).missed_notifies += awaited as u64;
            self.finish(job.subject(), Outcome::NotifyMissed, now);
        }
        while let Some(&(_, phone, pause)) = self.answers.first().filter(|(at, ..)| *at <= now) {
            self.answers.pop_first();
            if self.running.contains_key(&Subject::Call(phone))
                && let Some((flow, response)) = self.phones[phone.0].repeat_answer()
            {
                self.client.send(flow, response);
                let pause = RETRANSMISSIONS.after(pause);
                self.answers.insert((now + pause, phone, pause));
            }
        }
    }

    pub fn poll_timeout(&self) -> Option<Instant> {
        let deadline = self.deadlines.first().map(|(at, _)| *at);
        let answer = self.answers.first().map(|(at, ..)| *at);
        [deadline, answer, self.client.poll_timeout()].into_iter().flatten().min()
    }

    pub fn poll_transmit(&mut self) -> Option<(Flow, Bytes)> {
        self.client.poll_transmit()
    }

    pub fn poll_finished(&mut self) -> Option<(Job, Outcome)> {
        self.finished.pop_front()
    }

    pub fn poll_ended(&mut self) -> Option<SubscriptionId> {
        self.ended.pop_front()
    }

    pub fn is_idle(&self) -> bool {
        self.running.is_empty() && self.finished.is_empty()
    }

    pub fn is_active(&self, subscription: SubscriptionId) -> bool {
        self.subscriptions[subscription.0].is_active()
    }

    /// Returns whether the REGISTER of a phone has reached the generator's PBX.
    pub fn is_bound(&self, phone: PhoneId) -> bool {
        self.phones[phone.0].is_bound()
    }

    pub fn is_published(&self, phone: PhoneId) -> bool {
        self.phones[phone.0].is_published()
    }

    pub fn forget_publication(&mut self, phone: PhoneId) {
        self.phones[phone.0].forget_publication();
    }

    /// Returns the sender of a subject's requests.
    pub fn user(&self, subject: Subject) -> &User {
        match subject {
            Subject::Subscription(id) => &self.subscriptions[id.0].dialog.user,
            Subject::Registration(id) | Subject::Publication(id) | Subject::Call(id) => {
                self.phones[id.0].user()
            }
        }
    }

    /// Returns how many lamps for the calls of a phone are dark.
    pub fn dark_lamps(&self, phone: PhoneId) -> usize {
        self.displays.dark(Subject::Call(phone))
    }

    /// Describes each lamp that differs from the last accepted state of its call.
    pub fn outdated_lamps(&self) -> impl Iterator<Item = String> {
        self.phones.iter().enumerate().flat_map(|(index, phone)| {
            let states = self.displays.outdated_states(Subject::Call(PhoneId(index)));
            states
                .map(|(shown, expected)| format!("{} is {expected:?}, and a lamp is {shown:?}", phone.user()))
        })
    }

    /// Returns how many lamps and statuses at watchers differ from the last accepted state.
    pub fn outdated_displays(&self) -> usize {
        self.displays.outdated()
    }

    /// Returns the jobs that remove the state of this run from the server, in stages that must run one after the other.
    pub fn cleanup(&self) -> [Vec<Job>; 4] {
        let phones = |is_wanted: fn(&Phone) -> bool, job: fn(PhoneId) -> Job| {
            let wanted = self.phones.iter().enumerate().filter(move |(_, phone)| is_wanted(phone));
            wanted.map(move |(index, _)| job(PhoneId(index)))
        };
        let active = (0..self.subscriptions.len()).map(SubscriptionId).filter(|id| self.is_active(*id));
        [
            phones(|phone| phone.call_state() == State::Ringing, Job::Answer).collect(),
            phones(|phone| phone.call_state() != State::Idle, Job::HangUp).collect(),
            active.map(Job::Unsubscribe).collect(),
            phones(Phone::is_published, Job::Unpublish)
                .chain(phones(Phone::is_bound, Job::Unregister))
                .collect(),
        ]
    }

    fn add_subscription(
        &mut self,
        watcher: User,
        uri: &str,
        package: Package,
        resource: Resource,
    ) -> SubscriptionId {
        let id = SubscriptionId(self.subscriptions.len());
        self.subscriptions.push(Subscription::new(id, self.settings.run, watcher, uri, package, resource));
        id
    }

    /// Sends the first message of a job.
    fn send(&mut self, job: Job, due: Instant, now: Instant) {
        let (expires, subject) = (self.settings.expires, job.subject());
        let request = match job {
            Job::Register(phone) => Some(self.phones[phone.0].register(expires)),
            Job::Unregister(phone) => Some(self.phones[phone.0].register(0)),
            Job::Subscribe(id) => {
                self.darken(id, now);
                Some(self.subscriptions[id.0].begin(expires))
            }
            Job::Refresh(id) => Some(self.subscriptions[id.0].subscribe(expires)),
            Job::Unsubscribe(id) => Some(self.subscriptions[id.0].subscribe(0)),
            Job::Publish(phone) => {
                let (request, status) = self.phones[phone.0].publish(expires);
                self.displays.expect(subject, status, due);
                Some(request)
            }
            Job::RefreshPublication(phone) => Some(self.phones[phone.0].refresh_publication(expires)),
            Job::Unpublish(phone) => Some(self.phones[phone.0].refresh_publication(0)),
            Job::Ring(phone, direction) => {
                let (request, lamp) = self.phones[phone.0].invite(direction);
                self.displays.expect(subject, lamp, due);
                Some(request)
            }
            Job::Answer(phone) => {
                self.displays.expect(subject, State::InCall, due);
                if let Some((flow, response)) = self.phones[phone.0].answer() {
                    self.client.send(flow, response);
                    self.answers.insert((now + T1, phone, T1));
                }
                None
            }
            Job::HangUp(phone) => {
                self.displays.expect(subject, State::Idle, due);
                self.phones[phone.0].hang_up()
            }
        };
        match request {
            Some(request) => self.client.start(job, request, now),
            None => self.accept(job, now),
        }
    }

    fn handle_response(&mut self, response: &Message, now: Instant) {
        let is_accepted = response.status().is_some_and(|status| status < 300);
        if (response.method(), response.status()) == (Method::Invite, Some(200))
            && let Some(index) = Dialog::index_of(response)
            && let Some(ack) = self.phones.get_mut(index).and_then(|phone| phone.acknowledge(response))
        {
            self.client.send_once(&ack);
            self.finish_if_complete(Subject::Call(PhoneId(index)), now);
        }
        let Some(job) = self.client.handle_response(response, &mut self.tally, now) else { return };
        match job.subject() {
            Subject::Subscription(id) => {
                self.subscriptions[id.0].handle_response(response);
                if response.status() == Some(481) {
                    self.handle_end(id, now);
                }
            }
            Subject::Registration(id) | Subject::Publication(id) => {
                let is_lost = self.phones[id.0].has_lost_publication(response);
                let was_refused = self.phones[id.0].was_refused();
                let tally = self.tally_of(job.subject());
                tally.lost_publications += u64::from(is_lost);
                tally.lost_publications_after_503 += u64::from(is_lost && was_refused);
                self.phones[id.0].handle_response(response)
            }
            Subject::Call(_) => {}
        }
        if is_accepted {
            self.accept(job, now);
        } else {
            self.tally_of(job.subject()).refuse(job, Refusal::of(response));
            self.finish(job.subject(), Outcome::Failed, now);
        }
    }

    /// Returns the response to a NOTIFY of this run.
    fn handle_notify(&mut self, notify: &Message, now: Instant) -> Option<Bytes> {
        let id = SubscriptionId(Dialog::index_of(notify)?);
        let subscription = self.subscriptions.get_mut(id.0).filter(|known| known.dialog.has(notify))?;
        let response = Some(ResponseWriter::new(notify, 200).finish());
        match subscription.handle_notify(notify, &self.note_prefix) {
            Notification::Repeated => {
                self.tally.retransmitted_notifies += 1;
                return response;
            }
            Notification::Unsubscribed => {}
            Notification::Terminated => {
                self.tally_of(Subject::Subscription(id)).terminated_subscriptions += 1;
                self.handle_end(id, now);
            }
            Notification::States(states) => {
                for (display, state) in states {
                    self.show(display, state, now);
                }
            }
        }
        self.tally.notifies += 1;
        if let Some(running) = self.running.get_mut(&Subject::Subscription(id)) {
            running.lacks_notify = false;
            self.finish_if_complete(Subject::Subscription(id), now);
        }
        response
    }

    fn handle_end(&mut self, id: SubscriptionId, now: Instant) {
        if self.has_dark_keys {
            self.darken(id, now);
            self.ended.push_back(id);
        }
    }

    fn darken(&mut self, id: SubscriptionId, now: Instant) {
        if self.has_dark_keys {
            for display in self.subscriptions[id.0].displays() {
                self.show(display, State::Dark, now);
            }
        }
    }

    fn show(&mut self, display: DisplayId, state: State, now: Instant) {
        let tally = if self.is_apart(display.subject) { &mut self.apart_tally } else { &mut self.tally };
        self.displays.show(display, state, tally, now);
        self.finish_if_complete(display.subject, now);
    }

    fn tally_of(&mut self, subject: Subject) -> &mut Tally {
        if self.is_apart(subject) { &mut self.apart_tally } else { &mut self.tally }
    }

    fn is_apart(&self, subject: Subject) -> bool {
        !self.apart.is_empty() && self.apart.contains(&self.user(subject).domain)
    }

    fn phone_of(&mut self, message: &Message) -> Option<&mut Phone> {
        self.phones.get_mut(Dialog::index_of(message)?)
    }

    fn accept(&mut self, job: Job, now: Instant) {
        let running = self.running.get_mut(&job.subject()).expect("a job runs until its response");
        let deadline = *running.deadline.insert(now + self.settings.notify_timeout);
        self.deadlines.insert((deadline, job));
        let latency = now - running.due;
        self.tally_of(job.subject()).of(job).to_response.record(latency);
        self.finish_if_complete(job.subject(), now);
    }

    /// Returns how many NOTIFYs the running job of a subject waits for.
    fn awaited(&self, subject: Subject) -> usize {
        let lacks_notify = self.running.get(&subject).is_some_and(|running| running.lacks_notify);
        self.displays.awaited(subject) + usize::from(lacks_notify)
    }

    fn finish_if_complete(&mut self, subject: Subject, now: Instant) {
        let is_accepted = self.running.get(&subject).is_some_and(|running| running.deadline.is_some());
        // The lamp of a phone that dials does not change at the answer. Wait for the 200 too, or the BYE could overtake it.
        let awaits_answer = matches!(subject, Subject::Call(phone) if self.phones[phone.0].awaits_answer());
        if is_accepted && !awaits_answer && self.awaited(subject) == 0 {
            self.finish(subject, Outcome::Complete, now);
        }
    }

    fn finish(&mut self, subject: Subject, outcome: Outcome, now: Instant) {
        let Running { job, due, deadline, queue, .. } =
            self.running.remove(&subject).expect("a job ends once");
        if let Some(deadline) = deadline {
            self.deadlines.remove(&(deadline, job));
        }
        match outcome {
            Outcome::Failed => self.displays.revert(subject),
            Outcome::Complete | Outcome::NotifyMissed => self.displays.settle(subject),
        }
        if outcome == Outcome::Complete {
            self.tally_of(subject).of(job).to_completion.record(now - due);
        } else if self.tally_of(subject).first_incomplete.is_none() {
            let text = format!("{} of {}: {outcome:?}", job.name(), self.user(subject));
            self.tally_of(subject).first_incomplete = Some(text);
        }
        self.finished.push_back((job, outcome));
        for (job, due) in queue {
            self.start(job, due, now);
        }
    }
}
