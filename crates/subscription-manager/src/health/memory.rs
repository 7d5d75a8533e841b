//! The memory limit of this process and the part in use that the kernel cannot reclaim.
//!
//! The limit is that of the control group (container or systemd unit). Without one it is the memory in use plus
//! what the machine has available. The page cache does not count, because the kernel reclaims it before it kills a
//! process.

use std::fs;
use std::path::{Path, PathBuf};

/// In bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Memory {
    pub used: u64,
    pub limit: u64,
}

/// The folders of the system files.
#[derive(Clone, Debug)]
pub struct SystemFiles {
    proc: PathBuf,
    cgroup: PathBuf,
}

/// The file names of a version of control groups.
struct Version {
    limit: &'static str,
    usage: &'static str,
    /// The lines of `memory.stat` with reclaimable memory.
    reclaimable: [&'static str; 3],
}

const V1: Version = Version {
    limit: "memory.limit_in_bytes",
    usage: "memory.usage_in_bytes",
    reclaimable: ["total_inactive_file", "total_active_file", "total_slab_reclaimable"],
};
const V2: Version = Version {
    limit: "memory.max",
    usage: "memory.current",
    reclaimable: ["inactive_file", "active_file", "slab_reclaimable"],
};

impl Default for SystemFiles {
    fn default() -> SystemFiles {
        SystemFiles { proc: "/proc".into(), cgroup: "/sys/fs/cgroup".into() }
    }
}

impl Memory {
    /// Measures the memory. `own_limit` is the configured limit of this process, if any. Returns `None` if the
    /// system files cannot be read.
    pub fn measure(files: &SystemFiles, own_limit: Option<u64>) -> Option<Memory> {
        match own_limit {
            Some(limit) => Some(Memory { used: files.of_process()?, limit }),
            None => files.of_group().or_else(|| {
                let used = files.of_process()?;
                Some(Memory { used, limit: used + files.of_machine("MemAvailable:")? })
            }),
        }
    }

    /// Returns the free part of the limit, from 0 to 1.
    pub fn left(&self) -> f64 {
        self.limit.saturating_sub(self.used) as f64 / self.limit.max(1) as f64
    }
}

impl SystemFiles {
    /// Returns the control group of this process, or its ancestor, with the smallest free part.
    fn of_group(&self) -> Option<Memory> {
        let groups = fs::read_to_string(self.proc.join("self/cgroup")).ok()?;
        let machine = self.of_machine("MemTotal:")?;
        let found = groups.lines().flat_map(|line| {
            let mut parts = line.splitn(3, ':').skip(1);
            let controllers = parts.next().unwrap_or_default();
            let path = parts.next().unwrap_or_default();
            let (version, roots) = match controllers {
                "" => (V2, vec![self.cgroup.clone(), self.cgroup.join("unified")]),
                _ if controllers.split(',').any(|name| name == "memory") => {
                    (V1, vec![self.cgroup.join("memory")])
                }
                _ => (V1, Vec::new()),
            };
            // In a container the process's own group is mounted as the root, whatever its path is.
            let path = Path::new(path.trim_start_matches('/'));
            let folders =
                roots.into_iter().flat_map(|root| path.ancestors().map(move |path| root.join(path)));
            folders.filter_map(|folder| version.memory(&folder, machine)).collect::<Vec<_>>()
        });
        found.min_by(|one, other| one.left().total_cmp(&other.left()))
    }

    fn of_machine(&self, name: &str) -> Option<u64> {
        kilobytes(&fs::read_to_string(self.proc.join("meminfo")).ok()?, name)
    }

    fn of_process(&self) -> Option<u64> {
        let status = fs::read_to_string(self.proc.join("self/status")).ok()?;
        Some(kilobytes(&status, "RssAnon:")? + kilobytes(&status, "RssShmem:").unwrap_or(0))
    }
}

impl Version {
    /// Returns `None` if the group has no limit below the bytes of the `machine`.
    fn memory(&self, folder: &Path, machine: u64) -> Option<Memory> {
        let number = |name| fs::read_to_string(folder.join(name)).ok()?.trim().parse::<u64>().ok();
        let limit = number(self.limit).filter(|limit| *limit < machine)?;
        let usage = number(self.usage)?;
        let stat = fs::read_to_string(folder.join("memory.stat")).unwrap_or_default();
        let reclaimable = stat.lines().filter_map(|line| line.split_once(' '));
        let reclaimable = reclaimable.filter(|(name, _)| self.reclaimable.contains(name));
        let reclaimable: u64 = reclaimable.filter_map(|(_, bytes)| bytes.trim().parse::<u64>().ok()).sum();
        Some(Memory { used: usage.saturating_sub(reclaimable), limit })
    }
}

/// Returns the bytes of an entry in a file of `/proc`.
fn kilobytes(text: &str, name: &str) -> Option<u64> {
    let value = text.lines().find_map(|line| line.strip_prefix(name))?;
    value.trim().strip_suffix(" kB")?.trim().parse::<u64>().ok().map(|kilobytes| kilobytes * 1024)
}

#[cfg(test)]
mod tests {
    use tempfile::TempDir;

