//! Numbers and texts as bytes. A number takes a byte for each seven bits.

use crate::{ChangeKind, SourceChange};

pub fn put(bytes: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        bytes.push(number as u8 | 0x80);
        number >>= 7;
    }
    bytes.push(number as u8);
}

/// Writes a number that may be less than the one before it.
pub fn put_step(bytes: &mut Vec<u8>, before: u64, number: u64) {
    let step = number.wrapping_sub(before) as i64;
    put(bytes, ((step << 1) ^ (step >> 63)) as u64);
}

pub fn put_bytes(bytes: &mut Vec<u8>, text: &[u8]) {
    put(bytes, text.len() as u64);
    bytes.extend_from_slice(text);
}

pub fn put_kind(bytes: &mut Vec<u8>, kind: &ChangeKind) {
    match kind {
        ChangeKind::Published(summary) => {
            bytes.push(0);
            put_bytes(bytes, summary);
        }
        ChangeKind::Removed => bytes.push(1),
        ChangeKind::Expired => bytes.push(2),
    }
}

pub fn put_change(bytes: &mut Vec<u8>, change: &SourceChange) {
    put_bytes(bytes, change.presentity.as_bytes());
    put(bytes, change.at);
    put(bytes, change.group.into());
    put(bytes, change.position);
    put_bytes(bytes, change.source.as_bytes());
    put_kind(bytes, &change.kind);
}

/// Reads what the functions above have written. `None`: the bytes are damaged.
#[derive(Clone, Copy)]
pub struct Reader<'a>(pub &'a [u8]);

impl<'a> Reader<'a> {
    pub fn byte(&mut self) -> Option<u8> {
        let (first, rest) = self.0.split_first()?;
        self.0 = rest;
        Some(*first)
    }

    pub fn number(&mut self) -> Option<u64> {
        let mut number = 0;
        for shift in (0..64).step_by(7) {
            let byte = self.byte()?;
            number |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Some(number);
            }
        }
        None
    }

    pub fn small(&mut self) -> Option<u32> {
        self.number()?.try_into().ok()
    }

    pub fn step(&mut self, before: u64) -> Option<u64> {
        let number = self.number()?;
        Some(before.wrapping_add((number >> 1) ^ (number & 1).wrapping_neg()))
    }

    pub fn bytes(&mut self) -> Option<&'a [u8]> {
        let size = usize::try_from(self.number()?).ok()?;
        let (bytes, rest) = self.0.split_at_checked(size)?;
        self.0 = rest;
        Some(bytes)
    }

    pub fn text(&mut self) -> Option<&'a str> {
        std::str::from_utf8(self.bytes()?).ok()
    }

    pub fn kind(&mut self) -> Option<ChangeKind> {
        match self.byte()? {
            0 => Some(ChangeKind::Published(self.bytes()?.into())),
            1 => Some(ChangeKind::Removed),
            2 => Some(ChangeKind::Expired),
            _ => None,
        }
    }

    pub fn change(&mut self) -> Option<SourceChange> {
        Some(SourceChange {
            presentity: self.text()?.into(),
            at: self.number()?,
            group: self.small()?,
            position: self.number()?,
            source: self.text()?.into(),
            kind: self.kind()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_steps_are_read_back() {
        for number in [0, 1, 127, 128, 1 << 32, u64::MAX - 1, u64::MAX] {
            let mut bytes = Vec::new();
            put(&mut bytes, number);
            put_step(&mut bytes, 1_000, number);
            let mut reader = Reader(&bytes);

            assert_eq!((reader.number(), reader.step(1_000)), (Some(number), Some(number)));
            assert!(reader.0.is_empty());
        }
    }

    #[test]
    fn damaged_bytes_are_no_value() {
        assert_eq!(Reader(&[0xff; 12]).number(), None);
        assert_eq!(Reader(&[9, b'a']).bytes(), None);
        assert_eq!(Reader(&[1, 0xff]).text(), None);
        assert_eq!(Reader(&[3]).kind(), None);
    }
}
