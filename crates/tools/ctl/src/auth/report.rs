//! The results of the checks: a line after each check, or one JSON document at the end.

use std::io;

use serde::Serialize;

use super::checks::{Check, Outcome, longest_name};
use super::server::{Server, Times};
use crate::failure::Failure;
use crate::output::Output;
use crate::table::printable;

#[derive(Default, Serialize)]
pub struct Report {
    server: String,
    passed: usize,
    failed: usize,
    skipped: usize,
    checks: Vec<Line>,
    latency_ms: Latencies,
}

#[derive(Serialize)]
struct Line {
    name: &'static str,
    outcome: &'static str,
    expected: &'static str,
    came: String,
}

#[derive(Default, Serialize)]
struct Latencies {
    alone: Latency,
    together: Latency,
}

#[derive(Default, Serialize)]
struct Latency {
    questions: usize,
    p50: f64,
    p99: f64,
    max: f64,
}

impl Report {
    pub fn new(server: &str) -> Report {
        Report { server: server.to_owned(), ..Report::default() }
    }

    pub fn add(&mut self, out: &mut Output<'_>, check: &Check, outcome: Outcome) -> io::Result<()> {
        let (count, outcome, came) = match outcome {
            Outcome::Passed(came) => (&mut self.passed, "pass", came),
            Outcome::Failed(came) => (&mut self.failed, "FAIL", came),
            Outcome::Skipped(why) => (&mut self.skipped, "skip", why.to_owned()),
        };
        *count += 1;
        let line = Line { name: check.name, outcome, expected: check.expects, came: printable(&came) };
        if !out.as_json {
            let Line { name, expected, came, .. } = &line;
            writeln!(
                out.writer,
                "{outcome}  {name:<width$}  expected: {expected}; came: {came}",
                width = longest_name()
            )?;
        }
        self.checks.push(line);
        Ok(())
    }

    pub fn end(mut self, out: &mut Output<'_>, server: &mut Server) -> Result<(), Failure> {
        self.latency_ms =
            Latencies { alone: Latency::of(&mut server.alone), together: Latency::of(&mut server.together) };
        if out.as_json {
            writeln!(out.writer, "{}", serde_json::to_string_pretty(&self)?)?;
        } else {
            let Report { passed, failed, skipped, latency_ms, .. } = &self;
            writeln!(out.writer)?;
            writeln!(out.writer, "answers one by one:  {}", latency_ms.alone.words())?;
            writeln!(out.writer, "answers all at once: {}", latency_ms.together.words())?;
            writeln!(out.writer, "{passed} passed, {failed} failed, {skipped} skipped")?;
        }
        match self.failed {
            0 => Ok(()),
            failed => Err(Failure::ChecksFailed { failed, of: self.checks.len() }),
        }
    }
}

impl Latency {
    fn of(times: &mut Times) -> Latency {
        Latency {
            questions: times.count(),
            p50: times.percentile(0.5),
            p99: times.percentile(0.99),
            max: times.percentile(1.0),
        }
    }

    fn words(&self) -> String {
        let Latency { questions, p50, p99, max } = self;
        format!("{questions} requests, p50 {p50} ms, p99 {p99} ms, max {max} ms")
    }
}
