# shellcheck shell=bash
# How .ci/run and .ci/nightly run their steps, one after another or side by side.

step() { printf '\n== %s\n' "$*"; "$@"; }

# `begin NAME COMMAND...` starts a step beside the next ones. `finish NAME` waits for it, and shows its output.
declare -A background
begin() {
    local name=$1
    shift
    mkdir -p target
    "$@" >"target/$name.log" 2>&1 &
    background[$name]=$!
}
finish() {
    local status=0
    wait "${background[$1]}" || status=$?
    unset "background[$1]"
    cat "target/$1.log"
    return $status
}
end_background() {
    for job in "${background[@]}"; do
        kill -- "-$job" 2>/dev/null || kill "$job" 2>/dev/null || true
    done
}
trap end_background EXIT

# For `begin`: runs a shell command only on cores that nothing else wants, so that tests keep their timing. Linux may
# share the cores between sessions first, so its session needs the low priority too.
when_idle() {
    exec setsid bash -ec "echo 19 2>/dev/null >/proc/self/autogroup || true; renice -n 19 \$\$ >/dev/null; $1"
}
