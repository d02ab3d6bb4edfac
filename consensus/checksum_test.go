package consensus

import (
	"fmt"
	"testing"
	"time"
)

// BenchmarkChecksum reports the time that checksums add to one mutation on three members together.
// Groups with and without them take turns.
func BenchmarkChecksum(b *testing.B) {
	const rounds = 100
	for _, size := range []int{150, 4 << 10} {
		b.Run(fmt.Sprint("bytes=", size), func(b *testing.B) {
			groups := [2]*trio{newTrio(b, size), newTrio(b, size)}
			groups[1].nodes[0].EnableChecksums()
			var spent [2]time.Duration
			for b.Loop() {
				for i, c := range groups {
					began := time.Now()
					for range rounds {
						c.round(1)
					}
					spent[i] += time.Since(began)
				}
			}
			b.ReportMetric(float64(spent[1]-spent[0])/float64(b.N*rounds), "added-ns/mutation")
		})
	}
}
