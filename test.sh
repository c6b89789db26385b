#!/usr/bin/env bash
# Runs tests, and installs the programs that they need. tests/groups.txt says which tests are quick.
set -euo pipefail
cd "$(dirname "$0")"

usage() {
    cat <<'END'
usage: ./test.sh          the quick tests of every crate, and a real run of every command
       ./test.sh --all    also the slow ones, and those with other languages, programs and server versions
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
export RUSTC_WRAPPER=${RUSTC_WRAPPER:-$PWD/.ci/rustc}

cargo_test() {
    cargo test --release --locked --no-fail-fast --workspace --exclude leasehold-benches \
        --features leasehold/metrics "$@"
}

if [[ " $* " == *" --list "* ]]; then
    cargo_test -- "$@"
    exit
fi

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cargo_test --no-run

# `list [OPTION...]` prints the names of tests. Those in the documentation are left out: they are all quick.
list() { cargo_test --quiet --tests -- --list "$@" | sed -n 's/: test$//p'; }

# `among GROUP...` keeps the names of the tests in these groups.
among() {
    awk -v groups=" $* " '
        NR == FNR && /^\[/ { is_wanted = index(groups, " " substr($1, 2, length($1) - 2) " "); next }
        NR == FNR { if (is_wanted && /^[^#]/) pattern = pattern "|" $0; next }
        pattern && $0 ~ "^(" substr(pattern, 2) ")"' tests/groups.txt -
}

# `except FILE` drops the names that are in the file.
except() { grep -vxFf "$1" || true; }

list "$@" >"$work/chosen"
among slow external <"$work/chosen" >"$work/rest"
case $mode in
quick) cp "$work/rest" "$work/left-out" ;;
rest) except "$work/rest" <"$work/chosen" >"$work/left-out" ;;
*) : >"$work/left-out" ;;
esac
except "$work/left-out" <"$work/chosen" | among "$missing" >"$work/skipped"

if [ "$mode" = quick ]; then
    export LEASEHOLD_QUICK_TESTS=1
elif [ -n "$(among external <"$work/chosen")" ] && ! tests/get_servers.sh; then
    [ "${REQUIRE_ALL:-}" != 1 ] || exit 1
    echo "tests on missing servers are skipped"
fi

arguments=(-- "$@")
[ "$mode" != rest ] || arguments=(--tests "${arguments[@]}")
[ "$mode" = named ] || arguments+=(--exact)
while read -r name; do arguments+=("--skip=$name"); done < <(cat "$work/left-out" "$work/skipped")
status=0
cargo_test "${arguments[@]}" 2>&1 | tee "$work/log" || status=$?

echo
sed -n 's/^test \(.*\) \.\.\. ignored, \(.*\)/not run here: \1 (\2)/p' "$work/log"
for program in $missing; do
    among "$program" <"$work/skipped" | sed "s/.*/SKIPPED: & ($program is missing)/" >>"$work/log"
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
    list --ignored >"$work/nightly"
    echo "./test.sh --all adds $(except "$work/nightly" <"$work/rest" | grep -c '') tests: long searches and runs," \
        "five more server versions, lock libraries"
    echo "in Go, Node and Python, the last release, PostgreSQL and Chromium."
fi
exit $status
