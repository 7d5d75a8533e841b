//! `vedette settings`: prints the settings that a role gets from the same file, variables and flags, or a description of all settings.

use crate::config::{RoleArgs, example, schema};

#[derive(clap::Args)]
#[command(after_help = "\
Examples:
  vedette settings --config /etc/vedette/vedette.toml
  vedette settings --schema > vedette.schema.json

Reads the file, the variables and the flags as a role does. `vedette ctl support` has the same list from each running process.")]
pub struct Args {
    #[command(flatten)]
    config: RoleArgs,
    /// Print the JSON schema of a settings file, for editors
    #[arg(long)]
    schema: bool,
    /// Print a file with every setting, its default and its explanation
    #[arg(long, conflicts_with = "schema")]
    example: bool,
}

pub fn text(args: &Args) -> anyhow::Result<String> {
    if args.schema {
        return Ok(schema::text());
    }
    if args.example {
        return Ok(example::text());
    }
    let settings = args.config.load()?;
    for warning in &settings.warnings {
        eprintln!("vedette: {warning}");
    }
    Ok(settings.listing.to_string())
}
