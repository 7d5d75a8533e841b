# shellcheck shell=bash
# To be sourced in the repository's root. The one build that .ci/run and .ci/full share, and the folder that keeps its dependencies.

# shellcheck source=.ci/tools.sh
. .ci/tools.sh

# A build folder takes some gigabytes. With two, a branch with other dependencies does not displace those of the main branch.
readonly MAX_BUILD_FOLDERS=2

# Incremental artefacts are useless in a tree that is built once.
export CARGO_INCREMENTAL=${CARGO_INCREMENTAL:-0}
# The scripts read the output of cargo.
export CARGO_TERM_COLOR=never
# The long tests mostly wait for timers and other processes.
export RUST_TEST_THREADS="${RUST_TEST_THREADS:-4}"
export TESTS_NO_SKIP=1

# Sets CARGO_TARGET_DIR to a folder of the cache, unless it is set. Descriptor 9 locks the cache until the script ends.
open_build_folder() {
  [[ -z ${CARGO_TARGET_DIR-} ]] || return 0
  mkdir -p "$cache/builds"
  exec 9>"$cache/lock"
  if ! flock --nonblock 9; then
    echo "waiting for another run that uses $cache"
    flock 9
  fi

  local key
  key=$({ cat Cargo.lock && rustc -vV && echo "${RUSTFLAGS-}"; } | sha256sum)
  export CARGO_TARGET_DIR=$cache/builds/${key:0:16}
  if [[ -d $CARGO_TARGET_DIR ]]; then
    echo "== dependencies are kept in $CARGO_TARGET_DIR"
  else
    echo "== dependencies are not built yet; they go to $CARGO_TARGET_DIR"
    mkdir "$CARGO_TARGET_DIR"
    # Cargo marks only the folders that it creates. Backup programs skip a marked folder.
    echo "Signature: 8a477f597d28d172789f06886806bc55" >"$CARGO_TARGET_DIR/CACHEDIR.TAG"
  fi
  remove_artefacts_of_another_clone
  remove_old_build_folders
}

# Cargo compares the times of source files, not their contents, so it could take the artefacts of another clone for fresh.
remove_artefacts_of_another_clone() {
  # The path alone does not identify a clone, because a new clone may replace an older one.
  mkdir -p target
  [[ -s target/clone-id ]] || echo "$EPOCHREALTIME $$" >target/clone-id
  local clone profile record=$CARGO_TARGET_DIR/clone
  clone="$PWD $(<target/clone-id)"
  if [[ ! -f $record || $(<"$record") != "$clone" ]]; then
    for profile in dev release sim; do
      cargo clean --workspace --locked --quiet --profile "$profile"
    done
    rm -rf "$CARGO_TARGET_DIR/tmp"
    echo "$clone" >"$record"
  fi
}

remove_old_build_folders() {
  touch "$CARGO_TARGET_DIR"
  find "$cache/builds" -mindepth 1 -maxdepth 1 ! -samefile "$CARGO_TARGET_DIR" -printf '%T@ %p\0' |
    sort -zrn | tail -zn +"$MAX_BUILD_FOLDERS" | cut -zd ' ' -f 2- | xargs -0 rm -rf
}

build() {
  cargo test --workspace --locked --no-run
}
