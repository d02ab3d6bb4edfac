package serversim

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/metasvc"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard"
	"pegasus/shard/sim/simcluster"
)

// fullCluster has the table temp as database 0.
type fullCluster struct {
	*simcluster.Cluster
	t     *testing.T
	table *clientlib.Table
}

func inFullCluster(t *testing.T, layout string, partitions int32, test func(*testing.T, fullCluster)) {
	o := simcluster.Options{LargeCount: 10, Replica: func(o *shard.Options) { o.Redis.Tables = []string{"temp"} }}
	o.Meta = func(o *metasvc.Options) { o.StaleDelay = 90 * time.Second }
	simcluster.Test(t, o, func(t *testing.T, c *simcluster.Cluster) {
		spec := clientlib.TableSpec{Name: "temp", Partitions: partitions}
		if layout != none {
			spec.Envs = map[string]string{"redis.layout": layout}
		}
		_, err := c.Client.CreateTable(t.Context(), spec)
		testenv.Must(t, errors.Join(err, c.Client.WaitHealthy(t.Context(), "temp", 3)))
		table, err := c.Client.OpenTable(t.Context(), "temp")
		testenv.Must(t, err)
		test(t, fullCluster{c, t, table})
	})
}

// redis sends commands that are separated by semicolons, and returns the last error reply, or "".
func (c fullCluster) redis(commands string) (failure string) {
	conn, err := c.DialRedis(c.Replicas[0].RedisAddress())
	testenv.Must(c.t, err)
	defer conn.Close()
	for command := range strings.SplitSeq(commands, ";") {
		r, err := conn.Do(strings.Fields(command)...)
		testenv.Must(c.t, err)
		if r.IsError() {
			failure = string(r.Text)
		}
	}
	return failure
}

func (c fullCluster) accepts(commands ...string) {
	c.t.Helper()
	for _, command := range commands {
		if failure := c.redis(command); failure != "" {
			c.t.Errorf("%s: %s", command, failure)
		}
	}
}

func (c fullCluster) refuses(commands ...string) {
	c.t.Helper()
	for _, command := range commands {
		if failure := c.redis(command); !strings.Contains(failure, "ERR_DISK_INSUFFICIENT") {
			c.t.Errorf("%s is not refused for lack of space: %q", command, failure)
		}
	}
}

// crowd returns when all servers know of the shortage.
func (c fullCluster) crowd(servers ...*simcluster.Server) {
	for _, s := range servers {
		s.Disk.Crowd()
	}
	time.Sleep(4 * time.Second)
}

func (c fullCluster) shell(args ...string) {
	c.t.Helper()
	_, err := c.Shell(c.t.Context(), args...)
	testenv.Must(c.t, err)
}

func (c fullCluster) awaitHealthy() {
	c.t.Helper()
	testenv.Must(c.t, simcluster.Await(recoveryTime, func(ctx context.Context) error {
		out, err := c.Shell(ctx, "health")
		if err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	}))
	c.accepts("set resumed 1")
}

const bulkRecords = 60

// load stores 2 MB in the files of a table.
func (c fullCluster) load(table *clientlib.Table, name string) {
	for i := range bulkRecords {
		testenv.Must(c.t, table.Set(c.t.Context(), fmt.Append(nil, i), nil, make([]byte, 32<<10)))
	}
	c.shell("start_manual_compact", name)
	time.Sleep(10 * time.Second)
}

func (c fullCluster) folders(s *simcluster.Server, pattern string) []string {
	found, err := filepath.Glob(filepath.Join(c.Dir(), s.Name, "data", "reps", pattern))
	testenv.Must(c.t, err)
	return found
}

