//! What the server's processes and folders use on this machine: CPU time, memory, disk, and datagrams dropped by the kernel.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::str::FromStr;
use std::time::Duration;

use anyhow::bail;
use nix::time::clock_getcpuclockid;
use nix::unistd::Pid;

/// The value of one `--pids`: `PID,...` has a row for each process, `NAME=PID,...` one row for their sum.
#[derive(Clone, Debug, PartialEq)]
pub struct Rows(pub Vec<Row>);

/// Processes that are reported together. Their descendants count with them.
#[derive(Clone, Debug, PartialEq)]
pub struct Row {
    pub name: String,
    pids: Vec<i32>,
}

/// The processes of the server. Each counts once, also if it is listed twice or beside its parent.
pub struct Processes {
    rows: Vec<Row>,
    /// The last CPU time of each listed process with its descendants, which stays when the process ends.
    cpu: BTreeMap<i32, Duration>,
}

/// What a process and its descendants use. The memory is unknown for the processes of other users, except to root.
#[derive(Clone, Copy, Debug, Default)]
pub struct Usage {
    /// User and system time since the start, of ended threads too.
    pub cpu: Duration,
    /// The proportional set size in bytes, in which shared pages count once for all processes.
    pub memory: Option<u64>,
}

impl FromStr for Rows {
    type Err = String;

    fn from_str(text: &str) -> Result<Rows, String> {
        let (mut rows, mut is_named) = (Vec::<Row>::new(), false);
        for item in text.split([',', ' ', '\n']).filter(|item| !item.is_empty()) {
            let (name, pid) = item.split_once('=').map_or((None, item), |(name, pid)| (Some(name), pid));
            let Ok(number @ 1..) = pid.parse() else {
                return Err(format!("{pid:?} is not a process id; write 4711 or managers=4711,4712"));
            };
            match rows.last_mut().filter(|_| is_named && name.is_none()) {
                Some(row) => row.pids.push(number),
                None => rows.push(Row { name: name.unwrap_or(pid).to_owned(), pids: vec![number] }),
            }
            is_named |= name.is_some();
        }
        if rows.is_empty() {
            Err("no process id is given; does the server run?".into())
        } else {
            Ok(Rows(rows))
        }
    }
}

impl Usage {
    pub fn total(parts: impl Iterator<Item = Usage> + Clone) -> Usage {
        Usage { cpu: parts.clone().map(|part| part.cpu).sum(), memory: parts.map(|part| part.memory).sum() }
    }
}

impl Processes {
    pub fn new(mut rows: Vec<Row>) -> anyhow::Result<Processes> {
        let mut cpu = BTreeMap::new();
        for row in &mut rows {
            row.pids.retain(|pid| cpu.insert(*pid, Duration::ZERO).is_none());
        }
        let processes = Processes { rows, cpu };
        if let Some(pid) = processes.ended().next() {
            bail!("process {pid} does not run on this machine; check --pids");
        }
        Ok(processes)
    }

    /// Returns the usage of each row.
    pub fn usage(&mut self) -> Vec<Usage> {
        let children = if self.rows.is_empty() { BTreeMap::new() } else { children() };
        let mut of_process = |pid: &i32| {
            let (mut family, mut next) = (vec![*pid], 0);
            while let Some(parent) = family.get(next) {
                family.extend(
                    children.get(parent).into_iter().flatten().filter(|child| !self.cpu.contains_key(child)),
                );
                next += 1;
            }
            let cpu = self.cpu.entry(*pid).or_default();
            if !runs(*pid) {
                return Usage { cpu: *cpu, memory: Some(0) };
            }
            *cpu = family.iter().filter_map(|pid| cpu_time(*pid)).sum();
            let memory = family.iter().filter_map(|pid| field(*pid, "smaps_rollup", "Pss:"));
            Usage { cpu: *cpu, memory: memory.reduce(|sum, kib| sum + kib).map(|kib| kib * 1024) }
        };
        let of_row =
            |row: &Row| Usage::total(row.pids.iter().map(&mut of_process).collect::<Vec<_>>().into_iter());
        self.rows.iter().map(of_row).collect()
    }

    pub fn ended(&self) -> impl Iterator<Item = i32> {
        self.cpu.keys().copied().filter(|pid| !runs(*pid))
    }
}

pub fn own_cpu_time() -> Duration {
    cpu_time(Pid::this().as_raw()).unwrap_or_default()
}

