package onebox

import (
	"net"
	"os"
	"strings"
	"testing"
)

func TestDevRefuses(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer taken.Close()
	other, used, locked := t.TempDir(), t.TempDir(), t.TempDir()
	must(t, writeNode(other, Meta, 0, "cluster_name = \"mine\"\n"))
	must(t, writeNode(used, Meta, 0, (&devPlan{listen: loopback, local: loopback, meta: 1001, raft: 1002}).metaFile()))
	lock, err := lockDir(locked)
	must(t, err)
	defer lock.Close()
	bin := fakeBin(t)
	for want, o := range map[string]DevOptions{
		"is in use; choose another port with --redis-port": {RedisPort: portOf(taken.Addr().String())},
		"want an IP address without a port":                {Listen: "[::1]:6379"},
		`--advertise "0.0.0.0"`:                            {Advertise: "0.0.0.0"},
		`--advertise "host:x"`:                             {Advertise: "host:x"},
		"was not created by":                               {Dir: other},
		"cannot move to 127.0.0.1:1003":                    {Dir: used, MetaPort: 1003},
		"is using " + locked:                               {Dir: locked},
	} {
		o.Bin, o.FreePorts = bin, true
		if o.Dir == "" {
			o.Dir = t.TempDir()
		}
		if _, err := StartDev(t.Context(), o); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: %v, want %s", o, err, want)
		}
	}
	if text, _ := os.ReadFile(other + "/meta1/meta.toml"); !strings.Contains(string(text), "mine") {
		t.Errorf("another cluster's file became %q", text)
	}
}