    use super::*;

    const GB: u64 = 1 << 30;

    /// Creates the files of a system with 8 GB, of which 2 GB are available, and a process that uses 1 GB.
    fn system(files: &[(&str, &str)]) -> (TempDir, SystemFiles) {
        let root = tempfile::tempdir().unwrap();
        let meminfo = ("proc/meminfo", "MemTotal: 8388608 kB\nMemFree: 1 kB\nMemAvailable:  2097152 kB\n");
        let status =
            ("proc/self/status", "VmRSS:\t 2000000 kB\nRssAnon:\t 1048575 kB\nRssShmem:\t       1 kB\n");
        for (path, text) in [meminfo, status].iter().chain(files) {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        let files = SystemFiles { proc: root.path().join("proc"), cgroup: root.path().join("cgroup") };
        (root, files)
    }

    fn measure(files: &[(&str, &str)], own_limit: Option<u64>) -> Option<Memory> {
        let (_root, files) = system(files);
        Memory::measure(&files, own_limit)
    }

    #[test]
    fn without_a_limit_it_is_the_memory_in_use_and_what_the_machine_has_available() {
        let machine = Some(Memory { used: GB, limit: 3 * GB });
        let unlimited = [
            ("proc/self/cgroup", "0::/\n"),
            ("cgroup/memory.max", "max\n"),
            ("cgroup/memory.current", "5\n"),
        ];

        assert_eq!(measure(&[], None), machine);
        assert_eq!(measure(&unlimited, None), machine);
        let old = ("cgroup/memory/memory.limit_in_bytes", "9223372036854771712\n");
        let none =
            [("proc/self/cgroup", "4:memory:/\n"), old, ("cgroup/memory/memory.usage_in_bytes", "5\n")];
        assert_eq!(measure(&none, None), machine);
    }

    #[test]
    fn the_page_cache_does_not_count_in_either_version() {
        let stat = "anon 600\ninactive_file 100\nactive_file 200\nslab_reclaimable 50\nshmem 30\n";
        let v2 = [
            ("proc/self/cgroup", "0::/kubepods/pod1\n"),
            ("cgroup/memory.max", "1000\n"),
            ("cgroup/memory.current", "950\n"),
            ("cgroup/memory.stat", stat),
        ];
        let stat = "inactive_file 1\ntotal_inactive_file 100\ntotal_active_file 250\n";
        let v1 = [
            ("proc/self/cgroup", "5:cpu:/x\n4:memory,hugetlb:/docker/7\n0::/\n"),
            ("cgroup/memory/docker/7/memory.limit_in_bytes", "1000\n"),
            ("cgroup/memory/docker/7/memory.usage_in_bytes", "950\n"),
            ("cgroup/memory/docker/7/memory.stat", stat),
        ];

        let used = Memory { used: 600, limit: 1000 };
        assert_eq!((measure(&v2, None), measure(&v1, None)), (Some(used), Some(used)));
        assert!((used.left() - 0.4).abs() < 1e-9);
    }

    #[test]
    fn of_nested_groups_the_one_with_the_smallest_free_part_counts() {
        let files = [
            ("proc/self/cgroup", "0::/a/b\n"),
            ("cgroup/a/b/memory.max", "1000\n"),
            ("cgroup/a/b/memory.current", "500\n"),
            ("cgroup/a/memory.max", "2000\n"),
            ("cgroup/a/memory.current", "1900\n"),
        ];

        assert_eq!(measure(&files, None), Some(Memory { used: 1900, limit: 2000 }));
    }

    #[test]
    fn a_configured_limit_is_compared_with_the_memory_of_the_process() {
        assert_eq!(measure(&[], Some(2 * GB)), Some(Memory { used: GB, limit: 2 * GB }));
        assert!(Memory::measure(&SystemFiles::default(), Some(GB)).is_some_and(|memory| memory.used > 0));
    }
}
