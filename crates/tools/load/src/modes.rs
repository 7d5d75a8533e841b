//! The modes. Each creates its population, prepares it, measures it, and returns a report.

mod calls;
mod fleet;
mod office;
mod power;
mod publish;
mod subscribe;

use crate::options::Options;
use crate::report::Report;

#[derive(Debug, clap::Subcommand)]
pub enum Mode {
    /// An office day: registrations, busy lamps, calls and status changes; prints cores and memory for 10,000 users
    Office(office::Office),
    /// SUBSCRIBEs as fast as possible, each with its first NOTIFY
    Subscribe(subscribe::Subscribe),
    /// The power returns: all phones subscribe within seconds; prints the time until every lamp is right
    Power(power::Power),
    /// The phones of many tenants start, and later refresh; prints what was refused, to measure billing
    Fleet(fleet::Fleet),
    /// PUBLISHes without watchers
    Publish(publish::Publish),
    /// PUBLISHes, each with the NOTIFYs to its watchers
    Fanout(publish::Fanout),
    /// Calls through a dispatcher, each with a lamp that follows it; plays the upstream too
    Calls(calls::Calls),
    /// Subscriptions that stay, and the memory that they take
    Hold(subscribe::Hold),
}

/// The default limit of sockets where each phone has its own. Linux has 28,000 ephemeral ports.
const MAX_OWN_SOCKETS: usize = 16_000;

impl Mode {
    /// Returns the report, or `None` if the mode has written files or its own output.
    pub fn run(&self, options: &Options) -> anyhow::Result<Option<Report>> {
        match self {
            Mode::Office(office) => office.run(options),
            Mode::Subscribe(subscribe) => subscribe.run(options).map(Some),
            Mode::Power(power) => power.run(options).map(Some),
            Mode::Fleet(fleet) => fleet.run(options).map(Some),
            Mode::Publish(publish) => publish.run(options).map(Some),
            Mode::Fanout(fanout) => fanout.run(options).map(Some),
            Mode::Calls(calls) => calls.run(options).map(Some),
            Mode::Hold(hold) => hold.run(options).map(Some),
        }
    }
}
