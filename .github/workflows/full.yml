# Every night: the long checks, and the advisories of the dependencies, which appear without a commit.
# .ci/check-list fails if a step of .ci/list is missing here.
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
    name: ${{ matrix.name }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - name: code
            arguments: --no-skip cases seeds core mutants planted ignored fuzz openid
          - name: neighbours
            arguments: --no-skip upgrade rolls members clients scim pbx package returns day
          - name: faults
            arguments: --no-skip size edge faults chaos sites half_alive overload
          # Skipped unless the repository's variable PROTOS_URL names the archive of the suite, whose licence keeps it out of the repository.
          - name: protos
            arguments: protos
    runs-on: ubuntu-24.04
    # The PBXs and softphones are Debian's, and their scenarios create namespaces.
    container:
      image: rust:1.100-bookworm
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
          node-version: 26
      - uses: actions/cache@v4
        with:
          path: |
            ${{ env.CI_CACHE }}
            /usr/local/cargo/registry
          key: full-${{ matrix.name }}-1.100-${{ hashFiles('Cargo.lock', 'Cargo.toml', '.ci/install', '.ci/build.sh', '.ci/full') }}
      - name: Install Python's venv, for .ci/install
        if: matrix.name == 'neighbours'
        run: |
          apt-get update
          apt-get install --yes --no-install-recommends python3-venv
      - name: Download the PROTOS suite
        if: matrix.name == 'protos' && vars.PROTOS_URL != ''
        env:
          URL: ${{ vars.PROTOS_URL }}
        run: |
          curl --fail --silent --show-error --location --output /tmp/protos.tar "$URL"
          echo PROTOS=/tmp/protos.tar >>"$GITHUB_ENV"
      - run: .ci/full ${{ matrix.arguments }}
      - name: Keep only the dependencies for the cache
        if: matrix.name != 'protos' || vars.PROTOS_URL != ''
        run: for folder in "$CI_CACHE"/builds/*; do for profile in dev release sim; do cargo clean --workspace --profile "$profile" --target-dir "$folder"; done; done
      - name: Keep the inputs that the fuzzer found
        if: failure() && matrix.name == 'code'
        uses: actions/upload-artifact@v4
        with:
          name: fuzz-findings
          path: tests/fuzz/artifacts
          if-no-files-found: ignore

  kubernetes:
    # The runner has Docker, kind, kubectl, helm and buildah.
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    env:
      RUSTUP_TOOLCHAIN: "1.100"
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
          # The image and the chart of the last release are built from the history.
          fetch-depth: 0
      - name: Install Rust
        run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --no-self-update
      - name: Install micromamba
        uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: Install the programs for backups to S3
        run: |
          sudo apt-get update
          sudo apt-get install --yes --no-install-recommends age rclone
          micromamba create --quiet --yes --prefix "$RUNNER_TEMP/minio" --channel conda-forge minio-server
          sudo ln -s "$RUNNER_TEMP/minio/bin/minio" /usr/local/bin/
      - name: Build the images, and start the cluster
        run: |
          .ci/kind up "$RUNNER_TEMP/kind"
          cat "$RUNNER_TEMP/kind/env" >>"$GITHUB_ENV"
      - name: Build the example billing server
        run: |
          cargo build --locked -p auth-adapter --example billing
          echo "BILLING=$PWD/target/debug/examples/billing" >>"$GITHUB_ENV"
      - name: Keep apt from starting Kamailio, which would take port 5060 from the test's Kamailio
        run: sudo systemctl mask kamailio.service
      - run: .ci/full --no-skip kubernetes provider

  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    env:
      RUSTUP_TOOLCHAIN: "1.100"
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
