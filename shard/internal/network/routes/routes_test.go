package routes

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyUsedRoutesAreRefreshed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, table, meta := openTable(t)
		meta.queries.Store(0)
		meta.port.Store(2)
		for range 3 * lookEvery / time.Second {
			table.View()
			time.Sleep(time.Second)
		}
		if n, primary := meta.queries.Load(), table.View().Map.Entries[0].Primary; n < 2 || n > 3 || primary != "server:2" {
			t.Errorf("three intervals of use: %d queries, and the primary is %s", n, primary)
		}
		time.Sleep(time.Second)
		meta.queries.Store(0)
		time.Sleep(3 * lookEvery)
		if meta.queries.Load() != 0 {
			t.Error("an unused table was refreshed")
		}
	})
}
