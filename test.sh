#!/usr/bin/env bash
# Runs tests, and installs the programs that they need. tests/groups.txt says which tests are quick, and which run on
# the optimized build. All others run with debug assertions and overflow checks.
set -euo pipefail
cd "$(dirname "$0")"

usage() {
    cat <<'END'
usage: ./test.sh          the quick tests, and a real run of every command
       ./test.sh --all    also the others, among them those with other languages, programs and server versions
       ./test.sh --rest   only what --all adds
       ./test.sh NAME     any test whose name contains NAME

Further options, such as --nocapture, go to the tests. With REQUIRE_ALL=1, nothing may be skipped.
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
export RUST_TEST_THREADS=${RUST_TEST_THREADS:-$(($(getconf _NPROCESSORS_ONLN) * 2))}

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# shellcheck source=.ci/tests.sh
. .ci/tests.sh

# In the lists below, a line is the kind of a test and its name, as in tests/groups.txt.

# `among GROUP...` keeps the tests of these groups.
among() { grep -Ef <(patterns "$@" | sed -E 's/^[^ ]+$/[^ ]+ (&)/; s/^/^/') || [ $? = 1 ]; }

# `except FILE` drops the tests that are in the file.
except() { grep -vxFf "$1" || [ $? = 1 ]; }

# `worth_optimizing` drops the tests of the examples. For those, Cargo would build every test program once more.
worth_optimizing() { grep -v '^run ' || [ $? = 1 ]; }

# `select_targets` sets `targets` to the options with which Cargo builds the tests on its input, and no others.
select_targets() {
    local kind
    targets=()
    while read -r kind; do
        case $kind in
        lib) targets+=(--lib) ;;
        main) targets+=(--bin=leasehold) ;;
        # Each of these starts a program that Cargo builds only with the other.
        cli | library) targets+=(--test=cli --test=library) ;;
        *) targets+=("--test=$kind") ;;
        esac
    done < <(cut -d ' ' -f 1 | sort -u)
}

# `list [OPTION...]` prints the tests of `targets`.
list() {
    cargo_test test --color never "${targets[@]}" -- --list "$@" >"$work/list" 2>&1 ||
        { cat "$work/list" >&2 && exit 2; }
    awk '$1 == "Running" && $2 == "unittests" { kind = $3 ~ /main\.rs$/ ? "main" : "lib" }
        $1 == "Running" && $2 != "unittests" { kind = $NF; sub(/.*\//, "", kind); sub(/-[^-]*$/, "", kind) }
        sub(/: test$/, "") { print kind, $0 }' "$work/list"
}

# `run PROFILE [OPTION...]` runs tests, and goes on if they fail.
status=0
run() { cargo_test "$@" 2>&1 | tee -a "$work/log" || status=$?; }

# `run_listed PROFILE FILE [OPTION...]` runs the tests that are in the file.
run_listed() {
    local names=() name
    [ -s "$2" ] || return 0
    # The tests of the examples start them, and Cargo builds those only if no target is named.
    ! grep -q '^run ' "$2" || cargo_test "$1" --no-run
    select_targets <"$2"
    while read -r _ name; do names+=("$name"); done <"$2"
    run "$1" "${targets[@]}" -- --exact "${names[@]}" "${@:3}"
}

if [[ " $* " == *" --list "* ]]; then
    cargo_test test -- "$@"
    exit
fi

if [ "$mode" = quick ]; then
    export LEASEHOLD_QUICK_TESTS=1
    select_targets < <(patterns quick)
else
    targets=(--tests)
fi
cargo_test test "${targets[@]}" --no-run

list "$@" >"$work/all"
list --ignored >"$work/ignored"
among slow external <"$work/all" | cat - "$work/ignored" >"$work/never-quick"
among quick <"$work/all" | except "$work/never-quick" >"$work/quick"
case $mode in
quick) cp "$work/quick" "$work/chosen" ;;
rest) except "$work/quick" <"$work/all" >"$work/chosen" ;;
*) cp "$work/all" "$work/chosen" ;;
esac

# Without this check, a test that was renamed would silently leave the quick ones.
if [ "$mode" = quick ]; then
    while read -r pattern; do
        grep -qE "^$pattern" "$work/quick" || { echo "tests/groups.txt: no quick test matches: $pattern" && exit 2; }
    done < <(patterns quick)
fi

if [ -n "$(among external <"$work/chosen")" ] && ! tests/get_servers.sh; then
    [ "${REQUIRE_ALL:-}" != 1 ] || exit 1
    echo "tests on missing servers are skipped"
fi

among "$missing" <"$work/chosen" >"$work/skipped"
except "$work/skipped" <"$work/chosen" | among slow external | worth_optimizing >"$work/optimized"
except "$work/skipped" <"$work/chosen" | except "$work/optimized" >"$work/checked"

: >"$work/log"
# The tests refuse a second --exact.
options=()
for option; do [ "$option" = --exact ] || options+=("$option"); done
run_listed test "$work/checked" ${options[@]+"${options[@]}"}
run_listed release "$work/optimized" ${options[@]+"${options[@]}"}
# For the examples in comments, Cargo reuses an optimized build, but would repeat half of the other.
if [ -s "$work/optimized" ]; then
    run release --doc -- "$@"
elif [ "$mode" != quick ]; then
    run test --doc -- "$@"
fi

echo
sed -n 's/^test \(.*\) \.\.\. ignored, \(.*\)/not run here: \1 (\2)/p' "$work/log"
for program in $missing; do
    among "$program" <"$work/skipped" | sed "s/[^ ]* \(.*\)/SKIPPED: \1 ($program is missing)/" >>"$work/log"
done
sed -n 's/.*\(SKIPPED: \)/\1/p' "$work/log" | sort -u | tee "$work/skips"
sed -n 's/^test \(.*\) \.\.\. FAILED$/FAILED: \1/p' "$work/log"
skipped=$(cut -d ' ' -f 2 "$work/skips" | sort -u | wc -l)
awk -v skipped="$skipped" '/^test result: / { passed += $4; failed += $6 }
    END { printf "%d passed, %d failed, %d skipped\n", passed, failed, skipped; exit passed + failed == 0 }' "$work/log" || {
    echo "no test has run"
    exit 1
}
if [ "$mode" = quick ]; then
    echo "./test.sh --all adds the other tests of each command, the examples, long searches and runs, five more"
    echo "server versions, lock libraries in Go, Node and Python, the last release, PostgreSQL and Chromium."
fi
exit $status
