package scenario

import (
	"bytes"
	"context"
	"testing"
)

func TestScenarioArguments(t *testing.T) {
	for _, args := range [][]string{
		{"--learn", "--groups"}, {"--learn", "--size", "0"}, {"--size", "x"}, {"--size", "5"}, {"--scale", "8,x"}, {"--scale", "0"}, {"--scans", "--json"},
		{"--tails", "--profile", "x"}, {"--tails", "--block-cache", "1KiB"}, {"--tails", "--block-cache", "8"}, {"--block-cache", "8MiB"}, {"--peak", "--shards", "2"},
		{"--shards", "2"}, {"--suite", "x", "--workload", "get"}, {"--suite", "x", "--rate", "5"}, {"--gate-runs", "7"}, {"--peak", "--store", "redis"},
		{"--cold", "4,0"}, {"--steady"}, {"--learn", "--steady"},
	} {
		var out bytes.Buffer
		if err := run(context.Background(), args, &out, &out); err == nil {
			t.Errorf("%q is accepted", args)
		}
	}
}
