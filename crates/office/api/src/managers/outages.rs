//! Decides which changes of the managers' state are logged: each once, after two equal probes in a row. If no manager
//! serves, one line replaces those of the single managers.

use std::collections::BTreeSet;

/// The result of one probe.
pub struct ProbeResult {
    pub manager: String,
    /// The reason if it does not serve.
    pub problem: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HealthChange {
    NoneServes,
    ServeAgain,
    Serves(String),
    Fails { manager: String, problem: String },
}

#[derive(Default)]
pub struct Outages {
    /// Managers that serve according to the last log line.
    serving: BTreeSet<String>,
    /// Managers whose state differed from that at the last probe.
    differed: BTreeSet<String>,
    none_serves: bool,
}

impl Outages {
    pub fn record(&mut self, results: &[ProbeResult]) -> Vec<HealthChange> {
        let differs =
            |result: &&ProbeResult| result.problem.is_none() != self.serving.contains(&result.manager);
        let (mut lasting, new): (Vec<_>, Vec<_>) =
            results.iter().filter(differs).partition(|result| self.differed.contains(&result.manager));
        self.differed = new.iter().map(|result| result.manager.clone()).collect();
        for result in &lasting {
            match result.problem {
                None => self.serving.insert(result.manager.clone()),
                Some(_) => self.serving.remove(&result.manager),
            };
        }
        // A first good probe counts if it prevents an outage: after a promotion one site begins to serve as the other one stops.
        if self.serving.is_empty() && !lasting.is_empty() {
            for result in new {
                self.differed.remove(&result.manager);
                self.serving.insert(result.manager.clone());
                lasting.push(result);
            }
        }
        match (self.none_serves, self.serving.is_empty()) {
            (_, true) if lasting.is_empty() => Vec::new(),
            (false, true) => {
                self.none_serves = true;
                vec![HealthChange::NoneServes]
            }
            (true, false) => {
                self.none_serves = false;
                // The line is about all managers. One that still does not serve gets a line of its own at the next
                // probes.
                self.serving = results.iter().map(|result| result.manager.clone()).collect();
                vec![HealthChange::ServeAgain]
            }
            _ => lasting.into_iter().map(change).collect(),
        }
    }
}

fn change(result: &ProbeResult) -> HealthChange {
    match &result.problem {
        None => HealthChange::Serves(result.manager.clone()),
        Some(problem) => HealthChange::Fails { manager: result.manager.clone(), problem: problem.clone() },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the logged changes for a series of probes of two managers.
    fn logged(results: &[[bool; 2]]) -> Vec<(usize, HealthChange)> {
        let mut outages = Outages::default();
        let results = results.iter().enumerate().flat_map(|(at, serve)| {
            let result = |(name, serves): (&str, &bool)| ProbeResult {
                manager: name.to_owned(),
                problem: (!serves).then(|| "no leader".to_owned()),
            };
            let results: Vec<_> = ["one", "other"].into_iter().zip(serve).map(result).collect();
            outages.record(&results).into_iter().map(move |change| (at, change))
        });
        results.collect()
    }

    fn begun() -> Vec<(usize, HealthChange)> {
        ["one", "other"].map(|name| (1, HealthChange::Serves(name.into()))).into()
    }

    #[test]
    fn an_outage_of_all_managers_has_one_line_and_its_end_another() {
        let (up, half, down) = ([true; 2], [true, false], [false; 2]);

        let lines = logged(&[up, up, up, down, down, down, down, half, half, up, up, up]);

        assert_eq!(
            lines,
            [begun(), vec![(4, HealthChange::NoneServes), (8, HealthChange::ServeAgain)]].concat()
        );
    }

    #[test]
    fn a_manager_that_changes_at_every_probe_is_not_logged() {
        let flaps: Vec<_> = (0..20).map(|at| [true, at < 2 || at % 2 == 0]).collect();

        assert_eq!(logged(&flaps), begun());
    }

    #[test]
    fn no_outage_is_logged_while_another_manager_begins_to_serve() {
        let (first, second, down) = ([true, false], [false, true], [false; 2]);

        let lines = logged(&[first, first, down, second, down, down]);

        let fails = HealthChange::Fails { manager: "one".into(), problem: "no leader".into() };
        let serves = HealthChange::Serves("other".into());
        assert_eq!(lines[1..], [(3, fails), (3, serves), (5, HealthChange::NoneServes)]);
    }

    #[test]
    fn a_failure_is_logged_with_its_reason() {
        let lines = logged(&[[true; 2], [true; 2], [true, false], [true, false], [true; 2], [true; 2]]);

        let fails = HealthChange::Fails { manager: "other".into(), problem: "no leader".into() };
        assert_eq!(lines[2..], [(3, fails), (5, HealthChange::Serves("other".into()))]);
    }
}
