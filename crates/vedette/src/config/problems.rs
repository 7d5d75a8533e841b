//! Collects all problems of the settings, so that an operator can correct them in one step.

use std::fmt::{self, Display};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

/// Replaces a missing address during a check. It needs no `advertise`, which would be reported as a second problem.
pub const STAND_IN: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 1);

/// The problems found so far, displayed one per line.
#[derive(Debug, Default)]
pub struct Problems {
    found: Vec<String>,
    /// Keys with a refused value. A problem that only follows from this is not reported.
    refused: Vec<String>,
}

impl Problems {
    pub fn add(&mut self, problem: impl Display) {
        let problem = problem.to_string();
        if !self.found.contains(&problem) && !self.follows(&problem) {
            self.found.push(problem);
        }
    }

    /// Adds the problem of a refused value, which is removed from the settings.
    pub fn refuse(&mut self, key: String, problem: impl Display) {
        self.add(problem);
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
                Ok(inner) => inner.found.into_iter().for_each(|problem| self.add(problem)),
                Err(error) => self.add(format!("{error:#}")),
            }
            other
        })
    }

    /// Returns the address of the setting `key`. If it is missing, adds the problem, which names the `users` of the address.
    pub fn address(&mut self, key: &str, address: Option<SocketAddr>, users: &str) -> SocketAddr {
        address.unwrap_or_else(|| {
            self.add(format!("`{key}` is missing: set it to the address for {users}"));
            STAND_IN
        })
    }

    pub fn end(self) -> anyhow::Result<()> {
        if self.found.is_empty() { Ok(()) } else { Err(self.into()) }
    }

    /// Returns whether a problem is about a refused key or the table that contained it.
    fn follows(&self, problem: &str) -> bool {
        self.refused.iter().any(|key| {
            let ends = key.match_indices('.').map(|(end, _)| end).chain([key.len()]);
            ends.into_iter().any(|end| problem.contains(&format!("`{}`", &key[..end])))
        })
    }
}

impl std::error::Error for Problems {}

impl Display for Problems {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.found.join("\n"))
    }
}

#[cfg(test)]
mod tests {
    use anyhow::anyhow;

    use super::*;

    #[test]
    fn a_problem_that_follows_from_a_refused_value_is_not_reported() {
        let mut problems = Problems::default();

        problems.refuse("auth.http.url".into(), "settings:3: auth.http.url: a number stands here");
        for follows in ["`auth` needs one of `accounts` and `http`", "`auth.http.url` is missing"] {
            problems.add(follows);
        }
        assert_eq!(problems.take(Err(anyhow!("`auth.listen` is missing")), 7), 7);

        let all = problems.end().unwrap_err().to_string();
        assert_eq!(all, "settings:3: auth.http.url: a number stands here\n`auth.listen` is missing");
    }
}
