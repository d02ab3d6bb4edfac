package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/zap"

	"pegasus/conf"
	"pegasus/engine/encryption"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/storage/datadir"
)

// A check of the configuration refuses a master key that does not open the data that is there.
func TestCheckKeys(t *testing.T) {
	t.Setenv(conf.MasterKeyVariable, "")
	data, key := t.TempDir(), filepath.Join(t.TempDir(), "master.key")
	c := conf.DefaultReplica()
	c.Node.DataDirs, c.Log.Dir, c.Encryption.AtRest, c.Encryption.MasterKey = []string{data}, data, "on", key
	give := func(digits string) {
		t.Helper()
		if err := os.WriteFile(key, []byte(strings.Repeat(digits, 32)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	give("0f")
	if err := checkKeys(c); err != nil {
		t.Errorf("a new server: %v", err)
	}
	m, err := masters(&c.Encryption)
	if err != nil {
		t.Fatal(err)
	}
	v, err := encryption.Unlock(c.Node.DataDirs, "", m, true)
	if err != nil {
		t.Fatal(err)
	}
	if err := v.Store(data); err != nil {
		t.Fatal(err)
	}
	if err := checkKeys(c); err != nil {
		t.Errorf("the right key: %v", err)
	}
	give("0e")
	if err := checkKeys(c); err == nil || !strings.Contains(err.Error(), "is locked with the master key") {
		t.Errorf("another key: %v", err)
	}
}

// A check of the configuration notices a key file that is lost or belongs to another server.
func TestCheckKeysAgainstTheDirectory(t *testing.T) {
	t.Setenv(conf.MasterKeyVariable, strings.Repeat("0f", 32))
	server := func() (c *conf.Replica, keyFile string) {
		c, data := conf.DefaultReplica(), t.TempDir()
		c.Node.DataDirs, c.Log.Dir, c.Encryption.AtRest = []string{data}, data, "on"
		m, err := masters(&c.Encryption)
		if err != nil {
			t.Fatal(err)
		}
		disks := datadir.NewSet([]datadir.Spec{{Path: data}})
		t.Cleanup(func() { _ = disks.Unlock() })
		fresh := func() proto.NodeID { return proto.NodeID{1} }
		if _, err := disks.Open(datadir.Opening{Logs: data, Server: "a:1", Fresh: fresh, Logger: zap.NewNop(), Masters: m, Encrypt: true}); err != nil {
			t.Fatal(err)
		}
		return c, filepath.Join(data, encryption.KeyFile)
	}
	c, own := server()
	_, foreign := server()
	if err := checkKeys(c); err != nil {
		t.Fatalf("a running server: %v", err)
	}
	expect := func(want string) {
		t.Helper()
		for _, kms := range []string{"", "http://127.0.0.1:1/kms"} { // the KMS is not asked
			c.Encryption.KMS = kms
			if err := checkKeys(c); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("kms %q: %v, want %q", kms, err, want)
			}
		}
	}
	if err := os.Rename(foreign, own); err != nil {
		t.Fatal(err)
	}
	expect("belongs to another server")
	if err := os.Remove(own); err != nil {
		t.Fatal(err)
	}
	expect("no directory has encryption.json")
}
