# shellcheck shell=bash
# Runs the steps of scripts/test and scripts/explore, and reports their times and failures.

scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
touch "$scratch/times" "$scratch/failures"

# duration SECONDS NAME
duration() {
  printf '%4d:%02d  %s\n' $(($1 / 60)) $(($1 % 60)) "$2"
}

# Prints each failed test in a log with its panics, because the logs of the nodes bury them.
failed_tests() {
  awk '
    /^---- .* stdout ----$/ { print "FAILED " $2; left = 0; is_failure = 1; next }
    /^failures:$/ { left = 0; is_failure = 0 }
    /^(stack backtrace:|note: run with|--- )/ { left = 0 }
    /^thread .* panicked at/ && is_failure && is_failure++ <= 3 { left = 8 }
    left-- > 0 || /^again: |^minimal failing input|^note: test did not panic|process didn.t exit successfully/ {
      print "    " substr($0, 1, 400)
    }
  ' "$1"
}

# step NAME COMMAND...: runs the command, and notes its time and any failure.
step() {
  local name=$1 began=$SECONDS log=$scratch/$1.log
  shift
  printf '\n== %s\n' "$name"
  if ! "$@" 2>&1 | tee "$log"; then
    {
      printf '\nThe step "%s" has failed:\n' "$name"
      failed_tests "$log" | grep -a . || tail -n 40 "$log"
    } >>"$scratch/failures"
  fi
  duration $((SECONDS - began)) "$name" | tee -a "$scratch/times"
}

has_failed() {
  [ -s "$scratch/failures" ]
}

# Prints the report, and exits with 1 if a step has failed.
finish() {
  printf '\n== minutes and seconds\n'
  cat "$scratch/times"
  duration $SECONDS "in all"
  cat "$scratch/failures"
  has_failed && exit 1
  exit 0
}
