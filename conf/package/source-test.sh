#!/bin/sh
# What the README promises to a new user, on fresh systems of Debian 12 and 13 with git, make and gcc: the commands of its quick start
# but for `make test`. Each system has namespaces of its own for mounts and processes, and the network of this one,
# for it downloads what is missing.
set -eu
cd "$(dirname "$0")/../.."
script=conf/package/source-test.sh
. conf/package/systems.sh

# quick_start prints those commands.
quick_start() {
	sed -n '/^## Quick start/,/^## [^Q]/p' README.md | sed -n 's/^    \$ \([^#]*[^# ]\) *\(#.*\)\{0,1\}$/\1/p' | grep -v '^make test'
}

try_system() {
	mount -t proc proc "$root/proc"
	mount --rbind /dev "$root/dev"
	cp -L /etc/resolv.conf "$root/etc/resolv.conf"
	in_system sh -c 'apt-get update -q && apt-get install -y -q --no-install-recommends ca-certificates git make gcc' >"$root/tmp/log" 2>&1 ||
		{ tail "$root/tmp/log" >&2; fail "$suite: cannot install git, make and gcc"; }
	# The authorities that this machine trusts may be more than Debian's.
	cp -L /etc/ssl/certs/ca-certificates.crt "$root/etc/ssl/certs/ca-certificates.crt"
	git clone -q . "$root/root/pegasus"
	from=$(date +%s)
	{ echo 'set -eu; export HOME=/root; cd /root/pegasus'; quick_start; } >"$root/tmp/quick-start"
	in_system sh /tmp/quick-start >"$root/tmp/log" 2>&1 || { tail -n 40 "$root/tmp/log" >&2; fail "$suite: the quick start of the README failed"; }
	want "the end of the quick start" "$(tail -n 1 "$root/tmp/log")" '"Ann"'
	in_system sh -c 'cd /root/pegasus && bin/pegasus-onebox wipe' >>"$root/tmp/log" 2>&1
	echo "$suite: from a clone to the first record in $(($(date +%s) - from)) s, with $(in_system sh -c 'cd /; go version' | cut -d ' ' -f 3) of Debian"
}

if [ "${1:-}" = --in-namespaces ]; then
	suite=$2 root=$3
	try_system
	exit
fi

[ "$(id -u)" -eq 0 ] || fail "run it as root: it makes systems to build in"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 130' INT TERM
for suite in ${*:-bookworm trixie}; do
	fresh_system "$suite" "$work/$suite"
	unshare --mount --pid --fork --kill-child sh $script --in-namespaces "$suite" "$work/$suite"
	rm -rf "${work:?}/$suite"
done
