//! Random numbers from a seed: the same seed gives the same sequence.

/// SplitMix64.
#[derive(Debug)]
pub struct SeededRandom(u64);

impl SeededRandom {
    pub const fn new(seed: u64) -> SeededRandom {
        SeededRandom(seed)
    }

    /// Returns a number below `limit`, which is not 0.
    pub fn below(&mut self, limit: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ (mixed >> 31)) % limit
    }
}

#[cfg(any(test, feature = "mutants"))]
impl SeededRandom {
    pub fn position(&mut self, len: usize) -> usize {
        self.below(len as u64) as usize
    }

    pub fn between(&mut self, range: std::ops::Range<u64>) -> u64 {
        range.start + self.below(range.end - range.start)
    }

    pub fn one_in(&mut self, chances: u64) -> bool {
        self.below(chances) == 0
    }
}

/// Returns the seeds of a test: `usual` of them, or the number in VEDETTE_CRASH_SEEDS.
#[cfg(test)]
pub fn seeds(usual: u64) -> std::ops::Range<u64> {
    let asked = std::env::var("VEDETTE_CRASH_SEEDS").ok();
    0..asked.map_or(usual, |number| number.parse().expect("VEDETTE_CRASH_SEEDS is a number"))
}
