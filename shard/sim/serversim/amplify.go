package serversim

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"pegasus/clientlib"
)

// startAmplifier adds a Go client whose small transactions have replies that need a reservation.
// Each also increments a counter, which shows whether a refused one has had an effect.
func startAmplifier(w *world) {
	table := w.openNative()
	w.spawn(&w.clients, func(r random) {
		n := &native{w, "amplifier", r, table, goTimeout}
		counter := []byte("amplifier")
		var acknowledged, inDoubt int64
		for w.goesOn(r.between(0, 10*w.think), draining) {
			hash, value := fmt.Append(nil, "amplified", r.IntN(4)), fmt.Appendf(nil, "%1000s", w.unique())
			x := table.Txn().Then(clientlib.OpIncr(counter, counter, 1), clientlib.OpSet(hash, counter, value))
			x.Then(slices.Repeat([]clientlib.TxnOp{clientlib.OpGet(hash, counter)}, 70)...)
			var result *clientlib.TxnResult
			switch n.request("an amplifying transaction", func(ctx context.Context) (err error) {
				result, err = x.Commit(ctx)
				return err
			}) {
			case unknown:
				inDoubt++
			case succeeded:
				acknowledged++
				w.Counts["amplifying transactions"]++
				count, last := result.Results[0].Int, result.Results[len(result.Results)-1].Value
				if count < acknowledged || count > acknowledged+inDoubt || !bytes.Equal(last, value) {
					w.fail("once", "amplifying transaction %d, after %d in doubt, counts %d and reads %q", acknowledged, inDoubt, count, bytes.TrimSpace(last))
				}
			}
		}
	})
}
