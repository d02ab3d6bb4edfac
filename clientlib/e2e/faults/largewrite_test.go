package faults

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/conf/testcluster/netlab"
	"pegasus/engine/redis/redistest"
)

// startOnePartition starts three hosts with the table r, which has one partition.
func startOnePartition(t *testing.T) (l *netlab.Lab, primary, secondary *netlab.Host) {
	l = netlab.Start(t, onebox.Options{Metas: 1, Replicas: 3, Shards: 1, Tables: []onebox.Table{{Name: "r", Partitions: 1, Replicas: 3}}})
	members := l.Members("r")[0]
	return l, l.HostOf(members[0]), l.HostOf(members[2])
}

// The write takes longer than the grace, and than a member may be slow.
func TestLargeWriteOverASlowLinkCostsNoMember(t *testing.T) {
	testcluster.DefaultLimits(t)
	long(t)
	netlab.NeedRelay(t)
	if !netlab.Isolate(t) {
		return
	}
	l, primary, slow := startOnePartition(t)
	members := l.Members("r")[0]
	conn := redistest.Dial(t, primary.Redis)
	conn.Do("SET k small")
	l.Impair(netlab.Fault{Bandwidth: 2 << 20}, slow)
	if got := conn.Do("SET k " + strings.Repeat("v", 16<<20)); got != "+OK\r\n" {
		t.Fatalf("SET: %q", got)
	}
	// A member that was removed could not have learned the value yet.
	if failovers, after := l.Failovers(), l.Members("r")[0]; len(failovers) > 0 || !slices.Equal(after, members) {
		t.Errorf("the members %v became %v, after the failovers %v", members, after, failovers)
	}
}

// The reply takes longer than the time limit of its command, and of the next command.
func TestLargeReplyOverASlowLinkDoesNotTimeOut(t *testing.T) {
	testcluster.DefaultLimits(t)
	long(t)
	netlab.NeedRelay(t)
	if !netlab.Isolate(t) {
		return
	}
	l, primary, slow := startOnePartition(t)
	value := strings.Repeat("v", 24<<20)
	if got := redistest.Dial(t, primary.Redis).Do("SET k " + value); got != "+OK\r\n" {
		t.Fatalf("SET: %q", got)
	}
	conn := redistest.Dial(t, slow.Redis)
	l.Impair(netlab.Fault{Bandwidth: 2 << 20}, slow)
	conn.Send([]byte("GET k\r\nSTRLEN k\r\n"))
	for _, want := range []string{fmt.Sprintf("$%d\r\n%s\r\n", len(value), value), fmt.Sprintf(":%d\r\n", len(value))} {
		if got := conn.Reply(); got != want {
			t.Errorf("got %.100q, want %.20q", got, want)
		}
	}
}
