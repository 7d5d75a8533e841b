//! The binary under test, and `vedette up` on free ports until the end of the test.

use std::borrow::Cow;
use std::io::{BufRead, BufReader};
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Command, ExitStatus, Stdio};

use tempfile::TempDir;

use crate::http;
use crate::ports::free_address;
use crate::process::Process;

/// The path of `vedette`.
#[derive(Clone)]
pub struct Binary(Cow<'static, str>);

/// A running `vedette up`.
pub struct Server {
    pub process: Process,
    pub sip: SocketAddr,
    pub http: SocketAddr,
    /// For the log, for the temporary files that a killed server leaves, and for the token file instead of the user's own.
    pub folder: TempDir,
    binary: Binary,
}

impl Binary {
    pub const fn new(path: &'static str) -> Binary {
        Binary(Cow::Borrowed(path))
    }

    /// Returns the `vedette` in the folder of another program, if it is built.
    pub fn beside(program: &str) -> Option<Binary> {
        let path = Path::new(program).with_file_name("vedette");
        path.exists().then(|| Binary(path.display().to_string().into()))
    }

    /// Returns a command without arguments.
    pub fn command(&self) -> Command {
        Command::new(&*self.0)
    }

    /// Starts `vedette up` on free ports with these flags, and waits until it is ready.
    pub fn up(&self, flags: &[&str]) -> Server {
        self.up_at(free_address(), free_address(), flags)
    }

    /// Like [`Binary::up`], at given addresses, such as those of a killed server.
    pub fn up_at(&self, sip: SocketAddr, http: SocketAddr, flags: &[&str]) -> Server {
        let mut command = self.command();
        command.args(["up", "--sip", &sip.to_string()]).args(flags);
        self.start(command, sip, http)
    }

    /// Like [`Binary::up`], with a working directory for the files that the flags name, and with further environment variables.
    pub fn up_in(&self, directory: &Path, variables: &[(&str, &str)], flags: &[&str]) -> Server {
        let sip = free_address();
        let mut command = self.command();
        command.args(["up", "--sip", &sip.to_string()]).args(flags);
        command.current_dir(directory).envs(variables.iter().copied());
        self.start(command, sip, free_address())
    }

    /// Starts one manager with the listeners in `config`, of which `sip` is one.
    pub fn up_with_listeners(&self, sip: SocketAddr, config: &Path) -> Server {
        let mut command = self.command();
        command.args(["up", "--managers", "1", "--config"]).arg(config);
        self.start(command, sip, free_address())
    }

    fn start(&self, mut command: Command, sip: SocketAddr, http: SocketAddr) -> Server {
        let folder = tempfile::tempdir().expect("a temporary folder");
        command.args(["--http", &http.to_string()]).stdout(Stdio::piped());
        command.env("TMPDIR", folder.path()).env("XDG_RUNTIME_DIR", folder.path());
        let mut process = Process::start(&mut command, folder.path().join("up.log"));

        let mut lines = BufReader::new(process.take_stdout()).lines();
        let is_ready = lines.any(|line| line.is_ok_and(|line| line.contains("Vedette is ready")));
        assert!(is_ready, "the server ended before it was ready");
        // The remaining output is read, so that the server never blocks on a full pipe.
        std::thread::spawn(move || lines.for_each(drop));
        Server { process, sip, http, folder, binary: self.clone() }
    }
}

impl Server {
    /// Runs `vedette ctl` against this server. Returns its standard output.
    pub fn ctl(&self, args: &[&str]) -> String {
        self.try_ctl(args).unwrap_or_else(|error| panic!("ctl {args:?}: {error}"))
    }

    /// Like [`Server::ctl`], but returns the standard error of a command that fails.
    pub fn try_ctl(&self, args: &[&str]) -> Result<String, String> {
        let output = self.ctl_command().args(args).output().expect("ctl starts");
        if !output.status.success() {
            return Err(String::from_utf8_lossy(&output.stderr).into_owned());
        }
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// Returns a `vedette ctl` that finds this server and its token.
    pub fn ctl_command(&self) -> Command {
        let mut command = self.binary.command();
        command.args(["ctl", "--api", &format!("http://{}", self.http)]);
        command.env("XDG_RUNTIME_DIR", self.folder.path());
        command
    }

    /// Returns the whole response, with its head, to a GET without a token.
    pub fn get(&self, path: &str) -> String {
        http::send(self.http, "GET", path, "", "").to_string()
    }

    /// Ends the server with kill -9.
    pub fn kill(mut self) {
        self.stop();
    }

    /// Like [`Server::kill`], but keeps the addresses for the next server.
    pub fn stop(&mut self) {
        self.process.kill();
    }

    /// Ends the server with Ctrl-C.
    pub fn interrupt(mut self) -> ExitStatus {
        self.process.signal("INT");
        self.process.wait()
    }
}
