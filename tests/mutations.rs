//! Runs the targets of `scripts/fuzz.sh` briefly, with the same mutations of the seeds in every run.
//!
//! Inputs that failed in longer runs are in `fuzz/seeds` and run first.

#[path = "fuzz/src/lib.rs"]
mod targets;

use std::path::Path;

use test_inputs::{cases, client_messages, files, outside_files};

/// Larger seeds are skipped: they are slow and find nothing more.
const LARGEST: usize = 16 << 10;

/// Strings with a meaning for one of the parsers.
const WORDS: [&str; 32] = [
    "\r\n",
    "\n",
    "\r",
    "\0",
    " ",
    "\t",
    "\"",
    "\\",
    "<",
    ">",
    ",",
    ";",
    ":",
    "=",
    "/",
    "@",
    "%",
    "%41",
    "&#x41;",
    "]]>",
    "<![CDATA[",
    "xmlns:p='urn:p'",
    "\r\n\r\n",
    "Content-Length: 9",
    "SIP/2.0",
    "sip:",
    "[::1]",
    "m=audio 9 RTP/AVP 0",
    "ü",
    "\u{fffd}",
    "99999999999999999999",
    "Digest realm=\"lab.test\"",
];

#[test]
fn parsers_of_untrusted_input_keep_their_contracts() {
    for (name, target) in targets::ALL {
        let seeds = seeds(name);
        assert!(!seeds.is_empty(), "{name} has no seeds");
        for (origin, seed) in &seeds {
            run(name, target, seed, origin);
        }
        let mut rng = Rng(0x5eed);
        for round in 0..cases(1_000, 20_000) {
            let (origin, seed) = &seeds[rng.below(seeds.len())];
            let other = &seeds[rng.below(seeds.len())].1;
            let mut input = seed.clone();
            for _ in 0..=rng.below(6) {
                rng.change(&mut input, other);
            }
            run(name, target, &input, &format!("{origin} in round {round}"));
        }
    }
}

/// Runs a target and names the input if it panics.
fn run(name: &str, target: targets::Target, input: &[u8], origin: &str) {
    let ended = std::panic::catch_unwind(|| target(input));
    assert!(ended.is_ok(), "{name}, from {origin}: {:?}", String::from_utf8_lossy(input));
}

/// Returns the seeds of the project, and the files beside it for the same target.
fn seeds(target: &str) -> Vec<(String, Vec<u8>)> {
    let own = files(&Path::new(env!("CARGO_MANIFEST_DIR")).join("fuzz/seeds").join(target));
    let others = match target {
        "message" | "framing" => {
            vec![outside_files("data/rfc4475"), outside_files("data/rfc5118"), client_messages()]
        }
        "document" => vec![outside_files("data/samples")],
        _ => Vec::new(),
    };
    let seeds = own.into_iter().chain(others.into_iter().flatten());
    seeds.filter(|seed| seed.bytes.len() <= LARGEST).map(|seed| (seed.name, seed.bytes)).collect()
}

/// Xorshift with a fixed seed.
struct Rng(u64);

impl Rng {
    fn below(&mut self, bound: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 % bound.max(1) as u64) as usize
    }

    fn change(&mut self, input: &mut Vec<u8>, other: &[u8]) {
        let at = self.below(input.len() + 1);
        let end = (at + self.below(40)).min(input.len());
        match self.below(5) {
            0 => drop(input.splice(at..at, WORDS[self.below(WORDS.len())].bytes())),
            1 => drop(input.drain(at..end)),
            2 => drop(input.splice(at..at, input[at..end].to_vec())),
            3 => input[at..].iter_mut().take(1).for_each(|byte| *byte ^= 1 << self.below(8)),
            _ => {
                let from = self.below(other.len() + 1);
                let until = (from + self.below(80)).min(other.len());
                input.splice(at..end, other[from..until].iter().copied());
            }
        }
    }
}
