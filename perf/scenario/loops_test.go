package scenario

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"
)

func TestLoopsAndSoakFlags(t *testing.T) {
	for args, valid := range map[string]bool{
		"--loops 1,16 --no-shard-ports": true, "--soak x.svg --duration 30m --deadline 1h": true,
		"--loops 0": false, "--loops 65": false, "--loops 2 --shards 2": false, "--no-shard-ports": false,
		"--soak x.svg --ops 5": false, "--soak x.svg --loops 1": false, "--deadline 1h": false,
	} {
		if o, err := parse(strings.Fields(args), io.Discard, io.Discard); (err == nil) != valid || valid && !o.scenario() {
			t.Errorf("%s: %v", args, err)
		}
	}
}

func TestLoopsNamesMissingCounters(t *testing.T) {
	l := &loopsRun{unavailable: map[string]error{"instructions": errors.New("no such counter")}}
	var out bytes.Buffer
	if err := l.write(&out); err != nil || !strings.Contains(out.String(), "instructions are not counted: no such counter") {
		t.Errorf("%v: %s", err, &out)
	}
}
