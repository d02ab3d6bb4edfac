package shard

import (
	"pegasus/engine"
	"pegasus/engine/receipt"
)

// openReceipts starts the receipts of a store that was opened or replaced. timestamp is that of its
// newest known mutation.
func openReceipts(p *partition, store engine.Upkeep, timestamp int64) {
	t := &p.writes.Receipts
	t.Reset()
	if store.AppliedDecree() > 0 {
		t.Forget(max(timestamp, p.shard.node.clock.Read().Micros) + receipt.MaxLead.Microseconds())
	}
}
