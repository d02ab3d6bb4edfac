package faults

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/clientlib/internal/shell"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/conf/testcluster/netlab"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// centre is a cluster that duplicates a table to another cluster and receives its writes.
type centre struct {
	*world
	name  string
	table *clientlib.Table
	load  *load
	marks int
}

const (
	spread     = "spread" // the table that both have
	sharedKeys = 50

	// catchUp bounds the time in which a backlog must get through a narrow link.
	catchUp = 2 * testcluster.Timeout
)

// centres starts two clusters with a link between them and a client load in each.
func centres(t *testing.T) (both [2]*centre, link *wan) {
	t.Helper()
	network, err := onebox.NewNetwork()
	if err != nil {
		t.Fatal(err)
	}
	second := network.Second()
	t.Cleanup(network.Close)
	t.Cleanup(second.Close)
	for i, n := range []*onebox.Network{network, second} {
		c := &centre{world: open(t, onebox.Options{Metas: 1, Network: n}), name: []string{"berlin", "paris"}[i]}
		_, err := c.client.CreateTable(testcluster.Context(t), clientlib.TableSpec{Name: spread, Partitions: int32(2 + i), Replicas: replicas})
		c.Must(err)
		c.Must(c.client.WaitHealthy(testcluster.Context(t), spread, replicas))
		c.table, err = c.client.OpenTable(testcluster.Context(t), spread)
		c.Must(err)
		both[i] = c
	}
	if secured() {
		trustEachOther(t, both[0].world, both[1].world)
	}
	link = newWAN(t, both[0].Nodes, both[1].Nodes)
	for i, c := range both {
		other := both[1-i]
		c.Must(c.admin().SetClusterID(testcluster.Context(t), int32(i+1)))
		c.Must(c.admin().AddCluster(testcluster.Context(t), other.name, admin.Cluster{ID: int32(2 - i), Metas: other.Metas()}))
	}
	for i, c := range both {
		_, err := c.admin().AddDuplication(testcluster.Context(t), &proto.DuplicationAddRequest{AppName: spread, RemoteClusterName: both[1-i].name})
		c.Must(err)
		c.load = startLoad(t, c.client, spread, c.name, uint64(i))
		c.load.run(c.contend)
		t.Cleanup(func() {
			c.load.end()
			c.load.tell()
		})
	}
	return both, link
}

// contend writes and deletes keys that the other cluster's clients write too. Either may win, as
// long as both clusters agree.
func (c *centre) contend() {
	n := 0
	c.load.paced(func() {
		n++
		ctx, cancel := context.WithTimeout(context.Background(), opTimeout)
		defer cancel()
		key := fmt.Append(nil, "shared", n%sharedKeys)
		err := error(nil)
		if n%7 == 0 {
			err = c.table.Del(ctx, key, sortKey)
		} else {
			err = c.table.Set(ctx, key, sortKey, fmt.Append(nil, c.name, n))
		}
		if err != nil {
			c.load.failed(opSet, err)
		}
	})
}

// reaches measures how long writes take to the other cluster, between all pairs of partitions.
func (c *centre) reaches(other *centre) time.Duration {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 2*catchUp)
	defer cancel()
	c.marks++
	keys := make([][]byte, 12)
	from := time.Now()
	for i := range keys {
		keys[i] = fmt.Append(nil, "mark of ", c.name, c.marks, ".", i)
		c.Must(c.table.Set(ctx, keys[i], sortKey, keys[i]))
	}
	c.Must(testenv.Poll(catchUp, func() error {
		for len(keys) > 0 {
			if v, err := other.table.Get(ctx, keys[0], sortKey); err != nil || !bytes.Equal(v, keys[0]) {
				return fmt.Errorf("%s does not reach %s: %w", keys[0], other.name, cmp.Or(err, c.behind()))
			}
			keys = keys[1:]
		}
		return nil
	}))
	return time.Since(from).Round(time.Millisecond)
}

// fill writes values that cannot be compressed.
func (c *centre) fill(bytes int) {
	c.t.Helper()
	const size = 16 << 10
	random := rand.NewChaCha8([32]byte{})
	for i := range bytes / size {
		value := make([]byte, size)
		_, _ = random.Read(value) // never fails
		c.Must(c.table.Set(testcluster.Context(c.t), fmt.Append(nil, "filled by ", c.name, i), sortKey, value))
	}
}

// behind returns the duplication backlog that the meta server reports, or nil if there is none.
func (c *centre) behind() error {
	list, err := c.admin().Duplications(testcluster.Context(c.t), spread)
	if err != nil {
		return err
	}
	if len(list) != 1 || len(list[0].PartitionStates) != c.table.Partitions() {
		return fmt.Errorf("%s tells of %d duplications: %+v", c.name, len(list), list)
	}
	var errs []error
	for i, s := range list[0].PartitionStates {
		if s.More == nil || s.More.Lag != 0 || s.More.Trouble != "" || s.More.Confirmed != s.LastCommittedDecree {
			errs = append(errs, fmt.Errorf("partition %d of %s has %d, %+v", i, c.name, s.LastCommittedDecree, s.More))
		}
	}
	return errors.Join(errs...)
}

