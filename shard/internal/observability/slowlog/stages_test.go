package slowlog

import "testing"

func TestStallsAreNotBlamedOnOthers(t *testing.T) {
	stalled := func(from, to int64) int64 { return max(min(to, 900)-max(from, 100), 0) }
	for before, want := range map[Stages]Stages{
		{Relay: 1000}:                          {Loop: 807, Relay: 200},
		{Queue: 50, Log: 100, Peers: 800}:      {Loop: 807, Queue: 50, Log: 50, Peers: 50},
		{Lane: 10, Store: 190, Back: 750}:      {Loop: 707, Lane: 10, Store: 190, Back: 50},
		{Queue: 100, Store: 800}:               {Loop: 7, Queue: 100, Store: 800}, // it has caused the stall
		{Queue: 900, Log: 50, Peers: 1000_000}: {Loop: 7, Queue: 900, Log: 50, Peers: 1000_000},
	} {
		got := before
		got.SeparateStalls(7, 0, stalled)
		if got != want {
			t.Errorf("%+v became %+v, want %+v", before, got, want)
		}
	}
}
