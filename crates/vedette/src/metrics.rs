//! The standard process metrics of Prometheus clients, and the version of the build.

use std::fs;
use std::sync::LazyLock;
use std::time::{SystemTime, UNIX_EPOCH};

use metrics::{counter, gauge};
use nix::sys::resource::{UsageWho, getrusage};
use runtime::metric_list;

use crate::{build_info, descriptors};

metric_list! {
    gauge BUILD_INFO = "vedette_build_info"
        "Always 1. The `version` and `commit` of this build, and the highest cluster `level` that it supports.";
    counter RELOADS = "vedette_settings_reloads_total"
        "Readings of the settings after the start, by `outcome`: applied, unchanged or refused.";
    gauge SETTINGS_REFUSED = "vedette_settings_refused"
        "1 if the last reload was refused, so that older values are in force.";
    gauge AWAITING_RESTART = "vedette_settings_awaiting_restart"
        "Changed settings that take effect only at the next start.";
    counter LOG_DROPPED = "vedette_log_lines_dropped_total"
        "Lines of the log that were dropped because standard error was not read.";
}

/// Records the start time of the process.
pub fn start() {
    LazyLock::force(&STARTED);
    counter!(LOG_DROPPED).increment(0);
    let level = cluster::LEVEL.to_string();
    gauge!(BUILD_INFO, "version" => build_info::VERSION, "commit" => build_info::COMMIT, "level" => level)
        .set(1.0);
}

static STARTED: LazyLock<f64> =
    LazyLock::new(|| SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs_f64());

/// Returns the process metrics in the text format of Prometheus, because the recorder has no counters with fractions. Values that the
/// system does not provide are left out.
pub fn process() -> String {
    let cpu = getrusage(UsageWho::RUSAGE_SELF).ok().map(|usage| {
        let seconds = |time: nix::sys::time::TimeVal| time.tv_sec() as f64 + time.tv_usec() as f64 / 1e6;
        seconds(usage.user_time()) + seconds(usage.system_time())
    });
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let memory = |name: &str| {
        let line = status.lines().find_map(|line| line.strip_prefix(name))?;
        line.trim_end_matches("kB").trim().parse::<f64>().ok().map(|kilobytes| kilobytes * 1024.0)
    };
    // Without the descriptor of /proc/self/fd itself.
    let files = fs::read_dir("/proc/self/fd").ok().map(|files| files.count().saturating_sub(1) as f64);
    let shown = [
        ("process_cpu_seconds_total", "counter", "CPU time used, in seconds.", cpu),
        ("process_resident_memory_bytes", "gauge", "Memory in use, in bytes.", memory("VmRSS:")),
        ("process_virtual_memory_bytes", "gauge", "Address space in use, in bytes.", memory("VmSize:")),
        ("process_open_fds", "gauge", "Open files and sockets.", files),
        (
            "process_max_fds",
            "gauge",
            "The limit of open files and sockets.",
            descriptors::limit().map(|limit| limit as f64),
        ),
        (
            "process_start_time_seconds",
            "gauge",
            "When the process started, in seconds since the Unix epoch.",
            Some(*STARTED),
        ),
    ];
    let shown = shown.into_iter().filter_map(|(name, kind, help, value)| {
        value.map(|value| format!("# HELP {name} {help}\n# TYPE {name} {kind}\n{name} {value}\n\n"))
    });
    shown.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_process_metrics_have_cpu_time_memory_and_descriptors() {
        let value = |text: &str, name: &str| {
            let line =
                text.lines().find_map(|line| line.strip_prefix(&format!("{name} ")).map(str::to_owned));
            line.unwrap_or_else(|| panic!("{name} in {text}")).parse::<f64>().unwrap()
        };
        let _open = fs::File::open("/proc/self/status").unwrap();

        let text = process();

        for name in ["process_cpu_seconds_total", "process_max_fds", "process_start_time_seconds"] {
            assert!(value(&text, name) > 0.0);
        }
        assert!(value(&text, "process_open_fds") >= 4.0, "three streams and this file");
        assert!(value(&text, "process_resident_memory_bytes") > 1e6);
        assert!(value(&text, "process_virtual_memory_bytes") > value(&text, "process_resident_memory_bytes"));
    }
}
