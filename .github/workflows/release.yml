name: Release

on:
  push:
    tags: ["v*"]
  # A rehearsal before a tag: it builds and tries all packages, and drafts no release.
  workflow_dispatch:

permissions:
  contents: read

jobs:
  build:
    strategy:
      matrix:
        # A program needs the glibc that it was built with, so Linux builds in a container with an old one.
        include:
          - runner: ubuntu-24.04
            container: quay.io/pypa/manylinux_2_28_x86_64
          - runner: ubuntu-24.04-arm
            container: quay.io/pypa/manylinux_2_28_aarch64
          - runner: macos-latest
          - runner: windows-latest
    runs-on: ${{ matrix.runner }}
    container: ${{ matrix.container }}
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/checkout@v5

      - name: Prepare the container
        if: matrix.container
        run: |
          echo /opt/python/cp315-cp315/bin >>"$GITHUB_PATH"
          git config --global --add safe.directory "$GITHUB_WORKSPACE"

      - uses: dtolnay/rust-toolchain@1.100.1

      - name: Build the packages
        env:
          CARGO_PROFILE_RELEASE_STRIP: symbols
        run: ./package.sh

      # The name of the archive has the program's version, which must be that of the tag.
      - name: Try the archive
        run: |
          [ "$GITHUB_REF_TYPE" != tag ] || ls target/dist/leasehold-"$GITHUB_REF_NAME"-*.tar.gz
          tar -xzf target/dist/*.tar.gz
          leasehold/bin/leasehold check
          leasehold/bin/leasehold sim --seeds 0..20000

      - name: Try the wheel
        if: runner.os != 'Windows'
        run: |
          python3 -m venv venv
          venv/bin/pip install --no-index target/dist/*.whl
          venv/bin/leasehold test --help

      - uses: actions/upload-artifact@v6
        with:
          name: ${{ matrix.runner }}
          path: target/dist

  # The quick tests of the commands, and that of the files of all releases, run against the program in the archive.
  test:
    needs: build
    runs-on: ubuntu-latest
    container:
      image: rust:1.100-bookworm
      options: --init --shm-size 1g
    steps:
      - uses: actions/checkout@v5

      - uses: actions/download-artifact@v7
        with:
          name: ubuntu-24.04
          path: target/dist

      - run: |
          apt-get update -qq
          apt-get install -y -qq redis-server
          tar -C target -xzf target/dist/*.tar.gz
          export LEASEHOLD_BIN="$PWD/target/leasehold/bin/leasehold"
          cargo test --locked --test cli
          cargo test --locked --test cli -- --ignored released

  publish:
    if: github.ref_type == 'tag'
    needs: test
    runs-on: ubuntu-latest
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v7
        with:
          merge-multiple: true

      - name: Draft the release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          sha256sum ./*.tar.gz ./*.whl >SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --generate-notes ./*.tar.gz ./*.whl SHA256SUMS
