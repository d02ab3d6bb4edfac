package loop

import (
	"sync"
	"testing"
)

func TestDescriptorsAreAvailableDuringTheFirstCount(t *testing.T) {
	for i := 0; i < 5000 && !t.Failed(); i++ {
		var table fileTable
		var workers sync.WaitGroup
		for range acceptWorkers {
			workers.Go(func() {
				if left, kept := table.left(); left <= kept {
					t.Errorf("%d descriptors are left, and %d are reserved", left, kept)
				}
				table.take()
			})
		}
		workers.Wait()
	}
}
