# shellcheck shell=bash
# What the checks in this folder share. scripts/try-packages and scripts/try-chart run them.
set -Eeuo pipefail
trap 'echo "${BASH_SOURCE[0]}:$LINENO: failed: $BASH_COMMAND" >&2' ERR

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
checkout=$(cd "$here/../.." && pwd)

# Writes the example of the testing page whose first line is a comment with this file name.
copy_example() {
  awk -v name="$1" '/^```/ { inside = 0 } NF == 2 && $2 == name { inside = 1 } inside' \
    "$checkout/docs/use/testing.md" >"$1"
  test -s "$1"
}

# Repeats a command until it succeeds. After two minutes, it shows why the command fails.
eventually() {
  local deadline=$((SECONDS + 120))
  while [ $SECONDS -lt $deadline ]; do
    if "$@" >/dev/null 2>&1; then return 0; fi
    sleep 0.5
  done
  "$@"
}

# prints TEXT COMMAND...: succeeds if the command's output or error contains the text.
prints() {
  local output
  output=$("${@:2}" 2>&1 || true)
  if [[ $output != *"$1"* ]]; then
    echo "expected \"$1\" in: $output" >&2
    return 1
  fi
}

# Installs a minimal Debian in $root. Arguments go to debootstrap.
bootstrap_debian() {
  root=$(mktemp -d)
  trap 'rm -rf --one-file-system "$root"' EXIT
  chmod 755 "$root"
  unshare --mount debootstrap --variant minbase "$@" bookworm "$root" http://deb.debian.org/debian >/dev/null
}

# Runs a command in $root. Its processes and mounts end with it.
in_debian() {
  unshare --pid --kill-child --mount-proc="$root/proc" chroot "$root" env -i PATH=/usr/local/bin:/usr/sbin:/usr/bin "$@"
}
