#!/bin/sh
# Copies the README, the manual and the files that its pages link to: manual.sh DIRECTORY. They keep
# their paths, so that relative links work.
set -eu
[ $# -eq 1 ] || { echo "usage: $0 DIRECTORY" >&2; exit 2; }
mkdir -p "$1"
target=$(realpath "$1")
cd "$(dirname "$0")/../.."
cp -r --parents README.md .github/*.md */README.md netcore/health/README.md conf/docs conf/pegasus-*.toml conf/prometheus/*.yml conf/grafana/*.json "$target"
