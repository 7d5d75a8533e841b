//! Jobs: the units of load. A schedule decides when a job starts, and the phones perform it.

/// The index of a phone that can register, publish and call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PhoneId(pub usize);

/// The index of a subscription.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SubscriptionId(pub usize);

/// One request, or one step of a call, together with the NOTIFYs that it must cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Job {
    Register(PhoneId),
    Unregister(PhoneId),
    Subscribe(SubscriptionId),
    Refresh(SubscriptionId),
    Unsubscribe(SubscriptionId),
    /// Publishes a new status.
    Publish(PhoneId),
    RefreshPublication(PhoneId),
    Unpublish(PhoneId),
    /// Starts a call and lets it ring.
    Ring(PhoneId, Direction),
    Answer(PhoneId),
    HangUp(PhoneId),
}

/// The direction of a call, seen from the phone. The other party is the PBX.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Direction {
    Outgoing,
    Incoming,
}

/// What a job changes. The jobs of one subject run one after the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Subject {
    Registration(PhoneId),
    Subscription(SubscriptionId),
    Publication(PhoneId),
    Call(PhoneId),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// Accepted, and all NOTIFYs have arrived.
    Complete,
    /// Accepted, but a NOTIFY did not arrive in time.
    NotifyMissed,
    /// Refused, or not answered.
    Failed,
}

impl Job {
    pub fn subject(self) -> Subject {
        match self {
            Job::Register(phone) | Job::Unregister(phone) => Subject::Registration(phone),
            Job::Subscribe(id) | Job::Refresh(id) | Job::Unsubscribe(id) => Subject::Subscription(id),
            Job::Publish(phone) | Job::RefreshPublication(phone) | Job::Unpublish(phone) => {
                Subject::Publication(phone)
            }
            Job::Ring(phone, _) | Job::Answer(phone) | Job::HangUp(phone) => Subject::Call(phone),
        }
    }

    /// Returns the name under which jobs of this kind are counted and reported.
    pub fn name(self) -> &'static str {
        match self {
            Job::Register(_) => "register",
            Job::Unregister(_) => "unregister",
            Job::Subscribe(_) => "subscribe",
            Job::Refresh(_) => "refresh",
            Job::Unsubscribe(_) => "unsubscribe",
            Job::Publish(_) => "publish",
            Job::RefreshPublication(_) => "publish_refresh",
            Job::Unpublish(_) => "unpublish",
            Job::Ring(..) => "ring",
            Job::Answer(_) => "answer",
            Job::HangUp(_) => "hang_up",
        }
    }

    /// Returns the next step of a call that goes on after this outcome.
    pub fn next_step(self, outcome: Outcome) -> Option<Job> {
        match self {
            Job::Ring(phone, _) if outcome != Outcome::Failed => Some(Job::Answer(phone)),
            Job::Answer(phone) => Some(Job::HangUp(phone)),
            _ => None,
        }
    }
}
