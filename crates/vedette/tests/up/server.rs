//! Runs the binary under test on free ports until the end of the test.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};

use tempfile::TempDir;

use crate::ports::free_address;

pub struct Server {
    process: Child,
    pub sip: SocketAddr,
    pub http: SocketAddr,
    /// For its temporary files, which a killed server leaves, and for the token file instead of the user's own.
    pub folder: TempDir,
}

pub fn vedette() -> Command {
    Command::new(env!("CARGO_BIN_EXE_vedette"))
}

impl Server {
    /// Starts `vedette up` on free ports with these flags, and waits until it is ready.
    pub fn up(flags: &[&str]) -> Server {
        Server::up_at(free_address(), free_address(), flags)
    }

    pub fn kept_in(data: &Path) -> Server {
        Server::up(&["--data", data.to_str().expect("a plain path")])
    }

    pub fn up_at(sip: SocketAddr, http: SocketAddr, flags: &[&str]) -> Server {
        Server::started(sip, http, &[&["--sip", &sip.to_string()], flags].concat())
    }

    /// Starts `vedette up` with the listeners in `config`, of which `sip` is one.
    pub fn configured(sip: SocketAddr, config: &Path) -> Server {
        let config = config.to_str().expect("a plain path");
        Server::started(sip, free_address(), &["--managers", "1", "--config", config])
    }

    fn started(sip: SocketAddr, http: SocketAddr, flags: &[&str]) -> Server {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let mut command = vedette();
        command.arg("up").args(["--http", &http.to_string()]).args(flags);
        command.env("TMPDIR", folder.path()).env("XDG_RUNTIME_DIR", folder.path());
        let mut process = command.stdout(Stdio::piped()).spawn().expect("the binary starts");
        let mut lines = BufReader::new(process.stdout.take().expect("stdout is piped")).lines();
        let ready = lines.any(|line| line.is_ok_and(|line| line.contains("Vedette is ready")));
        assert!(ready, "the server ended before it was ready");
        // The remaining output is read, so that the server never blocks on a full pipe.
        std::thread::spawn(move || lines.for_each(drop));
        Server { process, sip, http, folder }
    }

    /// Runs `vedette ctl` against this server. Returns its standard output.
    pub fn ctl(&self, args: &[&str]) -> String {
        self.try_ctl(args).unwrap_or_else(|error| panic!("ctl {args:?}: {error}"))
    }

    /// Like [`Server::ctl`], but returns the standard error of a command that fails.
    pub fn try_ctl(&self, args: &[&str]) -> Result<String, String> {
        let mut command = vedette();
        command.args(["ctl", "--api", &format!("http://{}", self.http)]).args(args);
        command.env("XDG_RUNTIME_DIR", self.folder.path());
        let output = command.output().expect("ctl starts");
        if !output.status.success() {
            return Err(String::from_utf8_lossy(&output.stderr).into_owned());
        }
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// Returns the whole response, with its head, to a GET without a token.
    pub fn get(&self, path: &str) -> String {
        let (mut socket, mut text) = (TcpStream::connect(self.http).expect("the API listens"), String::new());
        write!(socket, "GET {path} HTTP/1.0\r\n\r\n").expect("the API reads");
        socket.read_to_string(&mut text).expect("the API responds");
        text
    }

    /// kill -9.
    pub fn kill(mut self) {
        self.stop();
    }

    /// kill -9. The addresses can be used for the next server.
    pub fn stop(&mut self) {
        self.process.kill().and_then(|()| self.process.wait()).expect("a child can be killed");
    }

    /// Ctrl-C.
    pub fn interrupt(mut self) -> ExitStatus {
        let killed = Command::new("kill").args(["-INT", &self.process.id().to_string()]).status();
        assert!(killed.is_ok_and(|status| status.success()));
        self.process.wait().expect("a child can be waited for")
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // Ends the process if a test fails; after `kill` or `interrupt` there is none.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
