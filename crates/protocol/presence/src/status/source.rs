//! The limits of sources that programs set. Every replica stores them.

/// The longest name of a source, in bytes.
pub const MAX_SOURCE: usize = 128;
/// The longest note, in bytes.
pub const MAX_NOTE: usize = 1_024;
/// The longest lifetime in seconds: a year. A larger value usually is a Unix time.
pub const MAX_EXPIRES: u32 = 366 * 86_400;

/// Publications are listed under this word and the address of their sender.
pub const PHONE: &str = "phone ";

/// Returns whether a program's source may have this name.
pub fn is_source_name(name: &str) -> bool {
    !name.starts_with(PHONE) && is_listed_name(name)
}

/// Returns whether a source or a publication may be listed, and so removed, under this name.
pub fn is_listed_name(name: &str) -> bool {
    !name.is_empty() && name.len() <= MAX_SOURCE && !name.chars().any(char::is_control)
}
