# Needs a clone of Leasehold as the submodule .github/leasehold; see docs/ci.md.
name: Simulate the lock on many machines

on:
  schedule:
    - cron: "0 3 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v5
        with:
          submodules: true

      - uses: ./.github/leasehold
        with:
          install-only: true

      # All shards and the merge need the same build.
      - run: mkdir bin && cp "$(command -v leasehold)" bin

      - uses: actions/upload-artifact@v6
        with:
          name: program
          path: bin/leasehold

  shard:
    needs: build
    runs-on: ubuntu-latest
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4, 5, 6, 7, 8]
    steps:
      - uses: actions/checkout@v5

      - uses: actions/download-artifact@v7
        with:
          name: program

      # Exit code 1 is a violation, which the merge reports.
      - name: Simulate
        env:
          INDEX: ${{ matrix.shard }}
          COUNT: ${{ strategy.job-total }}
        run: |
          chmod +x leasehold
          ./leasehold sim lock.toml --seeds 0..20000000 --for 5h --shard "$INDEX/$COUNT" --json >"$INDEX.json" || [ $? -eq 1 ]

      - uses: actions/upload-artifact@v6
        if: ${{ always() }}
        with:
          name: shard-${{ matrix.shard }}
          path: ${{ matrix.shard }}.json

  merge:
    needs: shard
    if: ${{ !cancelled() }}
    runs-on: ubuntu-latest
    steps:
      - uses: actions/download-artifact@v7
        with:
          merge-multiple: true

      - name: Merge
        run: |
          chmod +x leasehold
          ./leasehold merge ./*.json --junit results/sim.xml --save results

      - uses: actions/upload-artifact@v6
        if: ${{ !cancelled() }}
        with:
          name: results
          path: results
