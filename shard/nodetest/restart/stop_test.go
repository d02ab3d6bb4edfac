package shard

import (
	"strconv"
	"sync"
	"testing"

	"pegasus/netcore/proto"
)

// Clients stream increments through both shards while the server stops. Each must get an answer to
// every request up to the one that the notice names, and no later request may be executed.
func TestStopLeavesNoOutcomeUnknown(t *testing.T) {
	const shards, partitions, clients, window = 2, 4, 8, 32
	c := newCluster(t, shards)
	c.table(1, partitions, nil)
	executed := make([]int, clients)
	var streaming, ended sync.WaitGroup
	for i := range clients {
		client, key := c.dialShard(i%shards), strconv.Itoa(i/shards)
		client.put(1, partitions, key, strconv.Itoa(i), "0")
		g, hash := partOf(1, partitions, key)
		send := func() {
			client.add(proto.CodeIncr, g, hash, incrArgs(key, strconv.Itoa(i), 1))
			_, _ = client.conn.Write(client.out) // fails once the server has closed
			client.out = client.out[:0]
		}
		streaming.Add(1)
		ended.Go(func() {
			for range window {
				send()
			}
			streaming.Done()
			for answered := int32(1); ; answered++ { // the first one was the put
				reply, err := client.read()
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
	idle := c.dial()
	idle.put(1, partitions, "idle", "", "")
	streaming.Wait()
	c.restart(shards)
	ended.Wait()
	reply := idle.recv()
	if notice, ok := reply.ClosingNotice(); !ok || notice.LastRead != idle.seq {
		t.Errorf("an idle client got %+v, want a notice after request %d", reply, idle.seq)
	}

	c.served(1, partitions)
	reader := c.dial()
	for i, want := range executed {
		if got, _ := reader.get(1, partitions, strconv.Itoa(i/shards), strconv.Itoa(i)); got != strconv.Itoa(want) {
			t.Errorf("client %d: the counter is %s after %d successful increments", i, got, want)
		}
	}
}
