//! API clients that follow a presentity. Each gets the newest state; older ones are skipped.

use std::collections::BTreeMap;

use placement::PresentityKey;
use presence_agent::api::PresentityState;
use tokio::sync::watch;

pub struct Followers {
    by_presentity: BTreeMap<PresentityKey, Vec<Follower>>,
    capacity: usize,
}

struct Follower {
    /// The address that the program gave.
    program: String,
    states: watch::Sender<PresentityState>,
}

/// The limit of followers is reached.
pub struct TooMany;

impl Followers {
    pub fn new(capacity: usize) -> Followers {
        Followers { by_presentity: BTreeMap::new(), capacity }
    }

    pub fn add(
        &mut self,
        state: PresentityState,
        program: String,
    ) -> Result<watch::Receiver<PresentityState>, TooMany> {
        if self.len() >= self.capacity {
            self.drop_disconnected();
        }
        if self.len() >= self.capacity {
            return Err(TooMany);
        }
        let key = state.presentity.clone();
        let (states, receiver) = watch::channel(state);
        self.by_presentity.entry(key).or_default().push(Follower { program, states });
        Ok(receiver)
    }

    pub fn keys(&self) -> Vec<PresentityKey> {
        self.by_presentity.keys().cloned().collect()
    }

    pub fn is_followed(&self, key: &PresentityKey) -> bool {
        self.by_presentity.contains_key(key)
    }

    /// Returns the programs that follow a presentity.
    pub fn of(&self, key: &PresentityKey) -> Vec<String> {
        let followers = self.by_presentity.get(key).into_iter().flatten();
        followers.filter(|follower| !follower.states.is_closed()).map(|each| each.program.clone()).collect()
    }

    pub fn update(&mut self, state: PresentityState) {
        let Some(followers) = self.by_presentity.get_mut(&state.presentity) else { return };
        followers.retain(|follower| follower.states.send(state.clone()).is_ok());
        if followers.is_empty() {
            self.by_presentity.remove(&state.presentity);
        }
    }

    /// Returns whether the followers of a presentity have this state already.
    pub fn have(&self, state: &PresentityState) -> bool {
        let mut followers = self.by_presentity.get(&state.presentity).into_iter().flatten();
        followers.all(|follower| follower.states.borrow().position == state.position)
    }

    /// Ends the streams of a presentity.
    pub fn end(&mut self, key: &PresentityKey) {
        self.by_presentity.remove(key);
    }

    pub fn len(&self) -> usize {
        self.by_presentity.values().map(Vec::len).sum()
    }

    /// Drops followers whose program has disconnected, which otherwise is noticed only at the next change.
    pub fn drop_disconnected(&mut self) {
        self.by_presentity.retain(|_, followers| {
            followers.retain(|follower| !follower.states.is_closed());
            !followers.is_empty()
        });
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use presence::position::Position;
    use presence::status::Status;

    use super::*;

    fn state(key: &PresentityKey) -> PresentityState {
        PresentityState {
            presentity: key.clone(),
            position: Position::default(),
            as_of: Position::default(),
            open: false,
            notes: Vec::new(),
            activities: Vec::new(),
            status: Status::Unreachable,
            publications: 0,
            sources: 0,
            bindings: 0,
            document: Bytes::new(),
        }
    }

    #[test]
    fn a_program_is_a_follower_until_it_disconnects() {
        let (mut followers, alice) = (Followers::new(2), PresentityKey::restored("alice@lab.test"));
        let first = followers.add(state(&alice), "192.0.2.7:9".into()).ok().expect("there is room");
        let _second = followers.add(state(&alice), String::new()).ok().expect("there is room");
        assert_eq!(followers.of(&alice), ["192.0.2.7:9", ""]);
        assert!(followers.add(state(&alice), String::new()).is_err());

        drop(first);

        assert_eq!(followers.of(&alice), [""]);
        assert!(followers.add(state(&alice), "192.0.2.8:9".into()).is_ok());
    }
}
