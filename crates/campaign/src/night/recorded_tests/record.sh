#!/bin/sh
# Records each scenario on a correct broker, and on one that empties a log.
# Usage: record.sh HIGHWATER [NAME]
set -eu
program=$(realpath "$1")
here=$(realpath "$(dirname "$0")")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

only=${2:-}

record() { # NAME EXIT_CODE COMMAND_BEFORE_EACH_START SCENARIO
  [ "${only:-$1}" = "$1" ] || return 0
  printf '#!/bin/sh\n(cd "${3%%/*}/../data" && %s)\nexec %s "$@"\n' "$3" "$program" >build
  chmod +x build
  cp "$here/$4" .
  code=0
  "$program" scenario run "$4" --system highwater@./build --seed 1 --quiet || code=$?
  [ "$code" = "$2" ]
  zstd -19 --quiet --force results/latest/history.jsonl -o "$here/$1.jsonl.zst"
}

record valid 0 true restart.toml
record loss 1 'truncate -cs0 t-0/*.log' restart.toml
record traffic-valid 0 true traffic.toml
record traffic-loss 1 'truncate -cs0 t-0/*.log' traffic.toml
