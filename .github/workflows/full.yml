# Every night: the long checks, and the advisories of the dependencies, which appear without a commit.
name: Full

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  full:
    runs-on: ubuntu-24.04
    # The PBXs and softphones are Debian's, and their scenarios create namespaces.
    container:
      image: rust:1.95-bookworm
      options: --privileged --init --shm-size 2g
    timeout-minutes: 240
    env:
      CI_CACHE: /var/cache/vedette-ci
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
          # The last release is built from the history.
          fetch-depth: 0
      - name: Let git read the checkout, which belongs to another user
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/setup-node@v5
        with:
          node-version: 22
      - uses: actions/cache@v4
        with:
          path: |
            ${{ env.CI_CACHE }}
            /usr/local/cargo/registry
          key: full-1.95-${{ hashFiles('Cargo.lock', 'Cargo.toml', '.ci/install', '.ci/build.sh', '.ci/full') }}
      - run: .ci/full
      - name: Keep only the dependencies for the cache
        run: for folder in "$CI_CACHE"/builds/*; do for profile in dev release sim; do cargo clean --workspace --profile "$profile" --target-dir "$folder"; done; done
      - name: Keep the inputs that the fuzzer found
        if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: fuzz-findings
          path: tests/fuzz/artifacts
          if-no-files-found: ignore

  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    env:
      RUSTUP_TOOLCHAIN: "1.95"
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Install Rust
        run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --no-self-update
      - name: Install micromamba, for .ci/install
        uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: .ci/install lints
      - name: Check the advisories
        run: |
          . .ci/tools.sh
          cargo deny check advisories
