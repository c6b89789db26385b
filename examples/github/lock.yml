# Needs a clone of Leasehold as the submodule .github/leasehold; see docs/ci.md. It uses no secrets or
# variables, so it also runs for pull requests from forks.
name: Test the lock

on: [push, pull_request]

permissions:
  contents: read

jobs:
  lock:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v5
        with:
          submodules: true

      # Set up your language, and build once: the test runs many copies of its command at a time.
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
      - run: go test -c -o jobs.test ./jobs

      # Runs the tests of leasehold.toml, such as: command = "./jobs.test -test.v"
      - uses: ./.github/leasehold
        with:
          check: lock.toml

      - uses: actions/upload-artifact@v6
        if: ${{ !cancelled() }}
        with:
          name: lock-results
          path: |
            leasehold-results
            lock.toml
