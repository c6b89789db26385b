#!/usr/bin/env bash
# Builds the playground's static files into OUT_DIR. Needs Rust and gzip, and uses Node.js 26 if it is there.
# The page links to the manual in the parent of OUT_DIR. `docs/build.sh` builds both.
set -euo pipefail

if [ $# -ne 1 ]; then
    echo "usage: $0 OUT_DIR" >&2
    exit 2
fi
mkdir -p "$1"
out=$(cd "$1" && pwd)
cd "$(dirname "$0")/../.."

target=wasm32-wasip1
if [ ! -d "$(rustc --print target-libdir --target $target)" ]; then
    rustup target add $target
fi
cargo build --locked --profile wasm --target $target -p leasehold-playground

web=tools/playground/web
engine=${CARGO_TARGET_DIR:-target}/$target/wasm/leasehold-playground.wasm
files=("$engine" "$web"/index.html "$web"/style.css "$web"/src/*.js)

opening=$out/opening.json
if ! node $web/precompute.js "$engine" >"$opening"; then
    echo null >"$opening"
    echo "The first result was not computed, which needs Node.js 26. The page will search for it at each visit." >&2
fi

limit=1000000
size=0
for file in "${files[@]}" "$opening"; do
    size=$((size + $(gzip -c <"$file" | wc -c)))
done
if [ "$size" -ge $limit ]; then
    echo "The playground has $size bytes gzipped, and must stay under $limit." >&2
    exit 1
fi
cp "${files[@]}" "$out"
echo "Built the playground in $out: $size bytes gzipped."
