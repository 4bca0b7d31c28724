#!/usr/bin/env bash
# Runs a command of "go test -v", and ends with the first failures, which thousands of lines of passing tests would hide.
set -u -o pipefail
log=$(mktemp) || exit
trap 'rm -f "$log"' EXIT
"$@" 2>&1 | tee -i "$log" && exit # -i lets go test clean up after Ctrl-C

# last_words prints the last four messages of each failed test, without the logs of its peers.
# Nothing in the output tells a message of t.Errorf from one of t.Logf.
last_words() {
	awk '
		/^=== (RUN|CONT|NAME) / { test = $3 }
		/^ +[a-z0-9_]+\.go:[0-9]+: [^ ]/ && !/: log of / { said[test, ++count[test]] = $0 }
		/^ *--- FAIL: / { for (i = count[$3] - 3; i <= count[$3]; i++) if (i > 0) print said[$3, i] }
	' "$log"
}

first() { grep -aE -m 6 "$1" "$log" | cut -c -200; }
failures=$(
	last_words | head -n 8 | cut -c -200
	first '^[[:space:]]+(Error Trace|Error|Messages):'
	first '^ +--- FAIL'
	first '^(--- FAIL|panic:)'
)
[ -z "$failures" ] || printf 'The first failures, which the output above has in full:\n%s\n' "$failures"
exit 1
