#!/bin/sh
# Runs all tests, or those whose name contains NAME: `./test.sh [NAME]`. Installs missing programs.
# With REQUIRE_ALL=1, a test that would be skipped fails.
set -eu
cd "$(dirname "$0")"

missing=
for program in redis-server z3; do
    command -v "$program" >/dev/null 2>&1 || missing="$missing $program"
done
if [ -n "$missing" ]; then
    if ! command -v apt-get >/dev/null 2>&1; then
        echo "The tests need these programs in PATH:$missing. Install them, for instance with"
        echo "\`brew install redis z3\` or \`dnf install redis z3\`, and run this again."
        exit 1
    fi
    echo "missing:$missing; installing with apt-get"
    if [ "$(id -u)" -eq 0 ]; then sudo=; else sudo=sudo; fi
    $sudo apt-get update -qq
    # The packages have the names of the programs.
    # shellcheck disable=SC2086
    $sudo env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq $missing
fi

# Some tests also run on other versions. The script says which are not available.
if ! ./tests/get_servers.sh; then
    [ "${REQUIRE_ALL:-}" != 1 ] || exit 1
    echo "tests on missing servers are skipped"
fi

# Many tests only wait for servers most of the time.
export RUST_TEST_THREADS="${RUST_TEST_THREADS:-$(($(getconf _NPROCESSORS_ONLN) * 2))}"

export RUSTC_WRAPPER="${RUSTC_WRAPPER:-$PWD/.ci/rustc}"

log=$(mktemp)
trap 'rm -f "$log" "$log.status"' EXIT
{
    status=0
    cargo test --release --locked --no-fail-fast --workspace --exclude leasehold-benches \
        --features leasehold/metrics -- "$@" 2>&1 || status=$?
    echo $status >"$log.status"
} | tee "$log"

echo
sed -n 's/^test \(.*\) \.\.\. ignored, \(.*\)/not run here: \1 (\2)/p' "$log"
sed -n 's/^test \(.*\) \.\.\. FAILED$/FAILED: \1/p' "$log"
grep -o 'SKIPPED: .*' "$log" | sort -u
skipped=$(grep -o 'SKIPPED: [^ ]*' "$log" | sort -u | wc -l)
awk -v skipped="$skipped" '/^test result: / { passed += $4; failed += $6 }
    END { printf "%d passed, %d failed, %d skipped\n", passed, failed, skipped; exit passed == 0 }' "$log" || {
    echo "no test has run"
    exit 1
}
exit "$(cat "$log.status")"
