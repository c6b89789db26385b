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
        include:
          - { runner: ubuntu-22.04, target: x86_64-unknown-linux-gnu }
          - { runner: ubuntu-22.04-arm, target: aarch64-unknown-linux-gnu }
          # The commands for servers are tested only on Linux.
          - { runner: macos-latest, target: aarch64-apple-darwin, options: --no-default-features }
          - { runner: windows-latest, target: x86_64-pc-windows-msvc, options: --no-default-features }
    runs-on: ${{ matrix.runner }}
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/checkout@v5

      - name: Build and try the program
        env:
          CARGO_PROFILE_RELEASE_STRIP: symbols
        run: |
          cargo install --locked --path cli --root leasehold ${{ matrix.options }}
          leasehold/bin/leasehold check

      - name: Pack it
        run: |
          leasehold/bin/leasehold man leasehold/share/man/man1
          cp README.md CHANGELOG.md LICENSE-* leasehold
          tar --exclude '.crates*' -czf "leasehold-$GITHUB_REF_NAME-${{ matrix.target }}.tar.gz" leasehold

      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.target }}
          path: "*.tar.gz"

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
          sha256sum ./*.tar.gz >SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --generate-notes ./*.tar.gz SHA256SUMS
