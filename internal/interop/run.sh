#!/usr/bin/env bash
# Runs a command of "go test -v", and ends with the first failures, which thousands of lines of passing tests would hide.
set -u -o pipefail
log=$(mktemp) || exit
trap 'rm -f "$log"' EXIT
"$@" 2>&1 | tee -i "$log" && exit # -i lets go test clean up after Ctrl-C

first() { grep -aE -m 6 "$1" "$log" | cut -c -200; }
failures=$(
	first '^[[:space:]]+(Error Trace|Error|Messages):'
	first '^ +--- FAIL'
	first '^(--- FAIL|panic:)'
)
[ -z "$failures" ] || printf 'The first failures, which the output above has in full:\n%s\n' "$failures"
exit 1
