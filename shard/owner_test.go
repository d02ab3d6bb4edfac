//go:build race || ownercheck

package shard

import (
	"fmt"
	"strings"
	"testing"

	"pegasus/consensus/mutlog"
)

// A log reader may be read in a lane, but closing it there changes the log under its loop.
func TestLoopObjectsAssertTheirOwner(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	c.Table(1, 1, nil)
	c.put(1, 1)
	var reader *mutlog.Reader
	var err error
	p := onPartition(c.Node, only, func(p *partition) *partition {
		reader, err = p.shard.log.Read(only, p.replica.Committed(), p.replica.Committed())
		return p
	})
	if err != nil {
		t.Fatal(err)
	}
	for name, use := range map[string]func(){
		"Reader.Close": func() { _ = reader.Close() },
		"Log.Forget":   func() { p.shard.log.Forget(only) },
	} {
		func() {
			defer func() {
				if got := fmt.Sprint(recover()); !strings.Contains(got, "outside the event loop") {
					t.Errorf("%s outside the loop: panic %s", name, got)
				}
			}()
			use()
		}()
	}
	if err := onPartition(c.Node, only, func(*partition) error { return reader.Close() }); err != nil {
		t.Error(err)
	}
}
