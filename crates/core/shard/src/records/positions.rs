//! The position of the last change that the watchers of each event package see.

use std::collections::BTreeMap;

use presence::position::Position;

/// Contains the packages with a position of their own.
#[expect(clippy::box_collection, reason = "most presentities have none, and a map takes 24 bytes")]
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Positions(Option<Box<BTreeMap<String, Position>>>);

impl Positions {
    pub fn get(&self, event: &str) -> Position {
        self.0.as_ref().and_then(|positions| positions.get(event)).copied().unwrap_or_default()
    }

    pub fn set(&mut self, event: &str, position: Position) {
        self.0.get_or_insert_default().insert(event.to_owned(), position);
    }

    pub fn set_all(&mut self, position: Position) {
        self.0.iter_mut().flat_map(|positions| positions.values_mut()).for_each(|known| *known = position);
    }

    pub fn iter(&self) -> impl Iterator<Item = (&str, Position)> {
        self.0
            .iter()
            .flat_map(|positions| positions.iter())
            .map(|(event, position)| (event.as_str(), *position))
    }
}
