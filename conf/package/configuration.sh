#!/bin/sh
# Writes the configuration that packages install: configuration.sh DIR. It is the reference with its
# data folders below /var/lib/pegasus, with a port per event loop and a fixed copy port, so every key
# is there and explained.
set -eu
here=$(dirname "$0")/..

# place KIND KEY OLD NEW DIR copies the reference and changes the value of one key.
place() {
	if [ "$(grep -c "^$2 = $3\$" "$here/pegasus-$1.toml")" != 1 ]; then
		echo "$0: conf/pegasus-$1.toml does not have the line $2 = $3 exactly once" >&2
		exit 1
	fi
	sed "s,^$2 = $3\$,$2 = $4," "$here/pegasus-$1.toml" >"$5/$1.toml"
}
place meta data_dir '"data"' '"/var/lib/pegasus/meta"' "$1"
place replica data_dirs '\["data"\]' '["/var/lib/pegasus/replica"]' "$1"
sed -i 's/^shard_port_base = 0$/shard_port_base = 24810/; s/^transfer_listen = ""$/transfer_listen = ":24801"/' "$1/replica.toml"
