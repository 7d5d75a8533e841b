//! Several texts in one allocation, for values that are made for each request.

/// `N` texts that do not change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Texts<const N: usize> {
    joined: String,
    /// The position in `joined` after each text.
    ends: [usize; N],
}

impl<const N: usize> Texts<N> {
    pub fn new(texts: [&str; N]) -> Texts<N> {
        let mut joined = String::with_capacity(texts.iter().map(|text| text.len()).sum());
        let ends = texts.map(|text| {
            joined.push_str(text);
            joined.len()
        });
        Texts { joined, ends }
    }

    /// Returns the texts in the order of [`Self::new`].
    pub fn all(&self) -> [&str; N] {
        std::array::from_fn(|place| self.get(place))
    }

    /// Returns one text. `place` must be below `N`.
    pub fn get(&self, place: usize) -> &str {
        let start = place.checked_sub(1).map_or(0, |before| self.ends[before]);
        &self.joined[start..self.ends[place]]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn empty_texts_and_accents_keep_their_places() {
        let texts = ["", "jörg", "", "lab.test", ""];

        assert_eq!(Texts::new(texts).all(), texts);
    }
}
