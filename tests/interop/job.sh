#!/usr/bin/env bash
# Makes a job for `leasehold test` out of a step program. README.md describes the steps.
#
#     job.sh LOG 'STEP...' PROGRAM KEY TTL_MS OPTION
set -euo pipefail
log=$1
read -ra steps <<<"$2"
IFS=, read -ra urls <<<"$REDIS_URLS"
shift 2

coproc program { exec "$@" "${urls[@]}"; }
echo --- >>"$log"
has_failed=false

work() {
    echo work
    sleep 0.1
}

report() {
    read -r answer <&"${program[0]}"
    echo "$1: $answer" >>"$log"
    echo "$1: $answer"
    [ "$answer" = ok ] || has_failed=true
}

for step in "${steps[@]}"; do
    case $step in
    work)
        $has_failed || work
        ;;
    work-until-joined)
        echo join >&"${program[1]}"
        # A prompt answer comes during these steps, so undisturbed jobs are equally long on a busy machine too.
        for _ in {1..5}; do work; done
        until read -rt 0 <&"${program[0]}"; do work; done
        report join
        ;;
    *)
        echo "$step" >&"${program[1]}"
        report "$step"
        # Without a lock, there is nothing to renew or release.
        if [ "$step" = acquire ] && $has_failed; then break; fi
        ;;
    esac
done
