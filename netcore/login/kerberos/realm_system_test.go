//go:build system

package kerberos

import (
	"errors"
	"strings"
	"testing"

	"pegasus/netcore/login"
	"pegasus/netcore/login/kerberos/kerberostest"
)

// A server of one cluster logs in at another one, with tickets of a real Kerberos server.
func TestServersOfClusters(t *testing.T) {
	realm := kerberostest.New(t, service, "other/cluster")
	t.Setenv("KRB5_CONFIG", realm.Config())
	m, err := New(realm.Keytab(service), service, nil)
	if err != nil {
		t.Fatal(err)
	}
	c, err := NewClient(realm.Keytab(service), service)
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if who, err := join(t, c, login.NewServer(m)); err != nil || who == nil || who.Name != "pegasus" || who.Member {
			t.Fatalf("%+v, %v", who, err)
		}
	}
	other, err := New(realm.Keytab("other/cluster"), "other/cluster", nil)
	if err != nil {
		t.Fatal(err)
	}
	if who, err := join(t, c, login.NewServer(other)); who != nil || err == nil || !strings.Contains(err.Error(), "the ticket is for pegasus/cluster@TEST") {
		t.Errorf("at a cluster with another principal: %v, %v", who, err)
	}
	unknown, err := NewClient(realm.Keytab("other/cluster"), "other/cluster")
	if err != nil {
		t.Fatal(err)
	}
	unknown.keytab = realm.Keytab(service)
	if who, err := join(t, unknown, login.NewServer(other)); who != nil || !errors.Is(err, login.ErrRefused) {
		t.Errorf("without a key: %v, %v", who, err)
	}
}
