# shellcheck shell=bash
# The linters and the test runner that the scripts in .ci share. Each is installed at its first use, in target/ or from Debian.
repository=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)

# `from_conda NAME=VERSION` puts a program into PATH, unless one with that name is there.
from_conda() {
    local name=${1%=*}
    PATH=$repository/target/$name/bin:$PATH
    command -v "$name" >/dev/null || micromamba create -y -q -p "$repository/target/$name" -c conda-forge "$1"
}

# `from_debian PROGRAM [PACKAGE]`
from_debian() {
    local install=(apt-get install -y -qq --no-install-recommends "${2:-$1}")
    command -v "$1" >/dev/null || "${install[@]}" || { apt-get update -qq && "${install[@]}"; }
}

# `nextest OPTION...` runs tests in one queue. Many of them mostly wait for servers.
nextest() {
    from_conda cargo-nextest=0.9.132
    cargo nextest run --locked --test-threads $(($(nproc) * 3)) "$@"
}

# `python_tool ruff|mypy ARGUMENT...`
python_tool() {
    local venv=$repository/target/lint-interop/python
    local wanted=$repository/tests/interop/redis-py/requirements-lint.txt
    if ! cmp -s "$wanted" "$venv/installed"; then
        python3 -m venv "$venv"
        "$venv/bin/pip" install --quiet --disable-pip-version-check -r "$wanted"
        cp "$wanted" "$venv/installed"
    fi
    "$venv/bin/$1" "${@:2}"
}

# `lint_python [OPTION...] PATH...`
lint_python() {
    python_tool ruff format --no-cache --check "$@"
    python_tool ruff check --no-cache "$@"
}

# `check_python_types [OPTION...] PATH...`
check_python_types() {
    python_tool mypy --strict --cache-dir "$repository/target/lint-interop/mypy" "$@"
}

lint_shell() {
    from_conda shellcheck=0.11.0
    shellcheck --external-sources --source-path=SCRIPTDIR "$@"
}

# For the current directory, with the configuration of the report card.
lint_node() {
    local modules=$repository/target/card/node/node_modules
    "$repository/tests/card/run" node-redlock --build
    NODE_PATH=$modules "$modules/.bin/eslint" --max-warnings 0 .
}

# Older versions of gofmt exit with 0 even if they print a difference.
check_go_format() {
    gofmt -d "$@" | diff /dev/null -
}

# Checkstyle exits with 0 after warnings.
lint_java() {
    from_debian checkstyle
    checkstyle -c /google_checks.xml "$@" | awk '/^\[(WARN|ERROR)/ { print; failed = 1 } END { exit failed }'
}
