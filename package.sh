#!/usr/bin/env bash
# Builds the program for this machine, and packs it as a wheel and as an archive with man pages and
# licences. Windows gets only the archive. Needs Rust, and for the wheel Python 3 with venv.
#
#   ./package.sh [PROFILE [DIRECTORY]]   a cargo profile, by default release; by default into target/dist
set -euo pipefail
if [ $# -gt 2 ] || [[ ${1:-} == -* ]]; then
    echo "usage: ./package.sh [PROFILE [DIRECTORY]], such as ./package.sh release target/dist" >&2
    exit 2
fi
root=$(cd "$(dirname "$0")" && pwd)
profile=${1:-release}
out=${2:-$root/target/dist}
mkdir -p "$out"
out=$(cd -- "$out" && pwd)
cd "$root"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
contents=$work/leasehold
host=$(rustc -vV | sed -n 's/^host: //p')

if [[ $host == *-windows-* ]]; then
    cargo install --locked --no-track --profile "$profile" --no-default-features --path cli --root "$contents"
else
    maturin=$(sed -n 's/^requires = \["\(.*\)"\]$/\1/p' pyproject.toml)
    python3 -m venv "$work/tools"
    "$work/tools/bin/pip" install --quiet --disable-pip-version-check --only-binary :all: "$maturin"
    "$work/tools/bin/maturin" build --profile "$profile" --out "$work"

    # The archive has the same program as the wheel.
    python3 -m zipfile --extract "$work"/*.whl "$work/wheel"
    mkdir -p "$contents/bin"
    install -m 755 "$work"/wheel/*.data/scripts/leasehold "$contents/bin"
fi

version=$("$contents/bin/leasehold" -V | cut -d ' ' -f 2)
"$contents/bin/leasehold" man "$contents/share/man/man1" >/dev/null
cp README.md CHANGELOG.md LICENSE-* "$contents"
tar -C "$work" -czf "$work/leasehold-v$version-$host.tar.gz" leasehold

shopt -s nullglob
for package in "$work"/*.{whl,tar.gz}; do
    mv "$package" "$out"
    echo "$out/${package##*/}"
done
