package rocks_test

import (
	"bytes"
	"os"
	"testing"
	"time"

	"pegasus/engine"
	"pegasus/engine/internal/enginetest"
	"pegasus/engine/rocks"
)

// shared serves all tests that do not look at the cache. With PEGASUS_AT_REST in the environment
// its stores are encrypted.
var shared *rocks.Shared

var testKey = bytes.Repeat([]byte{7}, 32)

func TestMain(m *testing.M) {
	var o rocks.SharedOptions
	if os.Getenv("PEGASUS_AT_REST") != "" {
		o.Key, o.Encrypt = testKey, true
	}
	var err error
	if shared, err = rocks.NewShared(o); err != nil {
		panic(err)
	}
	shared.SetTime(time.Now().UnixMicro(), true)
	code := m.Run()
	shared.Close()
	os.Exit(code)
}

func openWith(o rocks.Options) enginetest.Opener {
	return func(t testing.TB, dir string) engine.Store {
		t.Helper()
		s, err := rocks.Open(dir, o)
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
}

func TestConformance(t *testing.T) {
	for name, o := range map[string]rocks.Options{
		"default":  {},
		"noFilter": {BloomBits: -1, NoPrefixFilter: true, Compression: "none"},
		"tiny":     {WriteBufferBytes: 64 << 10, BlockBytes: 512, TargetFileBytes: 64 << 10, LevelBaseBytes: 128 << 10},
	} {
		if testing.Short() && name != "default" {
			continue // slow; make test-system runs it
		}
		o.Shared = shared
		t.Run(name, func(t *testing.T) { enginetest.Run(t, openWith(o)) })
	}
}
