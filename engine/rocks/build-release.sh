#!/bin/sh
# Builds the static RocksDB that release binaries link: the version of Debian 13 (the default build links whatever the distribution
# has), but without assertions, with -O3 and with hardware crc32c. Leaves DIR/include and DIR/lib/librocksdb.a and prints the cgo flags
# that use them, for the shell:
#
#   eval "$(build-release.sh DIR)" && go build -tags release,grocksdb_clean_link ./...
#
#   build-release.sh DIR [SOURCE]
#
# SOURCE is an unpacked RocksDB tree of version 9.10 or newer. Without it the source is fetched from Debian's archive. Where that is
# apt-get knows: of the package sources of this machine it takes the one that calls itself Debian, and asks there for the release that
# has the version, whatever the release of the machine. It does so through lists of its own, so that the system's stay as they are.
# Environment: ROCKSDB_SOURCE=SOURCE, where there is no second argument;
#              ROCKSDB_ARCH=haswell (default on x86-64: needs AVX2) or native (this machine only);
#                           armv8 (the only choice on arm64: runs on any such processor);
#              CC, CXX, AR, NM and STRIP, to cross-compile;
#              ROCKSDB_JOBS=2 (compilers at once).
# Does nothing when DIR holds the result of the same version and settings already. A build that was interrupted goes on.
set -eu

VERSION=9.10.0
RELEASE=trixie
[ $# -ge 1 ] || { echo "usage: $0 DIR [SOURCE]" >&2; exit 2; }
mkdir -p "$1"
dir=$(cd "$1" && pwd)
compat=$(cd "$(dirname "$0")" && pwd)/compat
source=${2:-${ROCKSDB_SOURCE:-}}
jobs=${ROCKSDB_JOBS:-2}
target=$(${CXX:-g++} -dumpmachine)
target=${target%%-*}
case "$target:${ROCKSDB_ARCH:-}" in
x86_64: | x86_64:haswell) portable=haswell ;;
x86_64:native) portable=0 ;;
# RocksDB detects the CRC instructions of arm64 at run time.
aarch64: | aarch64:armv8) portable=1 ;;
x86_64:*) echo "$0: on x86-64, ROCKSDB_ARCH must be haswell or native, not $ROCKSDB_ARCH" >&2; exit 2 ;;
aarch64:*) echo "$0: on arm64, ROCKSDB_ARCH must be armv8, not $ROCKSDB_ARCH" >&2; exit 2 ;;
*) echo "$0: releases are built for x86-64 and arm64, not for $target" >&2; exit 2 ;;
esac
export TARGET_ARCHITECTURE="$target" # RocksDB would ask uname, also when cross-compiling

fail() {
	echo "$0: $1" >&2
	exit 1
}

# -O2 and -g are what cgo uses when nothing is given; giving something replaces them.
print_flags() {
	echo "export CGO_CFLAGS='-O2 -g -I$compat -I$dir/include'"
	echo "export CGO_CXXFLAGS='-O2 -g -I$dir/include'"
	echo "export CGO_LDFLAGS='-L$dir/lib'"
}

# RTTI stays on because the shim derives from RocksDB's classes and is itself compiled with it. What is disabled would be
# found on some machines and not on others: a release must not depend on what happens to be installed.
settings="DEBUG_LEVEL=0 OPTIMIZE_LEVEL=-O3 PORTABLE=$portable USE_RTTI=1 EXTRA_CFLAGS=-g0 DISABLE_WARNING_AS_ERROR=1
	ROCKSDB_USE_IO_URING=0 ROCKSDB_DISABLE_GFLAGS=1 ROCKSDB_DISABLE_NUMA=1 ROCKSDB_DISABLE_TBB=1 ROCKSDB_DISABLE_JEMALLOC=1
	ROCKSDB_DISABLE_TCMALLOC=1 ROCKSDB_DISABLE_MEMKIND=1"
# With ZSTD_STATIC_LINKING_ONLY, RocksDB parses the dictionary of a file once, and not for each block that it reads.
cxxflags="-g0 -DZSTD_STATIC_LINKING_ONLY"
stamp="${source:-$VERSION} $settings $cxxflags"
if [ -f "$dir/stamp" ] && [ "$(cat "$dir/stamp")" = "$stamp" ]; then
	print_flags
	exit 0
fi
rm -f "$dir/stamp"

