#!/usr/bin/env bash
# Runs `cargo test` for the workspace, and installs the programs that the tests need. A test is quick unless it has
# `#[ignore]`.
set -euo pipefail
cd "$(dirname "$0")"

usage() {
    cat <<'END'
usage: ./test.sh          the quick tests, and a real run of every command
       ./test.sh --all    also the others, among them those with other languages, programs and server versions
       ./test.sh --rest   only what --all adds
       ./test.sh NAME     any test whose name contains NAME

Further options, such as --nocapture, go to the tests. --include-ignored adds those with "nightly" in their names,
which can take very long. With REQUIRE_ALL=1, nothing may be skipped.
END
}

case ${1:-} in
'') mode=quick ;;
--all | --rest) mode=${1#--} && shift ;;
-h | --help) usage && exit ;;
*) mode=named ;;
esac

has() { command -v "$1" >/dev/null 2>&1; }

# `as_root COMMAND...`
as_root() {
    if [ "$(id -u)" -eq 0 ]; then
        "$@"
    elif has sudo; then
        echo "This needs root, so it runs: sudo $*"
        # Without a terminal, nobody could type a password.
        if [ -t 0 ]; then sudo "$@"; else sudo -n "$@"; fi
    else
        return 1
    fi
}

# `install_program NAME`. Only Debian calls the package redis-server.
install_program() {
    echo "$1 is missing; trying to install it"
    if has apt-get; then
        as_root sh -c "apt-get update -qq; DEBIAN_FRONTEND=noninteractive apt-get install -y -qq $1"
    elif has dnf; then
        as_root dnf install -y -q "${1%-server}"
    else
        has brew && brew install "${1%-server}"
    fi
}

missing=
for program in redis-server z3; do
    has $program || { install_program $program && has $program; } || missing="$missing $program"
done
if [ -n "$missing" ]; then
    echo "cannot install:$missing. The tests that need them are skipped."
    [ "${REQUIRE_ALL:-}" != 1 ] || exit 1
fi

# Many tests only wait for servers most of the time.
cores=$(getconf _NPROCESSORS_ONLN)
export RUST_TEST_THREADS=${RUST_TEST_THREADS:-$((cores * 2))}

logs=$(mktemp -d)
log=$logs/all
trap 'rm -rf "$logs"' EXIT

# shellcheck source=.ci/tests.sh
. .ci/tests.sh
packages=(--workspace)

if [[ " $* " == *" --list "* ]]; then
    cargo_test -- "$@"
    exit
fi

status=0
run() { cargo_test "$@" 2>&1 | tee -a "$log" || status=$?; }

# Prints the folder and the path of each test program, each with a zero byte at its end.
# shellcheck disable=SC2016
test_programs() {
    local runner='["sh", "-c", "printf \"%s\\000\" \"$PWD\" \"$0\""]'
    cargo_test --tests --quiet --config "target.'cfg(all())'.runner = $runner"
}

# `run_program FOLDER PROGRAM` runs one test program as Cargo would. It prints the whole output only after a failure.
run_program() {
    local name=${2##*/} output
    output=$logs/$name.log
    if (cd "$1" && CARGO_MANIFEST_DIR=$1 "$2") >"$output" 2>&1 </dev/null; then
        printf '%-28s %s\n' "${name%-*}" "$(sed -n 's/^test result: //p' "$output" | tail -n 1)"
    else
        cat "$output"
        return 1
    fi
}

# Cargo would run the test programs in turn, and leave the cores idle while one of them waits for servers.
run_side_by_side() {
    export logs
    export -f run_program
    test_programs | xargs -0 -n 2 -P "$cores" bash -c 'run_program "$@"' - || status=1
    cat "$logs"/*.log >"$log"
}

if [ "$mode" = quick ]; then
    packages+=(--exclude leasehold-benches --exclude leasehold-examples)
    cargo_test --tests --no-run
    LEASEHOLD_QUICK_TESTS=1 run_side_by_side
else
    if [ "$mode" != named ]; then mkdir -p target && cp .ci/slow-tests.toml target; fi
    # Without a target, Cargo also builds the examples, which some tests start.
    cargo_test --no-run
    targets=(--tests)
    if [ "$mode" = rest ]; then select_tests --ignored "$@"; else select_tests --include-ignored "$@"; fi
    if [ "$(count_tests --ignored "${filters[@]}")" != 0 ] && ! tests/get_servers.sh; then
        [ "${REQUIRE_ALL:-}" != 1 ] || exit 1
        echo "tests on missing servers are skipped"
    fi
    run --tests -- "$ignored" "${filters[@]}"
    run --doc -- "$@"
    if [ "$mode" = rest ]; then
        # With the program selected too, all crates get the same features, and share their builds.
        packages=(--package leasehold-cli --package leasehold-benches --package leasehold-examples)
        run --tests -- "$@"
    fi
fi

# A test counts as skipped if it says so, or if it has failed with the advice to install a missing program.
echo
awk -v missing="$missing" -v status=$status '
    BEGIN { split(missing, programs) }
    /^running [0-9]+ test/ { begun++ }
    /^test result: / { ended++; passed += $4; failed += $6; test = "" }
    /^test .* \.\.\. FAILED$/ { failures[$2] }
    /^---- .* stdout ----$/ { test = $2 }
    test in failures {
        for (n in programs) if (test in failures && index($0, "install " programs[n])) {
            delete failures[test]
            excused++
            $0 = "SKIPPED: " test " (" programs[n] " is missing)"
        }
    }
    sub(/.*SKIPPED: /, "") && !lines[$0]++ { print "SKIPPED: " $0; skipped += !tests[$1]++ }
    END {
        for (test in failures) print "FAILED: " test
        if (passed + failed == excused) { print "no test has run"; exit 1 }
        # A test program that crashes prints no result.
        failed += begun - ended - excused
        printf "%d passed, %d failed, %d skipped\n", passed, failed, skipped
        exit excused && !failed ? 0 : status
    }' "$log"
if [ "$mode" = quick ]; then
    echo "./test.sh --all adds the slow tests, the examples, five more server versions, lock libraries in Go, Node"
    echo "and Python, the last release, PostgreSQL and Chromium."
fi
