# shellcheck shell=bash
# How .ci/run and .ci/nightly compare written reports with the committed ones, without changing `reports`.

# `copy_reports DIR` makes two copies of the reports. Commands can then write to DIR/written.
copy_reports() {
    rm -rf "$1"
    mkdir -p "$1"
    cp -r reports "$1/committed"
    # The program that writes the reports is in the same folder.
    rm -r "$1"/committed/{Cargo.toml,src,tests}
    cp -r "$1/committed" "$1/written"
}

# `expect_same_copies DIR REPORT` fails if the copies differ, apart from the section on times in REPORT.
expect_same_copies() {
    sed -i '/^## Times/,$d' "$1"/*/"$2"
    step diff --recursive --unified --exclude='*.svg' "$1/committed" "$1/written"
    # `leasehold-reports` draws every trace, but only the pictures in git must be up to date.
    git -C reports ls-files '*.svg' | xargs -I {} cmp "$1/committed/{}" "$1/written/{}"
}
