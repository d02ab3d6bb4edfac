#!/bin/sh
# Prints the linker flags with which a release needs only the C library, version 2.34 or older:
# `flags.sh DIR`. DIR receives the files that the flags name.
set -eu
[ $# -eq 1 ] || { echo "usage: $0 DIR" >&2; exit 2; }
mkdir -p "$1"
dir=$(cd "$1" && pwd)
here=$(dirname "$0")

# The linker prefers the shared library if a directory has both, and engine/rocks names -lstdc++,
# which -static-libstdc++ does not affect. So the static library gets its own directory.
library=$(${CXX:-g++} -print-file-name=libstdc++.a)
case "$library" in
/*) ln -sf "$library" "$dir/libstdc++.a" ;;
*) echo "$0: g++ has no static libstdc++: install it (libstdc++-static where it is not part of g++)" >&2; exit 1 ;;
esac
${CC:-gcc} -std=gnu2x -O2 -Wall -Wextra -c "$here/libc2021.c" -o "$dir/libc2021.o"
echo "-static-libgcc -L$dir $dir/libc2021.o"
