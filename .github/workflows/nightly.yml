name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  nightly:
    strategy:
      fail-fast: false
      matrix:
        stage: [
          lint, api, search, large-search, seeds, agreement, guarantees, exclusion, reductions, upgrades, jobs, laws,
          test-1, test-2, commands-1, commands-2, without-servers, card-lint, card-1, card-2, clocks, copies, compare-1,
          compare-2, services-1, services-2, clients, races-1, races-2, races-3, playground, slurm, packages, wheel,
          audit
          ]
    runs-on: ubuntu-latest
    timeout-minutes: 60
    # As for pull requests. The test on Slurm also creates network namespaces.
    container:
      image: rust:1.95-bookworm
      options: --init --shm-size 1g ${{ matrix.stage == 'slurm' && '--privileged' || '' }}
    steps:
      - name: Install Python, Java and Maven
        run: |
          apt-get update -qq
          apt-get install -y -qq --no-install-recommends default-jdk-headless maven python3-venv shellcheck
          git config --global --add safe.directory "$GITHUB_WORKSPACE"

      # The tests of upgrades build earlier versions from the history.
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false

      - uses: actions/setup-go@v6
        with:
          go-version: "1.26"
          cache: false

      - uses: actions/setup-node@v5
        with:
          node-version: 20

      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none

      - run: .ci/nightly ${{ matrix.stage }}
        timeout-minutes: 45

  # The whole program has dependencies in C, so only a Mac can show that it compiles for one.
  macos:
    runs-on: macos-latest
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false

      - uses: dtolnay/rust-toolchain@1.95.0

      - run: cargo run --locked -- check
