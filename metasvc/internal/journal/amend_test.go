package journal

import (
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"pegasus/netcore/testenv"
	"pegasus/netcore/testenv/heldport"
)

// A leader repeats the entries behind a snapshot if it gets no answer.
func TestEntriesRepeatedAfterSnapshot(t *testing.T) {
	g := newMembers(t, 3, 16)
	g.write(t, series("a", 40)...)
	for _, m := range g {
		testenv.Eventually(t, m.cfg.Self+" has shortened its log", func() bool {
			first, err := m.j.store.FirstIndex()
			return err == nil && first > firstIndex
		})
	}
	emptied := g[0]
	emptied.close(t)
	emptied.wipe(t)
	emptied.cfg.SnapshotEvery = 0 // its log keeps its beginning
	emptied.start(t)
	g.write(t, "b")
	g.voting(t, 3)
	testenv.Eventually(t, "the member has the last entry", func() bool { return emptied.t.has("b") })
	var first raft.Log
	testenv.Eventually(t, "its log has an entry", func() bool {
		index, err := emptied.j.store.FirstIndex()
		return err == nil && emptied.j.store.GetLog(index, &first) == nil
	})
	list, err := emptied.j.snapshots.List()
	if err != nil || len(list) == 0 || list[0].Index+1 != first.Index {
		t.Fatalf("the log begins with entry %d, and not behind a snapshot: %v, %v", first.Index, list, err)
	}

	var r raft.AppendEntriesResponse
	testenv.Eventually(t, "an answer in the leader's term", func() bool {
		lead := g.leader(t)
		s, ready := lead.t.ready()
		q := raft.AppendEntriesRequest{
			RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(lead.cfg.Self), Addr: []byte(lead.j.transport.LocalAddr())},
			Term:      s.Term, PrevLogEntry: list[0].Index, PrevLogTerm: list[0].Term, Entries: []*raft.Log{&first},
		}
		to := emptied.cfg.Members[0]
		return ready && lead.j.gate.AppendEntries(raft.ServerID(to.ID), raft.ServerAddress(to.Address), &q, &r) == nil && r.Term == s.Term
	})
	if !r.Success {
		t.Error("the repeated entry was refused")
	}
}

// promotionLog returns three members, and a log that demotes m0 and promotes it again.
func promotionLog(t *testing.T) ([]Member, []*raft.Log) {
	var list []Member
	for _, id := range []string{"m0", "m1", "m2"} {
		list = append(list, Member{ID: id, Address: heldport.Address(t)})
	}
	demoted := group(list)
	demoted.Servers[0].Suffrage = raft.Nonvoter
	return list, []*raft.Log{
		{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(group(list))},
		{Index: 2, Term: 2, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(demoted)},
		{Index: 3, Term: 2, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(group(list))},
	}
}

// startWithLog starts a member whose disk has these entries.
func startWithLog(t *testing.T, id string, list []Member, log []*raft.Log) *member {
	m := &member{cfg: Config{Self: id, Dir: t.TempDir(), Members: list, Election: 400 * time.Millisecond}}
	store, _, err := openStores(&m.cfg)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(store.SetUint64([]byte("CurrentTerm"), 2), store.StoreLogs(log), store.Close()); err != nil {
		t.Fatal(err)
	}
	m.start(t)
	t.Cleanup(func() { m.close(t) })
	return m
}

// The leader m1 has committed the promotion of m0 together with m0, and is gone before m2 has it.
func TestPromotionUnknownToVoter(t *testing.T) {
	list, log := promotionLog(t)
	g := members{startWithLog(t, "m0", list, log), startWithLog(t, "m2", list, log[:2])}
	g.write(t, "a")
	g.voting(t, 3)
}

// Raft stores entries before it advances its last index, and a repetition may arrive in between.
func TestEntriesRepeatedWhileTheyAreStored(t *testing.T) {
	list, log := promotionLog(t)
	j := startWithLog(t, "m0", list, log[:2]).j // as a non-voter it leaves its log alone
	if err := errors.Join(j.store.DeleteRange(1, 2), j.store.StoreLog(log[2])); err != nil {
		t.Fatal(err)
	}
	for previous, want := range map[uint64]uint64{1: 1, 2: 0, 3: 3} {
		q := raft.AppendEntriesRequest{PrevLogEntry: previous, PrevLogTerm: 2}
		j.amend(&q)
		if q.PrevLogEntry != want {
			t.Errorf("the previous entry %d became %d, want %d", previous, q.PrevLogEntry, want)
		}
	}
}

func TestNonVoterNeedsNewerLogForVote(t *testing.T) {
	list, log := promotionLog(t)
	voter := startWithLog(t, "m2", list, log[:2])
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("m0"), Addr: []byte(list[0].Address)}
	for i, c := range []struct {
		log         string
		index, term uint64
		granted     bool
	}{
		{"shorter", 1, 1, false},
		{"equal", 2, 2, false},
		{"longer, but of an older term", 3, 1, false},
		{"longer", 3, 2, true},
	} {
		q := raft.RequestVoteRequest{RPCHeader: header, Term: uint64(10 + i), LastLogIndex: c.index, LastLogTerm: c.term}
		var r raft.RequestVoteResponse
		testenv.Succeeds(t, "an answer", func() error {
			return voter.j.gate.RequestVote("m2", raft.ServerAddress(list[2].Address), &q, &r)
		})
		if r.Granted != c.granted {
			t.Errorf("the candidate's log is %s: granted is %v", c.log, r.Granted)
		}
	}
}
