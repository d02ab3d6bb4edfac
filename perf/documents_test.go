package perf

import (
	"bytes"
	"compress/flate"
	"encoding/json"
	"errors"
	"slices"
	"testing"
)

func TestOnlyDocumentsCompress(t *testing.T) {
	const size = 32 << 10
	for documents, bounds := range map[bool][2]float64{true: {0.15, 0.3}, false: {1, 1.01}} {
		values := newSource(&Workload{Records: 1, ValueSize: size, Documents: documents}, 1).values
		var packed bytes.Buffer
		w, _ := flate.NewWriter(&packed, flate.DefaultCompression) // the level is valid
		_, err := w.Write(values[len(values)-size:])
		if err := errors.Join(err, w.Close()); err != nil {
			t.Fatal(err)
		}
		if share := float64(packed.Len()) / size; share < bounds[0] || share > bounds[1] {
			t.Errorf("documents %v: compressed to %.3f, want %v", documents, share, bounds)
		}
		if first, _, _ := bytes.Cut(values, []byte("\n")); documents && !json.Valid(first) {
			t.Errorf("not JSON: %s", first)
		}
	}
}

func TestScatteredVisitsEveryRecordOncePerPass(t *testing.T) {
	for _, n := range []uint64{1, 2, 10, 1000, 1024} {
		pick, visits, order := newChooser(&Workload{Records: n, Distribution: Scattered}, nil), make([]int, n), []uint64{}
		for range 2 * n {
			order = append(order, pick.next(nil))
			visits[order[len(order)-1]]++
		}
		if slices.Min(visits) != 2 || n >= 1000 && slices.Max(order[:10]) < n/2 {
			t.Errorf("%d records: %v", n, order)
		}
	}
}
