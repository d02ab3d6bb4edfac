#!/bin/sh
# Builds conf/Containerfile with podman and runs the image tests of this folder; RUN selects some.
# It needs no registry: the two base images are made from Debian's archive and this machine's Go.
# Images and build caches stay in .cache/containers/.
set -eu
cd "$(dirname "$0")/../.."
. conf/package/systems.sh
[ "$(id -u)" -eq 0 ] || fail "run it as root: it creates containers and their networks"

store=$PWD/.cache/containers
mkdir -p "$store/tmp"
export CONTAINERS_CONF="$store/containers.conf" CONTAINERS_STORAGE_CONF="$store/storage.conf" PEGASUS_IMAGE=localhost/pegasus:test
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 130' INT TERM
# Without limits of its own, podman raises them, which a restricted root may not do.
cat >"$CONTAINERS_CONF" <<-END
	[containers]
	default_ulimits = ["nofile=$(ulimit -Hn):$(ulimit -Hn)", "nproc=32768:32768"]
	[engine]
	runtime = "runc"
	cgroup_manager = "cgroupfs"
	events_logger = "none"
END
printf '[storage]\ndriver = "overlay"\ngraphroot = "%s/images"\nrunroot = "%s/run"\n' "$store" "$store" >"$CONTAINERS_STORAGE_CONF"

# import NAME [FLAG...] makes an image of the system at $root. Published images have no package lists.
import() {
	name=$1
	shift
	rm -rf "$root"/var/lib/apt/lists/* "$root"/var/cache/apt/archives/*.deb
	tar -C "$root" -c . | podman import --quiet "$@" - "$name"
}

builder=$(awk '$1 == "FROM" && $3 == "AS" { print $2 }' conf/Containerfile)
runtime=$(awk '$1 == "FROM" && NF == 2 { print $2 }' conf/Containerfile)
if ! podman image exists "$builder" || ! podman image exists "$runtime"; then
	root=$work/system
	fresh_system bookworm "$root"
	import "$runtime" --change 'ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin'
	cp -L /etc/resolv.conf "$root/etc/resolv.conf"
	in_system sh -c 'apt-get update -q && apt-get install -y -q --no-install-recommends ca-certificates git make g++' >"$work/log" 2>&1 ||
		{ tail "$work/log" >&2; fail "cannot install the tools of the Go image"; }
	cp -L /etc/ssl/certs/ca-certificates.crt "$root/etc/ssl/certs/" # for a module proxy with a private authority
	cp -RL "$(go env GOROOT)" "$root/usr/local/go"
	import "$builder" --change 'ENV PATH=/go/bin:/usr/local/go/bin:/usr/sbin:/usr/bin:/sbin:/bin' --change 'ENV GOPATH=/go' \
		--change 'ENV GOTOOLCHAIN=local' --change "ENV GOPROXY=$(go env GOPROXY)"
fi

TMPDIR=$store/tmp podman build --network host --pull-never -f conf/Containerfile --build-arg VERSION=1.2.3 -t "$PEGASUS_IMAGE" .
podman image prune --force --filter until=168h >/dev/null # the layers of earlier builds
go test -count=1 -v -tags system -timeout "${TEST_TIMEOUT:-40m}" -run "${RUN:-^TestImage}" ./conf/kubernetes
