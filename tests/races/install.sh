#!/usr/bin/env bash
# install.sh NEED FOLDER: installs what a language or a store of pairs.toml needs.
set -euo pipefail
sources=$(cd "$(dirname "$0")" && pwd)/$1
mkdir -p "$2"
cd "$2"

from_debian() {
    if [ "$(dpkg -s "$@" 2>/dev/null | grep -c '^Status: .* ok installed')" != $# ]; then
        apt-get update -qq
        DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "$@"
    fi
}

case $1 in
postgresql | payments) from_debian postgresql openssl ;;
mariadb) from_debian mariadb-server-core mariadb-client-core ;;
sqlite) from_debian sqlite3 ;;
python)
    [ -x bin/pip ] || python3 -m venv .
    bin/pip install --quiet --disable-pip-version-check -r "$sources/requirements.txt"
    ;;
node)
    cp "$sources"/package*.json .
    npm ci --prefer-offline --ignore-scripts --no-audit --no-fund --loglevel=error >/dev/null
    ;;
go)
    go -C "$sources" vet -mod=readonly .
    go -C "$sources" build -mod=readonly -buildvcs=false -o "$PWD/seats" .
    ;;
java)
    rm -rf lib classes
    mvn --quiet --batch-mode --file "$sources/pom.xml" -DoutputDirectory="$PWD/lib" \
        org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies
    # The two lints that are left out concern only the libraries' own jars.
    javac -Xlint:all,-path,-classfile -Werror -proc:none -cp "lib/*" -d classes "$sources"/*.java
    ;;
esac
