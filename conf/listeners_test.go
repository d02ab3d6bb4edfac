package conf

import (
	"errors"
	"testing"
)

// A configuration with which a server could not start, or not be reached, does not load.
func TestAddressesThatCannotServe(t *testing.T) {
	replica := func(path string) error { _, err := LoadReplica(path); return err }
	meta := func(path string) error { _, err := LoadMeta(path); return err }
	for _, c := range []struct {
		load      func(string) error
		text, key string // no key: the file is valid
	}{
		{replica, "[node]\nlisten = \"[::1]:34801\"", ""},
		{replica, "[node]\nlisten = \"[::]:34801\"\nadvertise = \"[2001:db8::1]:34801\"", ""},
		{replica, "[node]\nlisten = \"[fe80::1%eth0]:34801\"", "node.listen"},
		{replica, "[node]\nlisten = \":34801\"", "node.advertise"},
		{replica, "[node]\nadvertise = \":34801\"", "node.advertise"},
		{replica, "metas = [\":34601\"]", "metas"},
		{replica, "[replication]\ntransfer_listen = \":34801\"", "replication.transfer_listen"},
		{replica, "[node]\nlisten = \"[::]:34801\"\nadvertise = \"10.0.0.1:34801\"", ""},
		{replica, "[replication]\ntransfer_listen = \"0.0.0.0:34801\"", "replication.transfer_listen"},
		{replica, "[replication]\ntransfer_listen = \"127.0.0.2:34801\"", ""},
		{replica, "[redis]\nlisten = \"127.0.0.1:6379\"\ntables = [\"t\"]\n[debug]\nlisten = \"127.0.0.1:6379\"", "debug.listen"},
		{replica, "[node]\nshards = 4\nshard_port_base = 2000\n[debug]\nlisten = \"127.0.0.1:2003\"", "debug.listen"},
		{replica, "[log]\nsegment_size = \"4MiB\"", ""},
		{replica, "[log]\nsegment_size = \"4MiB\"\nmax_pending = \"32MiB\"", "log.max_pending"},
		{meta, "[node]\nraft_listen = \"0.0.0.0:34601\"", "node.raft_listen"},
		{meta, "[debug]\nlisten = \"127.0.0.1:34611\"", "debug.listen"},
	} {
		var v *Violations
		err := c.load(write(t, c.text))
		if c.key == "" && err != nil || c.key != "" && (!errors.As(err, &v) || len(v.List) != 1 || v.List[0].Key != c.key) {
			t.Errorf("%q: got %v, want a violation of %q", c.text, err, c.key)
		}
	}
}

func TestListenAddressesWithoutHost(t *testing.T) {
	t.Setenv("OWN_IP", "fd00::1")
	c, err := LoadReplica(write(t, `node = {listen = "${OWN_IP}:34801"}
replication = {transfer_listen = ":24801"}
redis = {listen = ":6379", tables = ["t"]}`))
	if err != nil {
		t.Fatal(err)
	}
	got := [...]string{c.Node.Advertise, c.Replication.TransferListen, c.Redis.Listen}
	if got != [...]string{"[fd00::1]:34801", "[fd00::1]:24801", "0.0.0.0:6379"} {
		t.Errorf("got %q", got)
	}
}
