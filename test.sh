#!/bin/sh
# Runs all tests, or those whose name contains NAME: `./test.sh [NAME]`. Installs missing programs.
set -eu
cd "$(dirname "$0")"

missing=
for program in redis-server z3; do
    command -v "$program" >/dev/null 2>&1 || missing="$missing $program"
done
if [ -n "$missing" ]; then
    echo "missing:$missing; installing with apt-get"
    if [ "$(id -u)" -eq 0 ]; then sudo=; else sudo=sudo; fi
    $sudo apt-get update -qq
    # The packages have the names of the programs.
    $sudo env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq $missing
fi

# Some tests also run on other versions. The script says which are not available.
if ! ./tests/get_servers.sh; then
    [ "${REQUIRE_ALL:-}" != 1 ] || exit 1
    echo "tests on missing servers are skipped"
fi

# Many tests only wait for servers most of the time.
export RUST_TEST_THREADS="${RUST_TEST_THREADS:-$(($(nproc) * 2))}"

# `servers` adds the commands for real servers to the program `leasehold`.
cargo test --release --locked --workspace --exclude leasehold-benches --features servers,leasehold/metrics -- "$@"
