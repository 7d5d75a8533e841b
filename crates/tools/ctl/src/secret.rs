//! Reads a secret from a prompt, standard input or a file. A secret on the command line is visible to other users of the host.

use std::fs::File;
use std::io::{self, ErrorKind, IsTerminal};
use std::path::Path;

use rpassword::{ConfigBuilder, read_password_with_config};
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::spawn_blocking;

use crate::calls::text;
use crate::failure::Failure;

/// Returns the secret of a flag with an optional value, or of its twin with a file; `None` if neither flag is given.
pub async fn of_flags(
    what: &str,
    flag: Option<Option<String>>,
    file: Option<&Path>,
) -> Result<Option<String>, Failure> {
    match (flag, file) {
        (_, Some(file)) => read(what, file).await.map(Some),
        (Some(None), None) => read(what, Path::new("-")).await.map(Some),
        (flag, None) => Ok(flag.flatten()),
    }
}

/// Reads the only line of a file; - is the standard input, with a prompt if that is a terminal.
pub async fn read(what: &str, file: &Path) -> Result<String, Failure> {
    let is_typed = file == Path::new("-") && io::stdin().is_terminal();
    only_line(what, &if is_typed { prompt(what).await? } else { text(file)? })
}

/// An empty secret is refused, because it would remove the stored secret.
fn only_line(what: &str, text: &str) -> Result<String, Failure> {
    match text.trim_end_matches(['\r', '\n']) {
        "" => Err(Failure::Usage(format!("the {what} is empty: write it as one line"))),
        line if line.contains(['\r', '\n']) => {
            Err(Failure::Usage(format!("the {what} has several lines: write only that one")))
        }
        line => Ok(line.to_owned()),
    }
}

/// Reads a line without showing it.
async fn prompt(what: &str) -> Result<String, Failure> {
    // With a handler, SIGINT cannot end the process while the echo is off. Ctrl-C arrives as an error of the read.
    let _interrupt = signal(SignalKind::interrupt())?;
    // After `su` the device belongs to another user, and opens only as the controlling terminal.
    let terminal = if File::open("/dev/stdin").is_ok() { "/dev/stdin" } else { "/dev/tty" };
    let typed = spawn_blocking({
        let what = what.to_owned();
        move || {
            let config = ConfigBuilder::new().input_file_path(terminal).output_discard().build();
            eprint!("{what}: ");
            read_password_with_config(config)
        }
    });
    let line = typed.await.map_err(io::Error::from)?;
    eprintln!();
    line.or_else(|error| match error.kind() {
        ErrorKind::UnexpectedEof => Ok(String::new()),
        ErrorKind::Interrupted => Err(Failure::NotDone("it was interrupted, and nothing was changed".into())),
        _ => Err(Failure::Usage(format!(
            "the {what} cannot be read from this terminal ({error}): pipe it in, or name a file"
        ))),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_is_one_line_and_keeps_its_spaces() {
        assert_eq!(only_line("password", " a b \r\n").unwrap(), " a b ");
        for text in ["", "\n", "hunter2\nmore\n"] {
            assert!(!only_line("password", text).unwrap_err().to_string().contains("hunter2"));
        }
    }
}
