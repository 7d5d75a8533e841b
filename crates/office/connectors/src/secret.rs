//! A text that no log and no answer contains.

use std::fmt;

use serde::{Deserialize, Serialize, Serializer};

#[derive(Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(transparent)]
pub struct ConnectorSecret(String);

impl ConnectorSecret {
    pub fn reveal(&self) -> &str {
        &self.0
    }
}

impl From<String> for ConnectorSecret {
    fn from(text: String) -> ConnectorSecret {
        ConnectorSecret(text)
    }
}

/// Serializes to nothing.
impl Serialize for ConnectorSecret {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_none()
    }
}

impl fmt::Debug for ConnectorSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("***")
    }
}
