//! Formats a value without the data in it.
//!
//! A search for addresses and secrets in finished text misses what it does not expect. But the formatter passes each piece of a text
//! separately: a literal is in the read-only memory of the program, and whatever came from a phone, a file or another server is not.
//! So the address of a piece shows whether it can be private, also in a log statement that is added later or is in a library.

use std::fmt::{self, Write};
use std::ops::Range;
use std::sync::LazyLock;

const MASK: char = '…';

/// The addresses of the program's literals. Empty without /proc, and all text is masked then.
static LITERALS: LazyLock<Range<usize>> = LazyLock::new(|| {
    let file = "/proc/self/maps";
    let maps = std::fs::read(file).unwrap_or_default();
    let maps = String::from_utf8_lossy(&maps);
    let mut ranges = maps.lines().filter_map(read_only_range);
    ranges.find(|range| range.contains(&file.as_ptr().addr())).unwrap_or_default()
});

/// Returns the literals of a text, with `…` in place of everything else.
pub fn masked(text: fmt::Arguments<'_>) -> String {
    let mut masked = Masked(String::new());
    // A value that fails to format leaves a shorter text.
    let _ = masked.write_fmt(text);
    masked.0
}

struct Masked(String);

impl Write for Masked {
    fn write_str(&mut self, piece: &str) -> fmt::Result {
        // Encoders spell data with short pieces of a constant table, such as "%C3" or "7f".
        let may_spell =
            piece.len() <= 3 && piece.bytes().all(|byte| byte == b'%' || byte.is_ascii_hexdigit());
        let is_literal = LITERALS.contains(&piece.as_ptr().addr()) && !may_spell;
        let is_error_number = self.0.ends_with("(os error ") && piece.parse::<u8>().is_ok();
        if is_literal || is_error_number {
            self.0.push_str(piece);
        } else if !piece.is_empty() && !self.0.ends_with(MASK) {
            self.0.push(MASK);
        }
        Ok(())
    }
}

/// Parses a line such as `55d0c000-55d0e000 r--p 00000000 08:01 7 /usr/bin/vedette`.
fn read_only_range(line: &str) -> Option<Range<usize>> {
    let (range, _) = line.split_once(' ').filter(|(_, rights)| rights.starts_with("r-"))?;
    let (start, end) = range.split_once('-')?;
    Some(usize::from_str_radix(start, 16).ok()?..usize::from_str_radix(end, 16).ok()?)
}

#[cfg(test)]
mod tests {
    use std::hint::black_box;

    use super::*;

    #[test]
    fn literals_stay_and_data_of_any_form_is_masked() {
        let user = black_box(String::from("alice"));
        let number = black_box(4_930_555_012_345_u64);

        assert_eq!(masked(format_args!("Refused {user} at {number}")), "Refused … at …");
        assert_eq!(masked(format_args!("{:?}", Some(&user))), "Some(…)");
        assert_eq!(masked(format_args!("{}", black_box("%C3"))), "…");
    }

    #[test]
    fn an_error_of_the_system_keeps_its_number() {
        let error = std::io::Error::from_raw_os_error(28);

        assert_eq!(masked(format_args!("{error}")), "… (os error 28)");
    }
}
