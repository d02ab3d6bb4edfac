package writepath

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard/internal/request/session"
)

func newRedisReplica(t *testing.T) *replica {
	r := newWarmReplica(t)
	r.env.Version = clusterversion.ListGaps
	return r
}

// launch proposes the queued writes as one mutation.
func (r *replica) launch() *Mutation {
	r.t.Helper()
	r.w.Evaluate()
	r.Propose()
	if len(r.proposed) != 1 || r.w.Queue.Len() > 0 {
		r.t.Fatalf("%d mutations, and %d writes wait", len(r.proposed), r.w.Queue.Len())
	}
	return r.proposed[0]
}

// recordsOf returns the records of a batch, which must be well formed.
func recordsOf(t *testing.T, batch []byte) (all []engine.Record) {
	t.Helper()
	r := engine.ReadBatch(batch)
	for r.Next() {
		all = append(all, r.Record())
	}
	if r.Err() != nil {
		t.Fatal(r.Err())
	}
	return all
}

func roleOf(r engine.Record) keystore.Role {
	hash, sort, _ := engine.SplitKey(r.Key)
	role, _, _ := keystore.RoleOf(hash, sort)
	return role
}

func countHeads(all []engine.Record) (n int) {
	for _, r := range all {
		if roleOf(r) == keystore.RoleHead {
			n++
		}
	}
	return n
}

// fillBoard creates a sorted set that has a rank index.
func (r *replica) fillBoard() {
	for from := 0; from < 5000; from += 100 {
		words := []string{"zadd", "k"}
		for i := from; i < from+100; i++ {
			words = append(words, strconv.Itoa(i), "m"+strconv.Itoa(i))
		}
		r.send(words...)
		r.finish()
	}
}

func TestCommandsOnOneKeyWriteItsHeadOnce(t *testing.T) {
	for _, c := range []struct {
		command        string // N is the number of the command
		fill           func(*replica)
		records, heads int
	}{
		{"rpush k N", nil, 16 + 1, 1},
		{"sadd k N", nil, 16 + 1, 1},
		{"rpop k", func(r *replica) { r.send(append([]string{"rpush", "k"}, numbers(100)...)...) }, 16 + 1, 1},
		{"zadd k 100.5 m10N", (*replica).fillBoard, 3*16 + 2, 1}, // with the counts of one group
		{"set k N", nil, 16, 0},
		{"hset k field N", nil, 16 + 1, 1},
	} {
		t.Run(c.command, func(t *testing.T) {
			r := newRedisReplica(t)
			if c.fill != nil {
				c.fill(r)
			}
			r.finish()
			for _, n := range numbers(16) {
				r.send(strings.Fields(strings.ReplaceAll(c.command, "N", n))...)
			}
			if all := recordsOf(t, r.launch().Batch()); len(all) != c.records || countHeads(all) != c.heads {
				t.Errorf("%d records with %d heads, want %d with %d", len(all), countHeads(all), c.records, c.heads)
			}
		})
	}
}

func TestChangesOfTypeAndExpiryKeepTheirHeads(t *testing.T) {
	for commands, heads := range map[string]int{
		"sadd k a; del k; sadd k b":            3,
		"sadd k a; del k; rpush k b":           3,
		"sadd k a; expire k 100; sadd k b":     2,
		"sadd {k} a; sadd {k}2 a; sadd {k} b":  2,
		"rpush k a; rpop k; rpush k b; rpop k": 4,
	} {
		r := newRedisReplica(t)
		for command := range strings.SplitSeq(commands, ";") {
			r.send(strings.Fields(command)...)
		}
		if got := countHeads(recordsOf(t, r.launch().Batch())); got != heads {
			t.Errorf("%s: %d head records, want %d", commands, got, heads)
		}
	}
}

func TestNativeWriteOfAHeadIsKept(t *testing.T) {
	r := newRedisReplica(t)
	r.env.RawCopy = true
	r.send("sadd", "k", "a")
	put := proto.PutRequest{Key: engine.AppendKey(nil, []byte("k"), []byte(keystore.HeadSuffix)), Value: []byte("set 1")}
	r.w.Write(new(session.Call), proto.CodePut, put.AppendArgs(nil))
	r.send("sadd", "k", "b")
	if got := countHeads(recordsOf(t, r.launch().Batch())); got != 3 {
		t.Errorf("%d head records, want 3", got)
	}
}

// The replicated batch leads to the same store as all records of the commands, and has the same
// strings and elements in the same order.
func TestShortenedBatchHasTheSameEffect(t *testing.T) {
	rng := testenv.Rand(t)
	commands := []string{
		"zadd k N mN", "zadd k N mN", "zrem k mN", "zpopmin k", "rpush l N", "lpop l", "sadd s N", "spop s", "xadd x * f N",
		"hset s f N", "set l N", "del l", "del s", "expire s 1N",
	}
	r := newRedisReplica(t)
	r.fillBoard()
	omitted := 0
	for range 100 {
		for range 1 + rng.IntN(30) {
			r.send(randomCommand(rng, commands)...)
		}
		r.w.Evaluate()
		r.Propose()
		for _, m := range r.proposed {
			all, kept := recordsOf(t, m.Builder.Bytes()), recordsOf(t, m.Batch())
			omitted += len(all) - len(kept)
			if got, want := effectOf(kept), effectOf(all); !slices.Equal(got, want) {
				t.Fatalf("the batch has\n%q, the commands wrote\n%q", got, want)
			}
		}
		r.finish()
	}
	if omitted < 100 {
		t.Errorf("only %d records were omitted", omitted)
	}
}

func randomCommand(rng *rand.Rand, from []string) []string {
	return strings.Fields(strings.ReplaceAll(from[rng.IntN(len(from))], "N", strconv.Itoa(rng.IntN(5000))))
}

// effectOf lists every deletion, string and element, and the last version of each other record.
func effectOf(all []engine.Record) (effect []string) {
	last := map[string]int{}
	for i, r := range all {
		last[string(r.Key)] = i
	}
	for i, r := range all {
		if role := roleOf(r); r.Delete || role == keystore.RoleString || role == keystore.RoleElement || last[string(r.Key)] == i {
			effect = append(effect, string(r.Key)+"="+string(r.Value))
		}
	}
	return effect
}
