//! Sets `BUILD_COMMIT` and `BUILD_OPT_LEVEL` for `src/build_info.rs`, and the flags of the linker for a small binary.

use std::path::Path;
use std::process::Command;
use std::{env, fs};

/// As in the names of the releases, whatever `core.abbrev` says.
const DIGITS: usize = 7;
/// Keeps one copy of functions with the same machine code, such as those of a generic function for types of one size.
const FOLD_IDENTICAL_CODE: &str = "-Wl,--icf=all";
/// Stores the relocations as bitmaps, in place of 24 bytes for each pointer. Needs glibc 2.36.
const PACK_RELOCATIONS: &str = "-Wl,-z,pack-relative-relocs";

fn main() {
    println!("cargo:rerun-if-env-changed=BUILD_COMMIT");
    let given = env::var("BUILD_COMMIT").ok().filter(|commit| !commit.is_empty());
    if let Some(given) = &given {
        assert!(
            is_commit(given),
            "BUILD_COMMIT={given:?} is no commit: write at least {DIGITS} hexadecimal digits"
        );
    }
    let commit = given.or_else(of_archive).or_else(of_checkout);
    println!(
        "cargo:rustc-env=BUILD_COMMIT={}",
        commit.as_ref().map_or("unknown", |commit| &commit[..DIGITS])
    );
    let opt_level = env::var("OPT_LEVEL").expect("cargo sets it");
    println!("cargo:rustc-env=BUILD_OPT_LEVEL={opt_level}");
    for flag in [FOLD_IDENTICAL_CODE, PACK_RELOCATIONS] {
        if opt_level == "s" && works_here(flag) == Some(true) {
            println!("cargo:rustc-link-arg-bins={flag}");
        }
    }
}

/// Links an empty program as cargo will link the binary, and runs it. GNU ld, which some toolchains use, would fail the build with a flag of
/// lld, and an older C library would not load the binary.
fn works_here(flag: &str) -> Option<bool> {
    let folder = env::var_os("OUT_DIR")?;
    fs::write(Path::new(&folder).join("probe.rs"), "fn main() {}").ok()?;
    let mut rustc = Command::new(env::var_os("RUSTC")?);
    rustc.arg(Path::new(&folder).join("probe.rs")).arg("--out-dir").arg(&folder);
    rustc.arg("--target").arg(env::var_os("TARGET")?).arg(format!("-Clink-arg={flag}"));
    rustc.args(env::var("RUSTC_LINKER").map(|linker| format!("-Clinker={linker}")));
    rustc.args(env::var("CARGO_ENCODED_RUSTFLAGS").ok()?.split_terminator('\x1f'));
    if !rustc.output().ok()?.status.success() {
        return Some(false);
    }
    Some(Command::new(Path::new(&folder).join("probe")).output().ok()?.status.success())
}

/// `git archive` writes the commit into this file (`export-subst` in `.gitattributes`).
fn of_archive() -> Option<String> {
    println!("cargo:rerun-if-changed=commit.txt");
    let text = fs::read_to_string("commit.txt").ok()?;
    Some(text.trim().to_owned()).filter(|commit| is_commit(commit))
}

fn of_checkout() -> Option<String> {
    // Sources that were only unpacked inside another repository do not get its commit.
    git(&["ls-files", "--error-unmatch", "build.rs"])?;
    let branch = git(&["symbolic-ref", "--quiet", "HEAD"]);
    for name in ["HEAD", "logs/HEAD", "reftable/tables.list"].into_iter().chain(branch.as_deref()) {
        // A missing file would run this script for every build.
        if let Some(file) = git(&["rev-parse", "--git-path", name]).filter(|file| Path::new(file).exists()) {
            println!("cargo:rerun-if-changed={file}");
        }
    }
    git(&["rev-parse", "HEAD"]).filter(|commit| is_commit(commit))
}

fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

fn is_commit(text: &str) -> bool {
    text.len() >= DIGITS && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}
