# shellcheck shell=bash
# How ./test.sh and .ci/crate select tests. They set Cargo's options in `packages` and `targets`.
packages=() targets=()

cargo_test() { cargo test --locked --no-fail-fast "${packages[@]}" "$@"; }

# `count_tests OPTION...`
count_tests() { cargo_test --quiet "${targets[@]}" -- --list "$@" | grep -c ': test$' || true; }

# `select_tests --ignored|--include-ignored OPTION...` sets `ignored` to one of these two, and `filters` to the other
# options. The nightly tests are left out, unless the options ask for ignored tests or match no others.
# shellcheck disable=SC2034
select_tests() {
    local option is_asked=
    # Bash 3 takes an empty array for an unset one, so `filters` begins with a filter that skips nothing.
    ignored=$1 filters=('--skip= ')
    for option in "${@:2}"; do
        case $option in
        --ignored | --include-ignored) ignored=$option is_asked=yes ;;
        *) filters+=("$option") ;;
        esac
    done
    [ -z "$is_asked" ] || return 0
    local all others
    all=$(count_tests "$ignored" "${filters[@]}")
    others=$(count_tests "$ignored" "${filters[@]}" --skip nightly)
    if [ "$others" != 0 ] && [ "$others" != "$all" ]; then
        echo "$((all - others)) nightly tests are left out; --include-ignored adds them"
        filters+=(--skip nightly)
    fi
}