func TestFullDisksAcceptOnlyRedisRemovals(t *testing.T) {
	for layout, partitions := range map[string]int32{none: 4, proto.LayoutSingle: 1, proto.LayoutSpread: 4} {
		t.Run(layout, func(t *testing.T) {
			inFullCluster(t, layout, partitions, func(t *testing.T, c fullCluster) {
				c.accepts("mset a 1 b 1 c 1 d 1 e 1 f 1 g 1", "hset h a 1 b 1 c 1", "sadd s a b c", "rpush l a b c d e f g h i j k l",
					"zadd z 1 a 2 b 3 c", "xadd x 1 a 1", "xgroup create x g 0")
				c.crowd(c.Replicas...)
				c.refuses("set a 2", "hset h d 1", "rpoplpush l l", "multi; del a; incr a; exec", "eval return(1) 1 a", "xgroup create x h 0")
				c.accepts("del a", "unlink b c d", "expire e 100", "getdel e", "hdel h a", "hexpire h 100 fields 1 b", "srem s a", "spop s",
					"lpop l", "blpop l 1", "ltrim l 0 5", "zpopmin z", "xtrim x maxlen 0", "xgroup destroy x g",
					"multi; lrange l 0 1; lpop l; brpop l 1; exec")
				if layout != none {
					c.refuses("multi; del f; set g 2; exec")
					c.accepts("watch f; multi; del f g; hdel h c; zrem z b; lpop l; expire s 100; exec")
				}
				c.accepts("flushdb")
				c.accepts("llen h", "hlen l", "hlen s") // a key that is left has the wrong type
			})
		})
	}
}

func TestFullDisksAcceptOnlyNativeDeletes(t *testing.T) {
	inFullCluster(t, none, 4, func(t *testing.T, c fullCluster) {
		ctx, table, k, v := t.Context(), c.table, []byte("k"), []byte("v")
		var deletes []clientlib.TxnOp
		for i := range 8 {
			deletes = append(deletes, clientlib.OpDel(fmt.Append(nil, i), nil))
			testenv.Must(t, table.Set(ctx, fmt.Append(nil, i), nil, v))
		}
		testenv.Must(t, table.Set(ctx, k, k, v))
		c.crowd(c.Replicas...)
		mutate := func(m clientlib.Mutation) error {
			_, err := table.CheckAndMutate(ctx, k, k, clientlib.CheckTypeNoCheck, nil, []clientlib.Mutation{{SortKey: v, Del: true}, m}, nil)
			return err
		}
		commit := func(ops ...clientlib.TxnOp) error {
			_, err := table.Txn().Then(ops...).Commit(ctx)
			return err
		}
		for i, err := range []error{
			table.Set(ctx, k, k, v), mutate(clientlib.Mutation{SortKey: k, Value: v}), commit(deletes[0], clientlib.OpSet(k, k, v)),
		} {
			if !errors.Is(err, proto.ErrDiskInsufficient) {
				t.Errorf("write %d: %v", i, err)
			}
		}
		_, err := table.Expire(ctx, k, k, time.Hour)
		testenv.Must(t, errors.Join(err, mutate(clientlib.Mutation{SortKey: k, Del: true}), table.Del(ctx, k, k),
			table.MultiDel(ctx, k, [][]byte{k, v}), commit(deletes[0]), commit(deletes...)))
		if got, _ := table.Get(ctx, []byte("7"), nil); got != nil {
			t.Errorf("a deleted record is %q", got)
		}
	})
}

// With any one server exhausted, it is a primary of some partitions and a secondary of the others.
func TestExhaustedDiskRefusesDeletes(t *testing.T) {
	inFullCluster(t, none, 4, func(t *testing.T, c fullCluster) {
		heal := c.Replicas[2].Disk.Fill()
		c.crowd(c.Replicas[:2]...)
		c.refuses("del a", "del b", "del c", "del d", "del e", "del f")
		heal()
		time.Sleep(4 * time.Second)
		c.accepts("del a b c d e f")
	})
}

