//! Paths in flags and settings, which may begin with `~`.

use std::path::PathBuf;

pub use ctl::path_flag as flag;
use serde::de::{Deserialize, Deserializer, Error};

/// Deserializes a setting.
pub fn setting<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<PathBuf>, D::Error> {
    let path = Option::<PathBuf>::deserialize(deserializer)?;
    let path = path.map(|path| settings::in_home(path, std::env::var_os("HOME").as_deref()));
    path.transpose().map_err(D::Error::custom)
}
