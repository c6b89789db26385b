#!/bin/sh
# Builds the manual and the playground into target/site, as static files: `docs/build.sh [--manual-only]`.
# Needs Python 3. Installs mdBook in target/ with micromamba, unless its version is in PATH.
set -eu
cd "$(dirname "$0")/.."

case "$*" in
"") playground=--playground ;;
--manual-only) playground= ;;
*)
    echo "usage: docs/build.sh [--manual-only]" >&2
    exit 2
    ;;
esac

version=0.5.2
tools=$PWD/target/mdbook-$version
PATH=$tools/bin:$PATH
if [ "$(mdbook --version 2>/dev/null)" != "mdbook v$version" ]; then
    if ! command -v micromamba >/dev/null; then
        echo "The manual needs mdBook $version. Install micromamba, or run: cargo install --locked mdbook@$version" >&2
        exit 1
    fi
    micromamba create -y -p "$tools" -c conda-forge "mdbook=$version"
fi

rm -rf target/manual
python3 docs/collect.py target/manual ${playground:+"$playground"}
if [ -n "$playground" ]; then
    # Its header links every page to the playground.
    export MDBOOK_OUTPUT__HTML__THEME=docs/theme
fi
mdbook build
if [ -n "$playground" ]; then
    tools/playground/build.sh target/site/playground
fi
echo "To read it: python3 -m http.server --bind 127.0.0.1 --directory target/site"
