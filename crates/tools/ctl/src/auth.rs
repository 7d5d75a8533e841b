//! `vedette ctl auth check`: tests whether a billing server implements `vedette.v1.Auth` correctly.
//!
//! It sends the requests of a manager for the accounts in a script, and checks the effect that the answers would have at a
//! manager. It changes nothing on the server.
//!
//! | file | what |
//! |---|---|
//! | `script` | the accounts, from a TOML file |
//! | `login` | the digest of a phone |
//! | `test_request` | the requests |
//! | `effect` | the effect of an answer, and whether it was expected |
//! | `checks` | the list of checks |
//! | `server` | the calls, and all answers |
//! | `report` | the results as text or JSON |

mod checks;
mod effect;
mod login;
mod report;
mod script;
mod server;
mod test_request;

use std::path::{Path, PathBuf};
use std::time::Duration;

use checks::CHECKS;
use report::Report;
use script::Script;
use server::Server;
use tls::ExternalTlsFiles;

use super::failure::Failure;
use super::output::Output;
use crate::path_flag;

/// The script for the example billing server.
const SAMPLE: &str = include_str!("../../../auth-adapter/examples/billing/check.toml");

#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Run all checks against a billing server and print what passed and what failed
    #[command(after_help = "\
Examples:
  vedette ctl auth check --sample > check.toml
  vedette ctl auth check http://billing.example.com:7400 --script check.toml
  vedette ctl auth check http://billing.example.com:7400 --script check.toml --json | jq .failed
  vedette ctl auth check http://billing.example.com:7400 --script check.toml --idle 400

The script is a TOML file with accounts of your test system: [account] is an active customer with its password,
[unknown] an address without an account, [blocked] a blocked customer, and [pending] (optional) a user who must approve
before the account may watch. The sample explains each line.

Each check is one line with the expected and the received answer. Exits with 0 if all passed, with 1 if one failed, and
with 2 if they could not be run.")]
    Check(Check),
}

#[derive(Debug, clap::Args)]
struct Check {
    /// The URL of the billing server (gRPC), as in the settings
    #[arg(value_name = "URL", required_unless_present_any = ["list", "sample"])]
    url: Option<String>,
    /// The script with the accounts
    #[arg(long, value_name = "FILE", required_unless_present_any = ["list", "sample"], value_parser = path_flag())]
    script: Option<PathBuf>,
    /// The CA for an https:// URL, as PEM [default: those that the system trusts]
    #[arg(long, value_name = "FILE", value_parser = path_flag())]
    ca: Option<PathBuf>,
    /// The client certificate, as PEM
    #[arg(long, value_name = "FILE", requires = "key", value_parser = path_flag())]
    cert: Option<PathBuf>,
    /// The key of the client certificate
    #[arg(long, value_name = "FILE", requires = "cert", value_parser = path_flag())]
    key: Option<PathBuf>,
    /// The longest time for an answer
    #[arg(long, value_name = "MS", default_value_t = 300, value_parser = clap::value_parser!(u32).range(1..=60_000))]
    deadline_ms: u32,
    /// How long to keep the stream of changed accounts idle, to find servers and proxies that close it
    #[arg(long, value_name = "SECONDS", default_value_t = 0, value_parser = clap::value_parser!(u64).range(0..=86_400))]
    idle: u64,
    /// Print the name and the expected result of each check, and run none
    #[arg(long, conflicts_with = "sample")]
    list: bool,
    /// Print a sample script
    #[arg(long)]
    sample: bool,
}

pub async fn run(args: Args, out: &mut Output<'_>) -> Result<(), Failure> {
    let Command::Check(args) = args.command;
    if args.sample {
        out.writer.write_all(SAMPLE.as_bytes())?;
        return Ok(());
    }
    let (Some(url), Some(script), false) = (&args.url, &args.script, args.list) else {
        for check in CHECKS {
            writeln!(
                out.writer,
                "{:<width$}  {}",
                check.name,
                check.expects,
                width = checks::longest_name()
            )?;
        }
        return Ok(());
    };
    let script = load(script)?;
    let deadline = Duration::from_millis(args.deadline_ms.into());
    let files = ExternalTlsFiles { ca: args.ca, own: args.cert.zip(args.key) };
    let mut server = Server::connect(url, files, deadline, Duration::from_secs(args.idle))
        .await
        .map_err(Failure::Usage)?;

    let mut report = Report::new(url);
    for check in CHECKS {
        let outcome = check.run(&script, &mut server).await;
        report.add(out, check, outcome)?;
    }
    report.end(out, &mut server)
}

fn load(path: &Path) -> Result<Script, Failure> {
    let file = path.display().to_string();
    let bytes = std::fs::read(path)
        .map_err(|error| Failure::Usage(format!("cannot read the script {file}: {error}")))?;
    let decoded = settings::decode(&bytes).map_err(|problem| Failure::Usage(problem.in_file(&file)))?;
    Script::parse(&decoded.text).map_err(|bad| Failure::Usage(format!("{file}:{}: {}", bad.line, bad.reason)))
}
