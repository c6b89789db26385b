#!/bin/sh
# Downloads the servers that tests run on, besides the installed redis-server, into target/servers:
# `get_servers.sh [NAME...]`. Needs micromamba and Debian's apt-get, and installs nothing. Exits with 1
# unless every server is there in its pinned version.
set -eu
cd "$(dirname "$0")/.."

# Name, version and source. conda-forge keeps old builds, and a Debian release keeps its versions.
pinned="\
redis-6.2 6.2.6 conda_forge
redis-8.0 8.0.2 debian_13
redis-8.6 8.6.2 conda_forge
valkey-server 8.1.1 debian_13
valkey-9.1 9.1.0 conda_forge"

mkdir -p target/servers
servers=$PWD/target/servers
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# Each source is called with PRODUCT VERSION DIRECTORY, and creates DIRECTORY/bin/PRODUCT-server.
conda_forge() {
    micromamba create -y -q -p "$3" --override-channels -c conda-forge "$1-server==$2"
}

# Uses the mirror of this system, but not its package lists. The server gets its own libraries, so it also
# runs on older systems.
debian_13() {
    apt=$work/apt-$1
    mkdir -p "$apt/lists/partial" "$apt/cache/archives/partial" "$apt/sources" "$3/bin" "$3/lib"
    # shellcheck disable=SC2016
    mirror=$(apt-get indextargets --no-release-info --format '$(REPO_URI)' |
        grep -m 1 -E '://[^/]*/debian/$|/debian\.list/$') || { echo "apt has no Debian mirror" && return 1; }
    echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror trixie main" >"$apt/sources.list"
    packages="$1-tools libatomic1 libc6 libcap2 libgcc-s1 libjemalloc2 liblzf1 libssl3t64 libstdc++6 libsystemd0"
    # shellcheck disable=SC2086
    for command in update "download $(printf '%s/trixie ' $packages)"; do
        (cd "$apt" && apt-get -qq -o Dir::Etc::SourceList="$apt/sources.list" \
            -o Dir::Etc::SourceParts="$apt/sources" -o Dir::State::Lists="$apt/lists" \
            -o Dir::Cache="$apt/cache" -o APT::Sandbox::User="$(id -un)" $command) || return 1
    done
    for package in "$apt"/*.deb; do
        dpkg -x "$package" "$apt/root" || return 1
    done
    cp "$apt"/root/usr/lib/*-linux-gnu/*.so* "$3/lib" || return 1
    # In Debian, a server is the same program as its check-rdb tool.
    cp "$apt/root/usr/bin/$1-check-rdb" "$3/lib/$1-server" || return 1
    cat >"$3/bin/$1-server" <<END
#!/bin/sh
exec "$3"/lib/ld-linux-*.so.* --library-path "$3/lib" "$3/lib/$1-server" "\$@"
END
    chmod +x "$3/bin/$1-server"
}

# `has_version PROGRAM VERSION`
has_version() {
    "$1" --version 2>&1 | grep -qF " v=$2 "
}

# `download NAME VERSION SOURCE`
download() {
    has_version "$servers/$1" "$2" && return
    product=${1%-*}
    directory=$servers/$product-$2
    program=$directory/bin/$product-server
    rm -rf "$directory"
    "$3" "$product" "$2" "$directory" || return 1
    has_version "$program" "$2" || { echo "expected $2, got: $("$program" --version 2>&1)" && return 1; }
    ln -sf "$program" "$servers/$1"
}

names=$(echo "$pinned" | cut -d ' ' -f 1 | xargs)
failed=0
for name in ${*:-$names}; do
    pin=$(echo "$pinned" | grep "^$name ") || { echo "$name is unknown; use one of: $names" && exit 2; }
    # shellcheck disable=SC2086
    if ! download $pin >"$work/log" 2>&1; then
        echo "$name is not available: $(tail -n 3 "$work/log")"
        failed=1
    fi
done
exit $failed
