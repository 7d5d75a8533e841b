//! Collects all problems of the settings, so that an operator can correct them in one step.

use std::fmt::{self, Display};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

/// Replaces a missing address during a check. It needs no `advertise`, which would be reported as a second problem.
pub const STAND_IN: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 1);

/// The problems found so far, displayed one per line.
#[derive(Debug, Default)]
pub struct Problems {
    found: Vec<SettingProblem>,
    /// Keys with a refused value, which is removed from the settings.
    refused: Vec<String>,
}

#[derive(Debug)]
struct SettingProblem {
    text: String,
    /// The settings or tables whose absence can cause this problem.
    lacking: Vec<&'static str>,
}

/// Returns an error that the absence of one of these settings or tables can cause. If such a setting is absent only because its value
/// was refused, the error is not reported: the operator has written the setting, and would look for a second mistake.
pub fn lacks(keys: &[&'static str], text: impl Display) -> anyhow::Error {
    anyhow::Error::msg(SettingProblem { text: text.to_string(), lacking: keys.to_vec() })
}

impl Problems {
    pub fn add(&mut self, problem: impl Display) {
        self.add_lack(&[], problem);
    }

    /// Adds a problem as [`lacks`] describes it.
    pub fn add_lack(&mut self, keys: &[&'static str], problem: impl Display) {
        let text = problem.to_string();
        let is_known = self.found.iter().any(|known| known.text == text);
        if !is_known && !keys.iter().any(|key| self.has_refused(key)) {
            self.found.push(SettingProblem { text, lacking: keys.to_vec() });
        }
    }

    /// Adds the problem of a refused value, which is removed from the settings.
    pub fn refuse(&mut self, key: String, problem: anyhow::Error) {
        self.take(Err(problem), ());
        self.refused.push(key);
    }

    /// Adds a problem for each key that must not be 0.
    pub fn add_zeros(&mut self, keys: &[&str]) {
        for key in keys {
            self.add(format!("`{key}` is 0, so no request would be served: write a larger number"));
        }
    }

    /// Returns the value. For an error it adds the problem and returns `other`, which is never used, because [`Problems::end`] then
    /// fails.
    pub fn take<T>(&mut self, read: anyhow::Result<T>, other: T) -> T {
        read.unwrap_or_else(|error| {
            match error.downcast::<Problems>() {
                Ok(inner) => inner.found.iter().for_each(|problem| self.add_lack(&problem.lacking, problem)),
                Err(error) => {
                    let keys = error.downcast_ref().map(|problem: &SettingProblem| &problem.lacking[..]);
                    self.add_lack(keys.unwrap_or_default(), format!("{error:#}"));
                }
            }
            other
        })
    }

    /// Returns the address of the setting `key`. If it is missing, adds the problem, which names the `users` of the address.
    pub fn address(&mut self, key: &'static str, address: Option<SocketAddr>, users: &str) -> SocketAddr {
        address.unwrap_or_else(|| {
            self.add_lack(&[key], format!("`{key}` is missing: set it to the address for {users}"));
            STAND_IN
        })
    }

    pub fn end(self) -> anyhow::Result<()> {
        if self.found.is_empty() { Ok(()) } else { Err(self.into()) }
    }

    /// Returns whether the value of this setting, or a value in this table, was refused.
    fn has_refused(&self, key: &str) -> bool {
        let mut rests = self.refused.iter().filter_map(|refused| refused.strip_prefix(key));
        rests.any(|rest| rest.is_empty() || rest.starts_with('.'))
    }
}

impl Display for SettingProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl std::error::Error for Problems {}

impl Display for Problems {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let lines: Vec<_> = self.found.iter().map(|problem| problem.text.as_str()).collect();
        f.write_str(&lines.join("\n"))
    }
}

#[cfg(test)]
mod tests {
    use anyhow::anyhow;

    use super::*;

    #[test]
    fn the_lack_of_a_refused_value_is_not_reported() {
        let mut of_role = Problems::default();
        of_role.take(Err(lacks(&["auth.accounts", "auth.http"], "no source").context("billing")), ());
        of_role.address("auth.listen", None, "managers");
        let mut problems = Problems::default();

        problems.refuse("auth.http.url".into(), anyhow!("a number stands here"));
        problems.refuse("auth.listener".into(), anyhow!("no address"));
        problems.take(of_role.end(), ());

        let all = problems.end().unwrap_err().to_string();
        assert_eq!(
            all,
            "a number stands here\nno address\n`auth.listen` is missing: set it to the address for managers"
        );
    }

    #[test]
    fn a_problem_that_only_quotes_a_refused_key_is_reported() {
        let mut problems = Problems::default();

        problems.refuse("auth.deadline_ms".into(), anyhow!("no number"));
        problems.take(Err(anyhow!("`auth` has more than one source")), ());

        assert_eq!(problems.to_string(), "no number\n`auth` has more than one source");
    }
}
