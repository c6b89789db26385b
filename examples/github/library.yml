# Needs a clone of Leasehold as the submodule .github/leasehold; see docs/ci.md.
name: Verify the lock library

on:
  schedule:
    - cron: "0 3 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  library:
    runs-on: ubuntu-latest
    strategy:
      fail-fast: false
      matrix:
        job: [check, seeds, validate]
    steps:
      - uses: actions/checkout@v5
        with:
          submodules: true

      - uses: ./.github/leasehold
        with:
          install-only: true

      - if: ${{ matrix.job == 'validate' }}
        run: sudo apt-get update -qq && sudo apt-get install -y -qq redis-server

      # The seeds differ each night. A failure prints the commands that replay it, and saves its reduced run.
      - run: .github/leasehold/.ci/library leasehold ${{ matrix.job }}

      - uses: actions/upload-artifact@v6
        if: ${{ !cancelled() }}
        with:
          name: library-${{ matrix.job }}
          path: leasehold-results
