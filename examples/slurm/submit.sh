#!/usr/bin/env bash
# Runs a campaign as a Slurm array job, and merges its shards in a job that follows.
#
#     submit.sh 16 results sim --seeds 0..100000000
#
# Every node needs the same `leasehold` in PATH, and the folder. Set partition, CPUs and time limit with
# Slurm's variables, such as SBATCH_PARTITION. SHARDS=3,7 repeats only these shards. Prints the ID of the
# merge, whose report is merged.txt and whose exit code is the verdict.
set -euo pipefail

if [ "${1:-}" = --shard ]; then
    count=$2 folder=$3
    shift 3
    result=$folder/$SLURM_ARRAY_TASK_ID.json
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

if [ $# -lt 3 ] || [[ ! $1 =~ ^[1-9][0-9]*$ ]]; then
    echo "usage: $0 SHARDS FOLDER check|sim [OPTION...]" >&2
    exit 2
fi
count=$1
mkdir -p "$2"
folder=$(realpath "$2")
shift 2
if [ -z "${SHARDS:-}" ] && compgen -G "$folder/*.json" >/dev/null; then
    echo "$folder has results already; choose another folder, or repeat some shards with SHARDS=3,7" >&2
    exit 2
fi

array=$(sbatch --parsable --job-name=leasehold --requeue --array="${SHARDS:-1-$count}" \
    --output="$folder/%a.log" "$0" --shard "$count" "$folder" "$@")
sbatch --parsable --job-name=leasehold-merge --dependency="afterany:${array%%;*}" \
    --output="$folder/merged.txt" "$0" --merge "$count" "$folder"
