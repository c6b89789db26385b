#!/bin/sh
# Downloads the servers that tests run on, besides the installed redis-server, into target/servers.
# Installs nothing. A server that is not available is skipped; the exit code is then 1.
set -eu
cd "$(dirname "$0")/.."
mkdir -p target/servers
servers=$PWD/target/servers
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# Unpacks Debian packages into $work/root: `debian SUITES PACKAGE...`. Does not change apt's lists.
debian() {
    keys=/usr/share/keyrings/debian-archive-keyring.gpg
    apt=$work/apt
    rm -rf "$apt" "$work/root"
    mkdir -p "$apt/lists/partial" "$apt/cache/archives/partial" "$apt/sources"
    for suite in $1; do
        echo "deb [signed-by=$keys] http://deb.debian.org/debian $suite main"
    done >"$apt/sources.list"
    shift
    for command in update "download $*"; do
        # shellcheck disable=SC2086
        (cd "$apt" && apt-get -qq -o Dir::Etc::SourceList="$apt/sources.list" \
            -o Dir::Etc::SourceParts="$apt/sources" -o Dir::State::Lists="$apt/lists" \
            -o Dir::Cache="$apt/cache" -o APT::Sandbox::User="$(id -un)" $command) || return 1
    done
    for package in "$apt"/*.deb; do
        dpkg -x "$package" "$work/root" || return 1
    done
}

# Moves a program from $work/root to target/servers, if it runs here: `keep NAME PROGRAM`.
keep() {
    program=$(find "$work/root" -type f -name "$2" | head -n 1)
    [ -n "$program" ] && chmod +x "$program" && mv "$program" "$servers/$1" || return 1
    "$servers/$1" --version || { rm "$servers/$1" && return 1; }
}

# Like `keep`, for a server that needs newer libraries than most systems have, so it gets its own:
# `with_libraries NAME SUITE [SUITE_OF_LIBRARIES]`.
with_libraries() {
    product=${1%-*}
    libraries="libatomic1 libc6 libcap2 libgcc-s1 libjemalloc2 liblzf1 libssl3t64 libstdc++6 libsystemd0"
    # shellcheck disable=SC2046,SC2086
    debian "$2 ${3:-}" "$product-tools/$2" $(printf "%s/${3:-$2} " $libraries) || return 1
    directory=$servers/$1-files
    rm -rf "$directory"
    mkdir "$directory"
    cp "$work"/root/usr/lib/*-linux-gnu/*.so* "$directory"
    cp "$work/root/usr/bin/$product-check-rdb" "$directory/$product-server"
    cat >"$work/root/start" <<END
#!/bin/sh
files=\$0-files
exec "\$files"/ld-linux-*.so.* --library-path "\$files" "\$files/$product-server" "\$@"
END
    keep "$1" start || return 1
    if ! "$servers/$1" --version | grep -qF "v=${1#*-}."; then
        rm "$servers/$1"
        echo "Debian $2 has another version now"
        return 1
    fi
}

# In Debian, a server is the same program as its check-rdb tool.
download() {
    case $1 in
    valkey-server) debian bookworm-backports valkey-tools && keep "$1" valkey-check-rdb ;;
    valkey-9.1) with_libraries "$1" sid ;;
    redis-8.0) with_libraries "$1" trixie ;;
    redis-8.6) with_libraries "$1" experimental sid ;;
    esac
}

failed=0
for server in valkey-server valkey-9.1 redis-8.0 redis-8.6; do
    [ -e "$servers/$server" ] && continue
    if ! download $server >"$work/log" 2>&1; then
        echo "$server is not available, so tests on it are skipped: $(tail -n 1 "$work/log")"
        failed=1
    fi
done
exit $failed
