#!/bin/sh
# Records restart.toml on a correct broker, and on one that empties its log. Usage: record.sh HIGHWATER
set -eu
program=$(realpath "$1")
here=$(realpath "$(dirname "$0")")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

record() { # NAME EXIT_CODE COMMAND_BEFORE_EACH_START
  printf '#!/bin/sh\n(cd "${3%%/*}/../data" && %s)\nexec %s "$@"\n' "$3" "$program" >build
  chmod +x build
  cp "$here/restart.toml" .
  code=0
  "$program" scenario run restart.toml --system highwater@./build --seed 1 --quiet || code=$?
  [ "$code" = "$2" ]
  zstd -19 --quiet --force results/latest/history.jsonl -o "$here/$1.jsonl.zst"
}

record valid 0 true
record loss 1 'truncate -cs0 t-0/*.log'