/// Returns the length of all files below a folder, in bytes.
pub fn folder_size(folder: &Path) -> std::io::Result<u64> {
    // The server may delete a file at any time.
    let size = |entry: fs::DirEntry| match entry.metadata().ok()? {
        metadata if metadata.is_dir() => folder_size(&entry.path()).ok(),
        metadata => Some(metadata.len()),
    };
    Ok(fs::read_dir(folder)?.flatten().filter_map(size).sum())
}

/// Returns how many datagrams the kernel has dropped at the local sockets with the ports of these addresses.
pub fn udp_drops(addresses: impl Iterator<Item = SocketAddr>) -> u64 {
    let ports = addresses.map(|address| address.port()).collect();
    let tables = ["/proc/net/udp", "/proc/net/udp6"].map(|file| fs::read_to_string(file).unwrap_or_default());
    tables.iter().map(|table| drops_in(table, &ports)).sum()
}

fn drops_in(table: &str, ports: &BTreeSet<u16>) -> u64 {
    let drops = |line: &str| {
        let mut columns = line.split_whitespace();
        let port = u16::from_str_radix(columns.nth(1)?.rsplit(':').next()?, 16).ok()?;
        columns.last()?.parse::<u64>().ok().filter(|_| ports.contains(&port))
    };
    table.lines().filter_map(drops).sum()
}

/// A process that has ended stays in /proc, without memory, until its parent has waited for it.
fn runs(pid: i32) -> bool {
    field(pid, "status", "VmRSS:").is_some()
}

fn cpu_time(pid: i32) -> Option<Duration> {
    clock_getcpuclockid(Pid::from_raw(pid)).and_then(|clock| clock.now()).ok().map(Duration::from)
}

/// Returns the children of all processes, by parent.
fn children() -> BTreeMap<i32, Vec<i32>> {
    let mut children = BTreeMap::<_, Vec<_>>::new();
    for entry in fs::read_dir("/proc").into_iter().flatten().flatten() {
        if let Ok(pid) = entry.file_name().to_string_lossy().parse()
            && let Some(parent) = field(pid, "status", "PPid:")
        {
            children.entry(parent as i32).or_default().push(pid);
        }
    }
    children
}

/// Returns the number after `name` in a file of a process in /proc.
fn field(pid: i32, file: &str, name: &str) -> Option<u64> {
    let text = fs::read_to_string(format!("/proc/{pid}/{file}")).ok()?;
    text.lines().find_map(|line| line.strip_prefix(name))?.split_whitespace().next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn a_name_is_for_all_processes_that_follow_it() {
        let row = |name: &str, pids: &[i32]| Row { name: name.into(), pids: pids.to_vec() };

        let rows = "17 18,managers=19,20,auth=21".parse();

        assert_eq!(
            rows,
            Ok(Rows(vec![
                row("17", &[17]),
                row("18", &[18]),
                row("managers", &[19, 20]),
                row("auth", &[21])
            ]))
        );
        assert!("auth=0".parse::<Rows>().is_err() && "".parse::<Rows>().is_err());
    }

    #[test]
    fn a_process_that_is_listed_twice_counts_once() {
        let Rows(rows) = format!("{0},{0}", Pid::this()).parse().unwrap();

        let usage = Processes::new(rows).unwrap().usage();

        assert!(usage[0].cpu > Duration::ZERO && usage[1].cpu == Duration::ZERO, "{usage:?}");
    }

    #[test]
    fn a_process_that_ends_keeps_its_last_cpu_time() {
        let mut child = Command::new("cat").stdin(Stdio::piped()).spawn().unwrap();
        let Rows(rows) = child.id().to_string().parse().unwrap();
        let mut processes = Processes::new(rows).unwrap();
        let before = processes.usage()[0];

        child.wait().unwrap();

        assert_eq!(processes.usage()[0].cpu, before.cpu);
        assert_eq!(processes.ended().collect::<Vec<_>>(), [child.id() as i32]);
    }

    #[test]
    fn only_the_drops_at_the_given_ports_count() {
        let table = "\
             sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode ref pointer drops
             12: 0100007F:13C4 00000000:0000 07 00000000:00000000 00:00000000 00000000     0        0 4711 2 00000000 3
             13: 0100007F:13C5 00000000:0000 07 00000000:00000000 00:00000000 00000000     0        0 4712 2 00000000 40";

        assert_eq!(drops_in(table, &BTreeSet::from([5060])), 3);
    }
}
