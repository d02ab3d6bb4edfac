#!/bin/sh
# A Kerberos server for tests, on loopback, as any user: kdc.sh FOLDER PORT REALM PRINCIPAL...
# Makes the realm in FOLDER, with krb5.conf for clients and the keytab NAME.keytab of each principal, where a slash in NAME becomes a dash.
# KDC_ENCTYPES overrides the types of the keys.
# Says "ready" and serves until it is ended. Exits with 77 where Kerberos is neither installed nor unpacked by `make test-system`.
set -eu
folder=$1 port=$2 realm=$3
shift 3
unpacked=$(cd "$(dirname "$0")/../../../.." && pwd)/.cache/kerberos
if [ -x "$unpacked/usr/sbin/krb5kdc" ]; then
	PATH=$unpacked/usr/sbin:$unpacked/usr/bin:$PATH
	for libraries in "$unpacked"/usr/lib/*-linux-gnu; do
		export LD_LIBRARY_PATH="$libraries"
	done
else
	PATH=$PATH:/usr/sbin
	for libraries in /usr/lib/*-linux-gnu; do :; done
fi
if ! command -v krb5kdc >/dev/null || ! command -v kadmin.local >/dev/null; then
	echo "no krb5kdc and kadmin.local: make test-system unpacks them, or install krb5-kdc and krb5-admin-server" >&2
	exit 77
fi

cat >"$folder/krb5.conf" <<END
[libdefaults]
	default_realm = $realm
	dns_lookup_kdc = false
	dns_lookup_realm = false
	dns_canonicalize_hostname = false
	rdns = false
	udp_preference_limit = 1
[realms]
	$realm = {
		kdc = 127.0.0.1:$port
	}
END
cat >"$folder/kdc.conf" <<END
[kdcdefaults]
	kdc_listen = ""
	kdc_tcp_listen = 127.0.0.1:$port
[realms]
	$realm = {
		database_name = $folder/principals
		key_stash_file = $folder/stash
		acl_file = $folder/acl
		supported_enctypes = ${KDC_ENCTYPES:-aes256-cts:normal aes128-cts:normal}
	}
[dbmodules]
	db_module_dir = $libraries/krb5/plugins/kdb
[logging]
	default = FILE:$folder/kdc.log
END
export KRB5_CONFIG="$folder/krb5.conf" KRB5_KDC_PROFILE="$folder/kdc.conf"

kdb5_util create -s -P tests -r "$realm" >"$folder/create.log" 2>&1 || { cat "$folder/create.log" >&2; exit 1; }
for principal; do
	file=$folder/$(echo "$principal" | tr / -).keytab
	kadmin.local -q "addprinc -randkey +requires_preauth $principal" >>"$folder/create.log" 2>&1
	kadmin.local -q "ktadd -k $file $principal" >>"$folder/create.log" 2>&1
	[ -s "$file" ] || { cat "$folder/create.log" >&2; exit 1; }
done
krb5kdc -n -r "$realm" -P "$folder/pid" &
server=$!
trap 'kill $server' TERM INT
# It makes its file once it listens.
while [ ! -s "$folder/pid" ]; do
	kill -0 $server || { cat "$folder/kdc.log" >&2; exit 1; }
	sleep 0.05
done
echo ready
wait $server
