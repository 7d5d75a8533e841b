//! The secret that managers and dispatchers share, with the old ones during a replacement.

use std::path::Path;

use anyhow::{Context, bail};
use sip::Secret;
use tracing::warn;

use super::{Settings, lacks, placeholder};

/// The shortest secret, in bytes.
const SHORTEST: usize = 16;
/// The most secrets. Each costs a hash for every value that the ones before it did not sign.
const MAX_SECRETS: usize = 8;

impl Settings {
    /// Returns the secrets: the first one signs, all are accepted.
    pub fn shared_secret(&self) -> anyhow::Result<Secret> {
        let given = [
            ("secret", !self.secret.is_empty()),
            ("secrets", !self.secrets.is_empty()),
            ("secret_file", self.secret_file.is_some()),
        ];
        let given: Vec<_> = given.into_iter().filter_map(|(key, is_set)| is_set.then_some(key)).collect();
        if let [one, other, ..] = given[..] {
            bail!("`{one}` and `{other}` are both set: keep the one with the secret, and remove the other");
        }
        let texts = match &self.secret_file {
            Some(file) => lines("secret_file", file)?,
            None if self.secrets.is_empty() => vec![self.secret.clone()],
            None => self.secrets.clone(),
        };
        let key = given.first().copied().unwrap_or("secret");
        if texts.is_empty() || texts.iter().any(|text| text.len() < SHORTEST || text.starts_with("change me"))
        {
            let found = match (given.is_empty(), texts.is_empty()) {
                (true, _) => "is missing",
                (false, true) => "has no secret",
                (false, false) => "has a value that is too short or copied from an example",
            };
            bail!(lacks(
                &["secret", "secrets", "secret_file"],
                format!(
                    "`{key}` {found}: set a random text of at least {SHORTEST} characters, the same for every role of the cluster"
                )
            ));
        }
        if texts.len() > MAX_SECRETS {
            bail!(
                "`{key}` has {} secrets, but at most {MAX_SECRETS} are allowed: remove those that no role signs with",
                texts.len()
            );
        }
        let (first, others) = texts.split_first().context("the list has at least one secret")?;
        Ok(Secret::new(first).accepting(others.iter().map(String::as_str)))
    }
}

/// Reads the secrets or tokens in the file that the setting `key` names, one per line.
pub fn lines(key: &str, file: &Path) -> anyhow::Result<Vec<String>> {
    let text =
        std::fs::read_to_string(file).with_context(|| format!("`{key}`: cannot read {}", file.display()))?;
    if text.lines().any(placeholder::is_in) {
        let message = format!(
            "`{key}`: {} has a placeholder that nothing has replaced: write the value itself",
            file.display()
        );
        warn!(message);
    }
    Ok(text.lines().map(str::trim).filter(|line| !line.is_empty()).map(str::to_owned).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::with;

    const OLD: &str = "the old secret of the lab";
    const NEW: &str = "the new secret of the lab";

    fn secret(set: &[&str]) -> Result<Secret, String> {
        with(set).unwrap().shared_secret().map_err(|error| format!("{error:#}"))
    }

    #[test]
    fn secrets_are_read_from_each_of_the_three_settings() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, format!("{NEW}\r\n\n {OLD}")).unwrap();
        let both = Secret::new(NEW).accepting([OLD]);

        assert_eq!(secret(&[&format!("secret={OLD}")]), Ok(Secret::new(OLD)));
        assert_eq!(secret(&[&format!("secrets={NEW},{OLD}")]), Ok(both.clone()));
        assert_eq!(secret(&[&format!("secret_file={}", file.path().display())]), Ok(both));
    }

    #[test]
    fn invalid_secrets_are_refused_with_their_key_and_without_their_text() {
        let (one, many) = (format!("secret={OLD}"), [OLD; 9].join(","));
        for (set, expected) in [
            (&[][..], "`secret` is missing: set a random text of at least 16 characters"),
            (&["secret=short"], "`secret` has a value that is too short"),
            (
                &["secret=change me, every role needs the same"],
                "`secret` has a value that is too short or copied from an example",
            ),
            (&["secrets=the new secret of the lab,short"], "`secrets` has a value that is too short"),
            (&[&one, "secret_file=/x"], "`secret` and `secret_file` are both set"),
            (&["secret_file=/none/secret"], "`secret_file`: cannot read /none/secret"),
            (&["secret_file=/dev/null"], "`secret_file` has no secret"),
            (&[&format!("secrets={many}")], "`secrets` has 9 secrets, but at most 8 are allowed"),
        ] {
            let refused = secret(set).unwrap_err();
            assert!(refused.starts_with(expected) && !refused.contains(OLD), "{refused}");
        }
    }
}
