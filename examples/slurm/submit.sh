#!/usr/bin/env bash
# Runs a campaign as a Slurm array job, and merges its shards in a job that follows.
#
#     submit.sh --cpus-per-task 8 16 results sim --seeds 0..100000000
#
# Every node needs the same `leasehold` in PATH, and the folder. Without --cpus-per-task, a shard gets
# Slurm's default, usually one CPU. Set partition and time limit with Slurm's variables, such as
# SBATCH_PARTITION. SHARDS=3,7 repeats only these shards. Prints the ID of the merge, whose report is
# merged.txt and whose exit code is the verdict.
set -euo pipefail

if [ "${1:-}" = --shard ]; then
    count=$2 folder=$3
    shift 3
    result=$folder/$SLURM_ARRAY_TASK_ID.json
    # Where Slurm does not bind a job to its CPUs, `sim` would use all those of the node.
    if [ "$1" = sim ] && [ -n "${SLURM_CPUS_PER_TASK:-}" ] && [[ " $* " != *" --threads"[\ =]* ]]; then
        set -- "$@" --threads "$SLURM_CPUS_PER_TASK"
    fi
    # At the time limit, Slurm sends SIGTERM. Leasehold then prints what it has, and this script keeps it.
    trap : TERM
    status=0
    # A job that is requeued may still be running on its old node, so each run has a file of its own.
    partial=$(mktemp "$result.XXXXXX")
    leasehold "$@" --shard "$SLURM_ARRAY_TASK_ID/$count" --json >"$partial" || status=$?
    chmod a+r "$partial"
    mv "$partial" "$result"
    # A violation is a result, not a failure of the job.
    exit $((status == 1 ? 0 : status))
fi

if [ "${1:-}" = --merge ]; then
    cd "$3"
    mapfile -t files < <(seq -f %.0f.json "$2")
    exec leasehold merge "${files[@]}"
fi

usage() {
    echo "usage: $0 [--cpus-per-task N] SHARDS FOLDER check|sim [OPTION...]" >&2
    echo "N and SHARDS are whole numbers from 1" >&2
    exit 2
}
is_count() { [[ $1 =~ ^[1-9][0-9]*$ ]]; }

options=(--parsable --job-name=leasehold --requeue)
[[ ${1:-} != --cpus-per-task=* ]] || set -- --cpus-per-task "${1#*=}" "${@:2}"
if [ "${1:-}" = --cpus-per-task ]; then
    is_count "${2:-}" || usage
    options+=(--cpus-per-task="$2")
    shift 2
fi
if [ $# -lt 3 ] || ! is_count "$1"; then usage; fi
count=$1
mkdir -p "$2"
folder=$(realpath "$2")
shift 2
if [ -z "${SHARDS:-}" ] && compgen -G "$folder/*.json" >/dev/null; then
    echo "$folder has results already; choose another folder, or repeat some shards with SHARDS=3,7" >&2
    exit 2
fi

array=$(sbatch "${options[@]}" --array="${SHARDS:-1-$count}" \
    --output="$folder/%a.log" "$0" --shard "$count" "$folder" "$@")
sbatch --parsable --job-name=leasehold-merge --dependency="afterany:${array%%;*}" \
    --output="$folder/merged.txt" "$0" --merge "$count" "$folder"
