# shellcheck shell=bash
# How ./test.sh, .ci/run and .ci/nightly build and select tests. They read this file from the root of the repository.

# `cargo_test PROFILE [OPTION...]`. Every call selects the same packages, so that all share their builds.
cargo_test() {
    RUSTC_WRAPPER=${RUSTC_WRAPPER:-$PWD/.ci/rustc} cargo test --locked --no-fail-fast --workspace \
        --exclude leasehold-benches --features leasehold/metrics --profile "$@"
}

# `patterns GROUP...` prints the lines of these groups in tests/groups.txt.
patterns() {
    awk -v groups=" $* " '
        /^\[/ { is_wanted = index(groups, " " substr($1, 2, length($1) - 2) " "); next }
        is_wanted && /^[^#]/' tests/groups.txt
}