# archive prints the address of Debian's archive, as the package sources of this machine have it.
archive() {
	apt-get "$@" indextargets --format '$(REPO_URI)' 'Created-By: Packages' 'Origin: Debian' 'Label: Debian' | head -n 1
}

# fetch leaves the released source in $dir/download. Debian's packaging, which is left out, does not change what is compiled here.
fetch() {
	command -v apt-get >/dev/null || fail "there is no apt-get to fetch RocksDB $VERSION with: unpack its source and name the folder in ROCKSDB_SOURCE"
	apt=$dir/apt
	rm -rf "$apt" "$dir/download"
	mkdir -p "$apt/lists/partial" "$apt/cache/archives/partial" "$dir/download"
	own="-o Dir::State::lists=$apt/lists -o Dir::Cache=$apt/cache -o APT::Sandbox::User="
	address=$(archive)
	if [ -z "$address" ]; then # images of containers come without lists
		# shellcheck disable=SC2086 # the options are words
		apt-get $own -q update
		# shellcheck disable=SC2086
		address=$(archive $own)
	fi
	keyring=$(find /usr/share/keyrings -name 'debian-archive-keyring.*' | head -n 1)
	[ -n "$address" ] && [ -n "$keyring" ] ||
		fail "no package source of this machine is Debian's: unpack the source of RocksDB $VERSION and name the folder in ROCKSDB_SOURCE"
	echo "deb-src [signed-by=$keyring] $address $RELEASE main" >"$apt/sources.list"
	own="$own -o Dir::Etc::sourcelist=$apt/sources.list -o Dir::Etc::sourceparts=/dev/null"
	# shellcheck disable=SC2086
	(cd "$dir/download" && apt-get $own -q update && apt-get $own -q --download-only --tar-only source rocksdb)
	rm -rf "$apt"
}

if [ -z "$source" ]; then
	source=$dir/src
	if [ ! -f "$source/settings" ] || [ "$(cat "$source/settings")" != "$stamp" ]; then
		fetch >&2
		rm -rf "$source"
		mkdir "$source"
		tar -xf "$dir/download/rocksdb_$VERSION.orig.tar.gz" -C "$source" --strip-components=1
		rm -rf "$dir/download"
		echo "$stamp" >"$source/settings"
	fi
fi
awk '/define ROCKSDB_MAJOR/ {a=$3} /define ROCKSDB_MINOR/ {b=$3} END {exit !(a > 9 || a == 9 && b >= 10)}' "$source/include/rocksdb/version.h" ||
	fail "$source is not RocksDB 9.10 or newer"

# Read file by file, the 330 files would take an hour of processor time, most of it for the same headers again and again. So they are
# joined to a dozen, which RocksDB's own tests do too (unity.cc in its Makefile). The settings go to make and to the script that it asks
# about the platform.
# shellcheck disable=SC2086 # they are words
(
	cd "$source"
	[ -f joined-00.cc ] || printf 'include src.mk\nall:\n\t@echo $(LIB_SOURCES)\n' | make -s -f - | tr ' ' '\n' |
		sed '/build_version/d; s/.*/#include "&"/' | split -d -l 28 --additional-suffix=.cc - joined-
	env $settings nice -n 19 make -j"$jobs" static_lib SKIP_DEPENDS=1 LIB_SOURCES="$(echo joined-*.cc) util/build_version.cc" $settings \
		EXTRA_CXXFLAGS="$cxxflags"
) >"$dir/build.log" 2>&1 || { tail -n 30 "$dir/build.log" >&2; exit 1; }

# Assertions compiled in would reference __assert_fail.
! ${NM:-nm} "$source/librocksdb.a" 2>/dev/null | grep -q __assert_fail || fail "the library still contains assertions"
# RocksDB silently leaves out a codec whose headers it does not find, and then opens no store.
for symbol in ZDICT_finalizeDictionary ZSTD_decompress_usingDDict LZ4_createStream snappy; do
	${NM:-nm} -u "$source/librocksdb.a" 2>/dev/null | grep -q $symbol || fail "the library does not use $symbol: install the headers of zstd, lz4 and snappy"
done
mkdir -p "$dir/lib"
rm -rf "$dir/include"
cp -r "$source/include" "$dir/include"
${STRIP:-strip} --strip-debug -o "$dir/lib/librocksdb.a" "$source/librocksdb.a"
rm -rf "$dir/src"
echo "$stamp" >"$dir/stamp"
print_flags
