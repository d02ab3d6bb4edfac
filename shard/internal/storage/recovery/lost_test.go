package recovery

import (
	"errors"
	"os"
	"strings"
	"testing"

	"pegasus/netcore/proto"
	"pegasus/shard/internal/storage/datadir"
)

// crashed is a server with a replica of which only the log has anything.
func crashed(t *testing.T) (s *server, g proto.GPID, dir datadir.Replica) {
	t.Helper()
	s, g = newServer(t), proto.GPID{App: 1, Part: 3}
	n := s.start(1)
	r := s.create(g)
	s.log(n.Logs[0], g, 5, 3)
	if err := r.Store.Close(); err != nil {
		t.Fatal(err)
	}
	s.stop(n)
	return s, g, r.Dir
}

// A replica whose folder somebody has moved is whole again when the folder is back, however often
// the server has started without it and with whatever number of shards.
func TestLogOfAMissingReplicaIsKept(t *testing.T) {
	s, g, dir := crashed(t)
	away := s.dir + ".away"
	if err := os.Rename(dir.Path, away); err != nil {
		t.Fatal(err)
	}
	s.set.Removed(g)
	for _, shards := range []int{1, 1, 4, 2, 1} {
		n := s.start(shards)
		if n.Replicas[g] != nil || !n.Lost[g].IsStandIn() {
			t.Errorf("with %d shards: found %v, lost %v", shards, n.Replicas[g], n.Lost[g])
		}
		s.stop(n)
	}
	if err := os.Rename(away, dir.Path); err != nil {
		t.Fatal(err)
	}
	n := s.start(2)
	want(t, n.Replicas[g], 3, 5)
	s.stop(n)
}

func TestReturningReplicaFailsIfItsSalvagedLogLostRecords(t *testing.T) {
	s, g, dir := crashed(t)
	away := s.dir + ".away"
	if err := os.Rename(dir.Path, away); err != nil {
		t.Fatal(err)
	}
	s.set.Removed(g)
	n := s.start(1)
	defer s.stop(n)
	tail, _, err := n.Logs[0].Tail(g)
	if err = errors.Join(SaveLog(n.Lost[g], g, tail, err, "a rotten bit"), tail.Close(), os.Rename(away, dir.Path)); err != nil {
		t.Fatal(err)
	}
	if salvaged, err := dir.Replace(n.Lost[g]); !salvaged || err != nil {
		t.Fatalf("salvaged %v, %v", salvaged, err)
	}
	if _, err := Reopen(g, dir, s.options()); err == nil || !strings.Contains(err.Error(), "a rotten bit") {
		t.Errorf("the replica opens with the error %v", err)
	}
}

// One that the server itself has set aside leaves nothing in the log.
func TestLogOfAReplicaSetAsideIsForgotten(t *testing.T) {
	s, g, dir := crashed(t)
	if err := dir.SetAside(datadir.AsFailed, "a test"); err != nil {
		t.Fatal(err)
	}
	s.set.Removed(g)
	n := s.start(1)
	if len(n.Lost) > 0 || n.Logs[0].Holds(g) {
		t.Errorf("lost %v, in the log %v", n.Lost, n.Logs[0].Holds(g))
	}
	s.stop(n)
}

// A replica whose log an operator has given up is trusted no more.
func TestReplicaWithoutItsLog(t *testing.T) {
	s, g, dir := crashed(t)
	record, err := dir.ReadRecord()
	record.LogLost = "/mnt/logs"
	if err = errors.Join(err, dir.WriteRecord(record)); err != nil {
		t.Fatal(err)
	}
	n := s.start(1)
	if r := n.Replicas[g]; r == nil || r.Err == nil || !strings.Contains(r.Err.Error(), "/mnt/logs") {
		t.Errorf("%+v", r)
	}
	s.stop(n)
}
