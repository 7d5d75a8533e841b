//! The features that cargo chooses for the server: the same with and without tests, and none that injects faults.

use std::collections::BTreeSet;
use std::process::Command;

#[test]
fn the_first_start_and_the_tests_share_one_build() {
    let first_start = packages(&["--edges", "normal,build"]);
    let tests = packages(&["--edges", "normal,build,dev", "--workspace"]);

    let without_features = |package: &String| package.split(" [").next().map(str::to_owned);
    let known: BTreeSet<_> = first_start.iter().map(without_features).collect();
    let built_twice: Vec<_> =
        tests.difference(&first_start).filter(|package| known.contains(&without_features(package))).collect();

    assert!(first_start.iter().any(|package| package.starts_with("vedette ")), "{first_start:?}");
    assert!(
        built_twice.is_empty(),
        "the tests enable more features of {built_twice:#?}; add the library that enables them to tests/features/Cargo.toml"
    );
}

#[test]
fn only_the_simulation_can_be_built_with_mutants() {
    let all = packages(&["--edges", "normal,build,dev", "--workspace", "--all-features"]);
    let above_mutants = packages(&["--edges", "all", "--workspace", "--invert", "sim-mutants"]);

    let with_mutants =
        all.iter().filter(|package| package.contains("mutants]") || package.contains("mutants,"));

    for package in with_mutants.chain(&above_mutants) {
        assert!(package.starts_with("vedette-sim ") || package.starts_with("sim-"), "{package}");
    }
    assert!(!above_mutants.is_empty());
}

/// Returns a line with name, version and features for each package that `cargo tree` lists.
fn packages(arguments: &[&str]) -> BTreeSet<String> {
    let mut tree = Command::new(env!("CARGO"));
    tree.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../.."));
    tree.args(["tree", "--frozen", "--color", "never", "--prefix", "none", "--format", "{p} [{f}]"]);
    let output = tree.args(arguments).output().expect("cargo starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let text = String::from_utf8(output.stdout).unwrap();
    text.lines()
        .filter(|line| !line.is_empty())
        .map(|line| line.trim_end_matches(" (*)").to_owned())
        .collect()
}
