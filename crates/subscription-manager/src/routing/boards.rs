//! The boards that are open at this manager: whom each board shows, and which of these people have changed since it has read them.
//!
//! Every stream of states is a board, that of a page and that of a program. A change only marks a person here; the board then reads
//! the person (`services::boards`). So a slow client costs at most one mark for each person.

use std::collections::{BTreeSet, HashMap};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use placement::{GroupId, PresentityKey, Slot, SlotTable};
use presence_agent::auth::Invalidated;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

/// Open questions about the people of all boards, so that billing has room for the requests of phones.
pub const MAX_QUESTIONS: usize = 64;
const RHYTHM: Duration = Duration::from_millis(250);

/// Clones share the boards.
#[derive(Clone)]
pub struct Boards(Arc<Shared>);

struct Shared {
    /// By the main addresses of the people and of the readers.
    inboxes: Mutex<HashMap<PresentityKey, Vec<Arc<Inbox>>>>,
    programs: Mutex<Vec<Weak<Program>>>,
    room: Arc<Semaphore>,
    questions: Semaphore,
    began: Instant,
}

/// The marks of one board. Dropping them unregisters the board.
pub struct BoardMarks {
    boards: Boards,
    inbox: Arc<Inbox>,
    people: BTreeSet<PresentityKey>,
    room: Option<OwnedSemaphorePermit>,
    programs: Vec<Arc<Program>>,
}

#[derive(Default)]
struct Inbox {
    changed: Mutex<BTreeSet<PresentityKey>>,
    is_invalid: AtomicBool,
    woken: Notify,
}

/// A program that follows the unfiltered state of a presentity, and is listed among its watchers.
struct Program {
    address: String,
    presentity: PresentityKey,
    slot: Slot,
}

#[derive(Debug, PartialEq, thiserror::Error)]
pub enum BoardLimit {
    #[error("the limit of open boards is reached at this manager (`limits.boards`)")]
    Boards,
    #[error("the limit of following programs is reached at this manager (`limits.followers`)")]
    Programs,
}

impl Boards {
    pub fn new(max: usize) -> Boards {
        Boards(Arc::new(Shared {
            inboxes: Mutex::default(),
            programs: Mutex::default(),
            room: Arc::new(Semaphore::new(max.min(Semaphore::MAX_PERMITS))),
            questions: Semaphore::new(MAX_QUESTIONS),
            began: Instant::now(),
        }))
    }

    /// Returns the marks of a new board, which has no people yet.
    pub fn register(&self) -> BoardMarks {
        BoardMarks {
            boards: self.clone(),
            inbox: Arc::default(),
            people: BTreeSet::new(),
            room: None,
            programs: Vec::new(),
        }
    }

    pub fn handle_change(&self, key: &PresentityKey) {
        for inbox in self.0.inboxes.lock().get(key).into_iter().flatten() {
            inbox.changed.lock().insert(key.clone());
            inbox.woken.notify_one();
        }
    }

    /// Marks the people in these slots, whose changes may have been missed.
    pub fn handle_changes_in(&self, is_meant: impl Fn(Slot) -> bool) {
        let keys: Vec<_> =
            self.0.inboxes.lock().keys().filter(|key| is_meant(Slot::of(key))).cloned().collect();
        keys.iter().for_each(|key| self.handle_change(key));
    }

    pub fn handle_invalidated(&self, invalidated: &Invalidated) {
        let inboxes = self.0.inboxes.lock();
        let invalidate = |inbox: &Arc<Inbox>| {
            inbox.is_invalid.store(true, Ordering::Relaxed);
            inbox.woken.notify_one();
        };
        match invalidated {
            Invalidated::Accounts(accounts) => {
                accounts.iter().filter_map(|account| inboxes.get(account)).flatten().for_each(invalidate)
            }
            Invalidated::All => inboxes.values().flatten().for_each(invalidate),
            Invalidated::Gap => {}
        }
    }

    /// Returns the addresses of the programs that follow a presentity.
    pub fn programs_of(&self, presentity: &PresentityKey) -> Vec<String> {
        let programs = self.0.programs.lock();
        let following =
            programs.iter().filter_map(Weak::upgrade).filter(|program| program.presentity == *presentity);
        following.map(|program| program.address.clone()).collect()
    }

    /// Counts the programs that follow the presentities of a group, once for each presentity.
    pub fn programs_in(&self, group: GroupId, slots: &SlotTable) -> usize {
        count_in(&self.0.programs.lock(), group, slots)
    }

    /// Has a permit for each open question to billing.
    pub fn questions(&self) -> &Semaphore {
        &self.0.questions
    }

    /// Busy boards read at the same moments, so that the agent takes their requests in batches, and their tiles share writes to the socket.
    pub fn until_next_turn(&self) -> Duration {
        RHYTHM - Duration::from_nanos((self.0.began.elapsed().as_nanos() % RHYTHM.as_nanos()) as u64)
    }
}

impl BoardMarks {
    /// Counts this board against the limit of boards.
    pub fn count_as_board(&mut self) -> Result<(), BoardLimit> {
        let room = self.boards.0.room.clone().try_acquire_owned();
        self.room = Some(room.map_err(|_| BoardLimit::Boards)?);
        Ok(())
    }

    /// Lists a program among the watchers of each person of this board. A group has at most `max` such entries.
    pub fn count_as_program(
        &mut self,
        address: &str,
        slots: &SlotTable,
        max: usize,
    ) -> Result<(), BoardLimit> {
        let mut all = self.boards.0.programs.lock();
        all.retain(|program| program.strong_count() > 0);
        for presentity in &self.people {
            let slot = Slot::of(presentity);
            if all.len() >= max && count_in(&all, slots.group_of(slot), slots) >= max {
                return Err(BoardLimit::Programs);
            }
            let program =
                Arc::new(Program { address: address.to_owned(), presentity: presentity.clone(), slot });
            all.push(Arc::downgrade(&program));
            self.programs.push(program);
        }
        Ok(())
    }

    /// Sets the people whose changes are marked.
    pub fn set_people(&mut self, people: BTreeSet<PresentityKey>) {
        let mut inboxes = self.boards.0.inboxes.lock();
        for key in self.people.difference(&people) {
            let Some(of_key) = inboxes.get_mut(key) else { continue };
            of_key.retain(|inbox| !Arc::ptr_eq(inbox, &self.inbox));
            if of_key.is_empty() {
                inboxes.remove(key);
            }
        }
        for key in people.difference(&self.people) {
            inboxes.entry(key.clone()).or_default().push(self.inbox.clone());
        }
        self.people = people;
    }

    /// Waits until there may be something to take.
    pub async fn wait(&self) {
        self.inbox.woken.notified().await;
    }

    pub fn take_changed(&self) -> BTreeSet<PresentityKey> {
        std::mem::take(&mut self.inbox.changed.lock())
    }

    /// Returns whether billing has reported a change of an account since the last call.
    pub fn take_invalidated(&self) -> bool {
        self.inbox.is_invalid.swap(false, Ordering::Relaxed)
    }
}

impl Drop for BoardMarks {
    fn drop(&mut self) {
        self.set_people(BTreeSet::new());
    }
}

fn count_in(programs: &[Weak<Program>], group: GroupId, slots: &SlotTable) -> usize {
    programs.iter().filter_map(Weak::upgrade).filter(|program| slots.group_of(program.slot) == group).count()
}
