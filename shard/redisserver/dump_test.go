package redisserver

import (
	"strings"
	"testing"

	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

func TestRestoredPointIsIndexedAndExpiresInWholeSeconds(t *testing.T) {
	t.Parallel()
	h := newTableHost(t)
	const (
		footer = `\x06\x00\x00\x00\x00\x00\x00\x00\x00\x00"`
		point  = `"\x00\x09||||10|20` + footer
		list   = `"\x01\x01\x01a` + footer
	)
	got := h.session("ann", pointsDB, "restore l 0 "+list, "select index", "dbsize",
		"select points", "restore p 4000000000001 "+point+" absttl", "pexpiretime p", "select index", "dbsize")
	if want := "+OK +OK :0 +OK +OK :4000000001000 +OK :1"; strings.Join(strings.Fields(strings.Join(got, "")), " ") != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestNewCommandsNeedTheClusterVersion(t *testing.T) {
	t.Parallel()
	h := newTableHost(t)
	h.conn.server.ClusterVersion = func() proto.ClusterVersion { return clusterversion.DumpAndRestore - 1 }
	h.expect([][2]string{
		{"dump a", "^-ERR 'dump' needs cluster version 6"},
		{"hgetex a fields 1 f", "^-ERR 'hgetex' needs cluster version 6"},
		{"hsetex a fields 1 f v", "^-ERR 'hsetex' needs cluster version 6"},
		{"msetex 1 a v", "^-ERR 'msetex' needs cluster version 6"},
		{"delifeq a v", "^-ERR 'delifeq' needs cluster version 6"},
		{"xdelex a ids 1 1", "^-ERR 'xdelex' needs cluster version 6"},
		{"xackdel a g ids 1 1", "^-ERR 'xackdel' needs cluster version 6"},
		{"lcs a a", "^-ERR 'lcs' needs cluster version 6"},
		{"multi;set a 1;restore a 0 payload", "^-ERR 'restore' needs cluster version 6"},
		{"exec", "^-EXECABORT"},
	})
}
