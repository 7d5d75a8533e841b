//! Reads a size: a number of bytes, or a number with a unit (`20GB`, `1.5 GiB`, and `512Mi` as in Kubernetes).

use crate::digits::{is_blank, is_digits};
use crate::{BadInput, whole_number};

const EXAMPLE: &str = "write for example 64KiB, 500MB or 20GiB";
const PREFIXES: [&str; 5] = ["", "k", "m", "g", "t"];

/// Reads a size, and returns its bytes. A part of a byte is dropped.
pub fn size(text: &str) -> Result<u64, BadInput> {
    let text = text.trim_matches(is_blank);
    match whole_number(text) {
        Some(bytes) => Ok(bytes),
        None => with_unit(&text.to_lowercase()).map_err(|reason| BadInput::new(text, reason, EXAMPLE)),
    }
}

fn with_unit(text: &str) -> Result<u64, &'static str> {
    let (number, unit) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    let number = number.trim_end_matches(is_blank);
    let (whole, fraction) = number.split_once(['.', ',']).unwrap_or((number, "0"));
    if unit.is_empty() || !is_digits(whole) || !is_digits(fraction) || fraction.len() > 6 {
        return Err("is not a size");
    }
    if fraction.len() == 3 && whole != "0" {
        return Err("is ambiguous: its point or comma may separate thousands or decimals");
    }
    let unit = bytes_of(unit).ok_or("has a unit that is none of B, kB, MB, GB, TB, KiB, MiB, GiB and TiB")?;
    let digits = [whole, fraction].concat().parse::<u64>().ok();
    let scaled = digits.and_then(|digits| digits.checked_mul(unit)).ok_or("is too large")?;
    Ok(scaled / 10_u64.pow(fraction.len() as u32))
}

fn bytes_of(unit: &str) -> Option<u64> {
    let prefix = unit.trim_suffix('b');
    let (prefix, base) = match prefix.strip_suffix('i') {
        Some("") => return None,
        Some(prefix) => (prefix, 1_024_u64),
        None => (prefix, 1_000),
    };
    let power = PREFIXES.iter().position(|known| *known == prefix)?;
    Some(base.pow(power as u32))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_size_has_a_decimal_unit_or_a_binary_unit_or_is_in_bytes() {
        for (text, bytes) in [
            ("4096", 4_096),
            ("60 B", 60),
            ("20GB", 20_000_000_000),
            ("20g", 20_000_000_000),
            (" 20 GiB ", 20 << 30),
            ("512Mi", 512 << 20),
            ("1,5 KiB", 1_536),
            ("0.5TB", 500_000_000_000),
        ] {
            assert_eq!(size(text), Ok(bytes), "{text}");
        }
    }

    #[test]
    fn the_refusal_of_an_unclear_size_advises_a_unit() {
        for text in ["", "GB", "-1GB", "1.5", "1,500MB", "20 gigs", "20iB", "20%", "1GB 2MB", "99999999999TB"]
        {
            assert_eq!(size(text).unwrap_err().remedy, EXAMPLE, "{text}");
        }
    }
}