func (c *centre) parts() (all []int) {
	for p := range c.table.Partitions() {
		all = append(all, p)
	}
	return all
}

// records reads the whole table.
func (c *centre) records() (map[string]string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), testcluster.Timeout)
	defer cancel()
	scanners, err := c.table.GetUnorderedScanners(ctx, 1, nil)
	if err != nil {
		return nil, err
	}
	all := map[string]string{}
	for _, s := range scanners {
		for {
			done, hash, sort, value, err := s.Next(ctx)
			if err != nil {
				return nil, err
			}
			if done {
				break
			}
			all[string(hash)+"/"+string(sort)] = string(value)
		}
	}
	return all, nil
}

// same returns an error unless both clusters have the same records.
func same(both [2]*centre) error {
	a, err := both[0].records()
	if err != nil {
		return err
	}
	b, err := both[1].records()
	if err == nil && !maps.Equal(a, b) {
		err = fmt.Errorf("%s has %d records, %s has %d, and they are not the same", both[0].name, len(a), both[1].name, len(b))
	}
	return err
}

// verify has the shell compare the table with that of the other cluster.
func (c *centre) verify(other *centre) {
	c.t.Helper()
	var out bytes.Buffer
	s := cli.New(cli.Options{
		Load: func(string) (cli.Settings, error) {
			all := cli.Settings{TLS: map[string]*clientlib.TLSFiles{}, Logins: map[string]cli.Login{}}
			for _, k := range []*centre{c, other} {
				o := k.options(clientlib.Options{})
				all.Clusters = append(all.Clusters, cli.Cluster{Name: k.name, Metas: o.Metas})
				all.TLS[k.name], all.Logins[k.name] = o.TLSFiles, cli.Login{User: o.User, PasswordFile: o.PasswordFile}
			}
			return all, nil
		},
		In: strings.NewReader(""), Out: &out, Err: &out,
	})
	defer s.Close()
	if err := shell.Run(s, testcluster.Context(c.t), []string{"verify_duplication", spread, other.name}); err != nil || !strings.Contains(out.String(), "the same records") {
		c.t.Errorf("verify_duplication in %s: %v\n%s", c.name, err, &out)
	}
}

// Two data centres that duplicate to each other recover by themselves on a link that is slow,
// narrow, lossy and cut, and their clients notice nothing.
func TestBadLinkBetweenDataCentres(t *testing.T) {
	long(t)
	testcluster.ShortLeases(t)
	netlab.NeedRelay(t)
	if !alone(t) {
		return
	}
	both, link := centres(t)
	berlin, paris := both[0], both[1]
	const slow, lossy = 100 * time.Millisecond, 0.03
	for _, phase := range []struct {
		name                  string
		roundTrip             time.Duration
		loss                  float64
		fromBerlin, fromParis bool // the link is cut in this direction
		backlog               int  // bytes that berlin gets meanwhile
	}{
		{name: "slow", roundTrip: slow},
		{name: "lossy", loss: lossy},
		{name: "slow and lossy", roundTrip: slow, loss: lossy},
		{name: "cut from berlin to paris", roundTrip: slow, loss: lossy, fromBerlin: true},
		{name: "cut from paris to berlin", roundTrip: slow, loss: lossy, fromParis: true},
		// More than the link carries in the time that a round of the sender has.
		{name: "cut", roundTrip: slow, loss: lossy, fromBerlin: true, fromParis: true, backlog: 12 << 20},
	} {
		link.quality(phase.roundTrip, phase.loss, 1<<20)
		if phase.fromBerlin || phase.fromParis {
			link.cut(phase.fromBerlin, phase.fromParis)
			hold(outage)
			berlin.fill(phase.backlog)
		}
		for _, c := range both {
			c.Must(c.load.progress(c.parts()...))
		}
		link.cut(false, false)
		t.Logf("%s: then writes reach paris in %v, berlin in %v", phase.name, berlin.reaches(paris), paris.reaches(berlin))
	}
	for _, c := range both {
		c.load.end()
	}
	from := time.Now()
	berlin.Must(testenv.Poll(catchUp, func() error { return same(both) }))
	berlin.Must(testenv.Poll(testcluster.Timeout, func() error { return errors.Join(berlin.behind(), paris.behind()) }))
	t.Logf("both were the same %v after the last write; %v", time.Since(from).Round(time.Millisecond), link)
	for i, c := range both {
		c.verify(both[1-i])
		c.load.check()
		if n := c.load.failures(); n > 0 {
			t.Errorf("%d operations failed in %s", n, c.name)
		}
	}
}
