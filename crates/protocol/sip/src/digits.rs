//! Formats numbers faster than the standard library, for code that writes many of them.

use std::net::SocketAddr;

/// Hexadecimal digits of the largest number.
pub const MAX_DIGITS: usize = 32;

pub fn push_decimal(text: &mut Vec<u8>, number: u64) {
    if number >= 10 {
        push_decimal(text, number / 10);
    }
    text.push(b'0' + (number % 10) as u8);
}

/// Appends a colon and the port.
pub fn push_port(text: &mut String, port: u16) {
    text.push(':');
    for place in [10_000, 1_000, 100, 10, 1] {
        if port >= place || place == 1 {
            text.push(char::from(b'0' + (port / place % 10) as u8));
        }
    }
}

/// Returns an address with its port, as `Display` writes it.
pub fn address_text(address: SocketAddr) -> String {
    let SocketAddr::V4(address) = address else { return address.to_string() };
    let mut text = Vec::with_capacity("255.255.255.255:65535".len());
    for (octet, separator) in address.ip().octets().into_iter().zip(*b"...:") {
        push_decimal(&mut text, octet.into());
        text.push(separator);
    }
    push_decimal(&mut text, address.port().into());
    String::from_utf8(text).expect("digits are ASCII")
}

/// Appends lower-case hexadecimal with at least `width` digits, at most 32.
pub fn push_hex(text: &mut String, number: u128, width: usize) {
    text.push_str(hex_text(number, width, &mut [0; MAX_DIGITS]));
}

/// Returns the same digits, written into `digits`.
pub fn hex_text(number: u128, width: usize, digits: &mut [u8; MAX_DIGITS]) -> &str {
    digits.fill(b'0');
    let mut begins = MAX_DIGITS;
    let mut rest = number;
    while rest > 0 {
        begins -= 1;
        digits[begins] = b"0123456789abcdef"[(rest & 0xf) as usize];
        rest >>= 4;
    }
    let digits = &digits[begins.min(MAX_DIGITS.saturating_sub(width))..];
    std::str::from_utf8(digits).expect("digits are ASCII")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_port_is_written_as_the_standard_library_writes_it() {
        for port in 0..=u16::MAX {
            let mut text = String::new();

            push_port(&mut text, port);

            assert_eq!(text, format!(":{port}"));
        }
    }

    #[test]
    fn numbers_are_formatted_like_those_of_std() {
        for number in [0, 7, 10, 255, 4_097, u64::MAX] {
            let (mut decimal, mut hex) = (Vec::new(), String::new());
            push_decimal(&mut decimal, number);
            push_hex(&mut hex, number.into(), 3);

            assert_eq!(String::from_utf8(decimal).unwrap(), number.to_string());
            assert_eq!(hex, format!("{number:03x}"));
        }
        let mut longest = String::new();
        push_hex(&mut longest, u128::MAX, 1);
        assert_eq!(longest, format!("{:x}", u128::MAX));
    }

    #[test]
    fn an_address_is_written_as_the_standard_library_does() {
        for text in ["0.0.0.0:0", "10.200.3.255:65535", "[::1]:5060"] {
            assert_eq!(address_text(text.parse().unwrap()), text);
        }
    }
}
