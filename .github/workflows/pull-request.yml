name: Pull request

on:
  pull_request:
  # A pull request can read the caches of main, but not those of other pull requests.
  push:
    branches: [main]

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  ci:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    # .ci/run installs Debian's packages as root. Tests of `run` need an init process that reaps orphans.
    container:
      image: rust:1.100-bookworm
      options: --init --shm-size 1g
    steps:
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"

      # The tests of upgrades build the last release from the history.
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false

      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          cache: false

      - uses: actions/setup-node@v5
        with:
          node-version: 26

      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none

      # Debian's Python and Java are too old.
      - name: Install Python, Java and Maven
        run: |
          micromamba create -y -q -p /opt/languages -c conda-forge "python=$(cat .python-version)" openjdk=25 maven
          echo /opt/languages/bin >>"$GITHUB_PATH"

      # Only Cargo's own builds are kept. The servers and linters in target/ are installed again.
      - uses: actions/cache@v5
        with:
          path: |
            /usr/local/cargo/registry
            target/debug/build
            target/debug/interop/rslock
            target/tmp/*/target
          key: rust-1.100-${{ hashFiles('Cargo.lock', 'Cargo.toml', '.cargo/config.toml') }}

      - run: .ci/run

  action:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false

      - uses: ./
        with:
          check: cli/tests/released/b36f5d9/leasehold.toml
