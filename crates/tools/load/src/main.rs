//! `vedette-load`: phones by the thousand, to measure and size a SIP presence server. README.md is its manual.
//!
//! | module | what | I/O |
//! |---|---|---|
//! | `modes` | the population and the phases of each mode | through the runner |
//! | `job`, `schedule` | the units of load, and when they start | no |
//! | `phones` | the SIP of each job, and the check of its NOTIFYs | no |
//! | `tally`, `measurement`, `report` | counts, figures, table and JSON | no |
//! | `runner` | the loop that joins a schedule, the phones and the sockets | clock |
//! | `sockets`, `targets`, `usage` | UDP and TCP; the wait for the server; CPU time, memory and disk of the server | yes |

/// Prints a line to standard error. A closed pipe does not end the run, which would leave its state on the server.
macro_rules! progress {
    ($($text:tt)*) => {
        drop(std::io::Write::write_fmt(&mut std::io::stderr(), format_args!("{}\n", format_args!($($text)*))))
    };
}

mod job;
mod measurement;
mod modes;
mod options;
mod phones;
mod report;
mod runner;
mod schedule;
mod sockets;
mod tally;
mod targets;
mod usage;

use std::io::Write;
use std::process::ExitCode;

use anyhow::Context;
use clap::Parser;
use modes::Mode;
use nix::sched::{CpuSet, sched_setaffinity};
use nix::unistd::Pid;
use options::Options;

/// A load generator for SIP presence servers
#[derive(Debug, Parser)]
#[command(name = "vedette-load", version, after_help = AFTER_HELP)]
struct Command {
    #[command(subcommand)]
    mode: Mode,
    #[command(flatten)]
    options: Options,
}

const AFTER_HELP: &str = "\
Examples, for a server that was started with `vedette up --auth open`:
  vedette-load --target 127.0.0.1:5060 publish --pids $(pidof -s vedette)    the rate and the CPU time of PUBLISH
  vedette-load --target 127.0.0.1:5060 fanout -F 10 --find-rate 500          the highest rate without loss
  vedette-load office --help                                                 how to size a cluster

All load comes from one address, and Vedette limits each address (480, or no answer). Set limits.requests_per_second,
limits.refusals_per_second and limits.subscriptions_per_source to 0 on the server that you measure.

Exit status: 0 nothing was lost; 1 the figures include lost or refused requests; 2 no figures: wrong usage, Ctrl-C, or the target does not
answer, refuses everything, or refuses a part of the preparation.";

fn main() -> ExitCode {
    run(&Command::parse()).unwrap_or_else(|error| {
        progress!("vedette-load: {error:#}");
        ExitCode::from(2)
    })
}

fn run(Command { mode, options }: &Command) -> anyhow::Result<ExitCode> {
    if let Some(core) = options.cpu {
        pin(core).with_context(|| format!("cannot run on core {core}; give --cpu a core of this machine"))?;
    }
    let Some(report) = mode.run(options)? else { return Ok(ExitCode::SUCCESS) };
    let text = if options.json { format!("{:#}\n", report.to_json()) } else { report.to_string() };
    std::io::stdout().write_all(text.as_bytes()).context("cannot print the figures")?;
    Ok(if report.lost() == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn pin(core: usize) -> nix::Result<()> {
    let mut cores = CpuSet::new();
    cores.set(core)?;
    sched_setaffinity(Pid::this(), &cores)
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    #[test]
    fn no_two_flags_of_a_mode_collide() {
        super::Command::command().debug_assert();
    }
}
