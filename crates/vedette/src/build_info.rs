//! The name of this build, from `Cargo.toml` and `build.rs`.

pub const VERSION: &str = env!("CARGO_PKG_VERSION");
/// Seven hexadecimal digits, or `unknown` for sources without git.
pub const COMMIT: &str = env!("BUILD_COMMIT");
/// What `--version` prints after the program's name. The scripts for packages read it.
pub const NAME: &str = concat!(env!("CARGO_PKG_VERSION"), " (", env!("BUILD_COMMIT"), ")");
/// What a server says of itself at its start unless [`is_optimised`].
pub const NOT_OPTIMISED: &str = "not optimised; for load use `cargo run --release` or a package";

pub fn is_optimised() -> bool {
    env!("BUILD_OPT_LEVEL") != "0"
}
