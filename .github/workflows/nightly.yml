name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
    inputs:
      share:
        description: The share of the large size, from 1/7 to 7/7. By default, the day of the week chooses it.

permissions:
  contents: read

jobs:
  nightly:
    runs-on: ubuntu-latest
    timeout-minutes: 150
    # As for pull requests. The test on Slurm also creates network namespaces.
    container:
      image: rust:1.100-bookworm
      options: --init --shm-size 1g --privileged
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

      - run: .ci/nightly
        env:
          TEST_SIZE: ${{ inputs.share }}

      - uses: actions/upload-artifact@v6
        if: ${{ failure() }}
        with:
          name: library
          path: |
            leasehold-results
            target/large-search/written

  # The whole program has dependencies in C, so only a Mac can show that it compiles for one.
  macos:
    runs-on: macos-latest
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false

      - uses: dtolnay/rust-toolchain@1.100.1

      - run: cargo run --locked -- check
