package restart

import (
	"strconv"
	"sync"
	"testing"

	"pegasus/netcore/proto"
	"pegasus/shard/nodetest"
	"pegasus/shard/nodetest/fixture"
)

// Clients stream increments through both shards while the server stops. Each must get an answer to
// every request up to the one that the notice names, and no later request may be executed.
func TestStopLeavesNoOutcomeUnknown(t *testing.T) {
	const shards, partitions, clients, window = 2, 4, 8, 32
	c := nodetest.NewCluster(t, shards)
	c.Table(1, partitions, nil)
	executed := make([]int, clients)
	var streaming, ended sync.WaitGroup
	for i := range clients {
		client, key := c.DialShard(i%shards), strconv.Itoa(i/shards)
		client.Put(1, partitions, key, strconv.Itoa(i), "0")
		g, hash := fixture.PartOf(1, partitions, key)
		send := func() {
			client.Add(proto.CodeIncr, g, hash, fixture.IncrArgs(key, strconv.Itoa(i), 1))
			_, _ = client.Conn.Write(client.Out) // fails once the server has closed
			client.Out = client.Out[:0]
		}
		streaming.Add(1)
		ended.Go(func() {
			for range window {
				send()
			}
			streaming.Done()
			for answered := int32(1); ; answered++ { // the first one was the put
				reply, err := client.Read()
				if err != nil {
					t.Errorf("client %d: the connection ended without a notice: %v", i, err)
					return
				}
				if notice, ok := reply.ClosingNotice(); ok {
					if notice.LastRead != answered {
						t.Errorf("client %d: %d requests were read, but %d answered", i, notice.LastRead, answered)
					}
					return
				}
				switch code := reply.Code(); code {
				case proto.ErrOK:
					executed[i]++
				case proto.ErrInvalidState:
				default:
					t.Errorf("client %d: %v", i, code)
				}
				send()
			}
		})
	}
	idle := c.Dial()
	idle.Put(1, partitions, "idle", "", "")
	streaming.Wait()
	c.Restart(shards)
	ended.Wait()
	reply := idle.Recv()
	if notice, ok := reply.ClosingNotice(); !ok || notice.LastRead != idle.Seq {
		t.Errorf("an idle client got %+v, want a notice after request %d", reply, idle.Seq)
	}

	c.Served(1, partitions)
	reader := c.Dial()
	for i, want := range executed {
		if got, _ := reader.Get(1, partitions, strconv.Itoa(i/shards), strconv.Itoa(i)); got != strconv.Itoa(want) {
			t.Errorf("client %d: the counter is %s after %d successful increments", i, got, want)
		}
	}
}
