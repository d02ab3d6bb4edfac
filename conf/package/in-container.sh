#!/bin/sh
# Runs `make package` in the build image of conf/Containerfile, for machines that are not Debian:
# in-container.sh ENGINE VERSION [FLAG...]. The flags are for `ENGINE run`. RocksDB is cached apart
# from that of this machine, whose compiler may be newer.
set -eu
cd "$(dirname "$0")/../.."
engine=$1 version=$2
shift 2
# The container's root does not own the clone, so git needs a hint, and the results their owner.
"$engine" run --rm --volume "$PWD:/src" --workdir /src --env VERSION="$version" --env GIT_OPTIONAL_LOCKS=0 "$@" \
	"$(awk '$1 == "FROM" && $3 == "AS" { print $2 }' conf/Containerfile)" sh -c '
	trap "chown -Rfh --reference=. bin .cache" EXIT
	git config --global --add safe.directory /src && ROCKSDB_JOBS=$(nproc) make package ROCKSDB=.cache/rocksdb-container'
