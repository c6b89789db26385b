#!/bin/sh
# data.sh STORE setup|sum|once: what a user would write for --setup and --verify.
set -eu
store=$1

sql() {
    case $store in
    postgresql | payments) psql -XAtq "${DATABASE_URL%%\?*}?sslmode=disable" -c "$1" ;;
    mariadb) mariadb --no-defaults -N -h 127.0.0.1 -P "${MYSQL_ADDRESS#*:}" -u shop shop -e "$1" ;;
    sqlite) sqlite3 "$LEASEHOLD_STATE/shop.db" "$1" ;;
    esac
}

payments() { curl -fsS --noproxy '*' -X "$1" "$PAY_URL"; }

# `expect WHAT ACTUAL EXPECTED`
expect() {
    echo "$1: $2, expected $3"
    [ "$2" = "$3" ]
}

case $store-$2 in
file-setup) echo 0 >"$LEASEHOLD_STATE/count" ;;
file-sum) expect count "$(cat "$LEASEHOLD_STATE/count")" 2 ;;
payments-setup) payments DELETE && "$0" postgresql setup ;;
payments-once) expect charges "$(payments GET)" 1 ;;
sqlite-setup) sql "create table account (id, balance); create table entry (amount); insert into account values (1, 0)" ;;
*-setup) sql "delete from entry; delete from account; insert into account (id) values (1)" ;;
*-sum) expect "balance minus entries" "$(sql "select balance - (select coalesce(sum(amount), 0) from entry) from account")" 0 ;;
*-once) expect entries "$(sql "select count(*) from entry")" 1 ;;
*) echo "unknown check: $2" >&2 && exit 2 ;;
esac
