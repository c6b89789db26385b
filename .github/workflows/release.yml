name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  build:
    strategy:
      matrix:
        # The oldest Ubuntu, because the program needs the glibc that it was built with.
        runner: [ubuntu-22.04, ubuntu-22.04-arm, macos-latest, windows-latest]
    runs-on: ${{ matrix.runner }}
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/checkout@v5

      - name: Build the packages
        env:
          CARGO_PROFILE_RELEASE_STRIP: symbols
        run: ./package.sh

      # The name of the archive has the program's version, which must be that of the tag.
      - name: Try the archive
        run: |
          tar -xzf target/dist/leasehold-"$GITHUB_REF_NAME"-*.tar.gz
          leasehold/bin/leasehold check

      - name: Try the wheel
        if: runner.os != 'Windows'
        run: |
          python3 -m venv venv
          venv/bin/pip install --no-index target/dist/*.whl
          venv/bin/leasehold test --help

      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.runner }}
          path: target/dist

  publish:
    needs: build
    runs-on: ubuntu-latest
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          merge-multiple: true

      - name: Draft the release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          sha256sum ./*.tar.gz ./*.whl >SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --generate-notes ./*.tar.gz ./*.whl SHA256SUMS
