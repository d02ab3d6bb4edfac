//go:build system

package redisserver

import (
	"strings"
	"testing"

	"pegasus/engine/redis/redistest"
)

func TestMonitorQuotesAsRedisDoes(t *testing.T) {
	t.Parallel()
	var line strings.Builder
	line.WriteString(`echo "`)
	for b := range 256 {
		line.WriteString(`\x` + "0123456789abcdef"[b>>4:][:1] + "0123456789abcdef"[b&15:][:1])
	}
	line.WriteString(`"`)
	socket := redistest.Start(t)
	real := redistest.Dial(t, socket)
	real.Do("monitor")
	redistest.Dial(t, socket).Do(line.String())
	_, want, _ := strings.Cut(strings.TrimSpace(real.Reply()), "] ")

	f := newFleet(t)
	m, c := f.monitor(0, "admin"), f.connect(1, "ann")
	c.lastReply(line.String())
	m.shows("[1 client:2] " + want)
	c.lastReply("set k " + strings.Repeat("v", maxMonitoredWord+7))
	m.shows(`[1 client:2] "set" "k" "` + strings.Repeat("v", maxMonitoredWord) + `... (7 more bytes)"`)
	c.lastReply("del" + strings.Repeat(" k", maxMonitoredLine))
	f.pass(2 * idlePollInterval)
	if len(m.out) > maxMonitoredLine+100 || !strings.HasSuffix(string(m.out), " more arguments)\"\r\n") {
		t.Errorf("a line of %d bytes", len(m.out))
	}
}
