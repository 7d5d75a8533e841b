//! The address of a user: one key for all spellings of its URI (RFC 3261 section 19.1.4), and a hash that is equal in every release.

pub mod hash;
mod presentity_key;
mod spelling;

pub use presentity_key::PresentityKey;
pub use spelling::BadAddress;