func TestExpiredTableFreesFullDisksAndAHeldOneIsKept(t *testing.T) {
	inFullCluster(t, none, 1, func(t *testing.T, c fullCluster) {
		ids := map[string]int32{}
		for _, name := range []string{"held", "dropped"} {
			c.shell("create", name, "-p", "2")
			table, err := c.Client.OpenTable(t.Context(), name)
			testenv.Must(t, err)
			c.load(table, name)
			ids[name] = table.ID()
		}
		c.crowd(c.Replicas...)
		c.shell("drop", "held", "--yes")
		time.Sleep(2 * time.Minute)
		c.refuses("set a 1")

		c.shell("drop", "dropped", "--yes", "--reserve_seconds", "1")
		time.Sleep(time.Minute)
		c.accepts("set a 1")
		for _, s := range c.Replicas { // its log still has records of the deleted replicas
			testenv.Must(t, errors.Join(s.Kill(), s.Start()))
			if left := c.folders(s, fmt.Sprint(ids["dropped"], ".*")); len(left) > 0 {
				t.Errorf("%s has %v", s.Name, left)
			}
		}
		c.shell("recall", fmt.Sprint(ids["held"]))
		c.awaitHealthy()
		c.shell("-t", "held", "get", "7", "")
	})
}

func TestExpiredTableKeepsItsFilesUntilTheDiskIsFull(t *testing.T) {
	inFullCluster(t, none, 1, func(t *testing.T, c fullCluster) {
		c.load(c.table, "temp")
		s := c.Replicas[0]
		size := s.Disk.ReplicaBytes()
		c.shell("drop", "temp", "--yes", "--reserve_seconds", "1")
		time.Sleep(2 * time.Minute)
		if len(c.folders(s, "*.gar")) != 1 || s.Disk.ReplicaBytes() < size {
			t.Fatalf("%d of %d bytes are left in %v", s.Disk.ReplicaBytes(), size, c.folders(s, "*"))
		}
		c.crowd(s)
		if left := s.Disk.ReplicaBytes(); left != 0 {
			t.Errorf("%d bytes are left", left)
		}
	})
}

// Disks fill one after the other, so the first server has left its partitions before the deletes.
func TestReplicaThatMissedDeletesIsReplacedOnlyBesideTwoWorkingMembers(t *testing.T) {
	inFullCluster(t, none, 1, func(t *testing.T, c fullCluster) {
		c.load(c.table, "temp")
		first, other := c.Replicas[2], c.Replicas[1]
		size := first.Disk.ReplicaBytes()
		keeps := func(when string) {
			t.Helper()
			time.Sleep(90 * time.Second)
			if left := first.Disk.ReplicaBytes(); left < size {
				t.Fatalf("%s, %d of %d bytes are left", when, left, size)
			}
		}
		c.crowd(first)
		keeps("before the deletes")
		c.accepts("set a 1")
		for i := 1; i < bulkRecords; i++ {
			testenv.Must(t, c.table.Del(t.Context(), fmt.Append(nil, i), nil))
		}
		c.shell("start_manual_compact", "temp")
		time.Sleep(2 * time.Second)
		testenv.Must(t, other.Kill())
		keeps("with one member")
		testenv.Must(t, other.Start())
		c.awaitHealthy()
		c.shell("check_replicas", "temp", "--wait")
		c.shell("-t", "temp", "get", "0", "")
	})
}

func TestExpiredTableFreesExhaustedDisks(t *testing.T) {
	inFullCluster(t, none, 1, func(t *testing.T, c fullCluster) {
		c.load(c.table, "temp")
		c.accepts("set unflushed 1")
		for _, s := range c.Replicas {
			s.Disk.Fill()
		}
		c.shell("drop", "temp", "--yes", "--reserve_seconds", "1")
		time.Sleep(time.Minute)
		for _, s := range c.Replicas {
			if left := s.Disk.ReplicaBytes(); left != 0 {
				t.Errorf("%s has %d bytes in %v", s.Name, left, c.folders(s, "*"))
			}
		}
	})
}

func TestFullDiskFlushesStoresSoThatTheLogIsReused(t *testing.T) {
	inFullCluster(t, none, 1, func(t *testing.T, c fullCluster) {
		for range 20 { // more than two segments
			testenv.Must(t, c.table.Set(t.Context(), []byte("k"), nil, make([]byte, 32<<10)))
		}
		s := c.Replicas[0]
		before := s.Disk.ReplicaBytes()
		c.crowd(c.Replicas...)
		time.Sleep(10 * time.Second)
		if after := s.Disk.ReplicaBytes(); after < before+32<<10 {
			t.Errorf("the store has %d bytes, and had %d", after, before)
		}
	})
}
