package loop

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestStopGraceBeginsWhenTheContextEnds(t *testing.T) {
	const timeout = time.Minute
	for endsAfter, want := range map[time.Duration]bool{
		timeout / 2: true, timeout + stopGrace - 1: true, timeout + stopGrace + 1: false,
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			done := make(chan struct{})
			defer time.AfterFunc(endsAfter, func() { close(done) }).Stop()
			if got := awaitWithGrace(ctx, done); got != want {
				t.Errorf("a loop that ends after %v: got %v, want %v", endsAfter, got, want)
			}
		})
	}
}
