//! Runs the generator as its manual says, against the server that `cargo test --workspace` builds beside it.

#[path = "../../../../cluster/tests/it/ports.rs"]
mod ports;

use std::io::{BufRead, BufReader};
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};

use ports::free_address;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tempfile::TempDir;

const GENERATOR: &str = env!("CARGO_BIN_EXE_vedette-load");

#[test]
fn in_an_office_day_every_lamp_follows() {
    let folder = tempfile::tempdir().unwrap();
    let office = format!(
        "office --users 20 --tenant-size 10 --lamps 5 --password secret-%u --upstream {}",
        free_address()
    );
    assert!(generate(&folder, &format!("{office} --write-setup .")).status.success());
    let Some(server) = Server::start(&folder, "--config settings.toml --accounts accounts.toml") else {
        return;
    };

    let habits = "--calls-per-hour 900 --ring 0.2 --talk 1 --statuses-per-hour 900";
    let report = server.measure(&folder, &format!("{office} {habits} --duration 4"));

    assert!(figure(&report, "lamps_followed") > 0.0, "{report:#}");
    assert!(figure(&report, "status_changes_per_s") > 0.0, "{report:#}");
    assert!(figure(&report, "server_cores") > 0.0, "{report:#}");
}

#[test]
fn each_change_is_counted_once_for_each_watcher_over_udp_and_tcp() {
    let folder = tempfile::tempdir().unwrap();
    let Some(server) = Server::start(&folder, "--auth open") else { return };

    for transport in ["--prefix u", "--prefix t --tcp"] {
        let report = server.measure(&folder, &format!("fanout -p 4 -F 3 -c 1 -d 0.5 {transport}"));

        let watchers = figure(&report, "notify_per_s") / figure(&report, "publish_per_s");
        assert!((watchers - 3.0).abs() < 0.1, "{report:#}");
    }
}

#[test]
fn a_server_that_refuses_every_request_gives_no_figures() {
    let folder = tempfile::tempdir().unwrap();
    let Some(server) = Server::start(&folder, "") else { return };

    let output = generate(&folder, &format!("publish -p 2 --password wrong --target {}", server.sip));

    let error = String::from_utf8_lossy(&output.stderr);
    assert_eq!((output.status.code(), output.stdout.len()), (Some(2), 0), "{error}");
    assert!(error.contains("403"), "{error}");
}

#[test]
fn ctrl_c_removes_the_state_of_a_run() {
    let folder = tempfile::tempdir().unwrap();
    let Some(server) = Server::start(&folder, "--auth open") else { return };
    let mut run = Command::new(GENERATOR);
    run.args(["fanout", "-p", "1", "--rate", "5", "-d", "10m", "--target", &server.sip.to_string()]);
    let mut run = run.stderr(Stdio::piped()).spawn().unwrap();
    let mut progress = BufReader::new(run.stderr.take().unwrap()).lines();
    assert!(progress.any(|line| line.is_ok_and(|line| line.starts_with("publish: "))));
    assert!(server.watchers("p0@vedette.test").contains("sip:w0@"));

    // The closed pipe must not end the run either.
    drop(progress);
    kill_process(Pid::from_child(&run), Signal::INT).unwrap();

    assert_eq!(run.wait().unwrap().code(), Some(2));
    assert!(!server.watchers("p0@vedette.test").contains("sip:w0@"));
}

struct Server {
    process: Child,
    sip: SocketAddr,
    http: SocketAddr,
}

impl Server {
    /// Returns `None` if the test is skipped.
    fn start(folder: &TempDir, flags: &str) -> Option<Server> {
        let binary = Path::new(GENERATOR).with_file_name("vedette");
        if !binary.exists() {
            test_inputs::skip("the server is not built; run cargo test --workspace");
            return None;
        }
        let (sip, http) = (free_address(), free_address());
        let flags = format!("up --managers 1 --data data --sip {sip} --http {http} {flags}");
        let mut command = Command::new(binary);
        command.args(flags.split_whitespace()).current_dir(folder).env("XDG_RUNTIME_DIR", folder.path());
        let mut server = Server { process: command.stdout(Stdio::piped()).spawn().unwrap(), sip, http };
        let mut lines = BufReader::new(server.process.stdout.as_mut().unwrap()).lines();
        assert!(lines.any(|line| line.is_ok_and(|line| line.contains("Ctrl-C"))), "the server did not start");
        Some(server)
    }

    fn watchers(&self, presentity: &str) -> String {
        let mut ctl = Command::new(Path::new(GENERATOR).with_file_name("vedette"));
        let output = ctl
            .args(["ctl", "--api", &format!("http://{}", self.http), "watchers", presentity])
            .output()
            .unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    }

    /// Returns the JSON of a run without losses.
    fn measure(&self, folder: &TempDir, arguments: &str) -> Value {
        let flags = format!("--target {} --pids {} --patience 30 --json", self.sip, self.process.id());
        let output = generate(folder, &format!("{arguments} {flags}"));
        let [report, error] = [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text));
        assert!(output.status.success(), "{report}{error}");
        serde_json::from_str(&report).unwrap()
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn generate(folder: &TempDir, arguments: &str) -> Output {
    Command::new(GENERATOR).args(arguments.split_whitespace()).current_dir(folder).output().unwrap()
}

fn figure(report: &Value, name: &str) -> f64 {
    report["figures"][name].as_f64().unwrap_or_else(|| panic!("no {name}: {report:#}"))
}
