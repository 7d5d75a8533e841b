//! The limits of sources that programs set. Every replica stores them.

/// The longest name of a source, in bytes.
pub const MAX_SOURCE: usize = 128;
/// The longest note, in bytes.
pub const MAX_NOTE: usize = 1_024;
/// The longest lifetime in seconds: a year. A larger value usually is a Unix time.
pub const MAX_EXPIRES: u32 = 366 * 86_400;

/// Returns whether a program's source may have this name. The history uses the prefix for phones.
pub fn is_source_name(name: &str) -> bool {
    let is_phone = name.starts_with("phone ");
    !is_phone && !name.is_empty() && name.len() <= MAX_SOURCE && !name.chars().any(char::is_control)
}
