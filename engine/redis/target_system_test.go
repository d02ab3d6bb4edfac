//go:build system

package redis

import (
	"testing"

	"pegasus/netcore/proto"
)

// target is the side of a comparison with Redis that is under test: a bench or a spreadTable.
type target interface {
	run(req *proto.RedisRequest) string
	// rounds returns the target's share of n random commands.
	rounds(n int) int

	watch(name string) (token []byte)
	commits(name string, token []byte) bool
	// mayBeUnchanged returns false if the last request is known to have written.
	mayBeUnchanged() bool

	notifyOf(letters string)
	// notificationsOf runs a command and returns its keyevent notifications. A target that gets
	// them asynchronously waits for the expected number.
	notificationsOf(line string, expected int) string
}

// targetMaker returns a target without keys.
type targetMaker func(*testing.T) target

func inMemory(t *testing.T) target { return newBench(t) }

// replyOf is bench.do for any target.
func replyOf(t *testing.T, s target, v3 bool, line string) string {
	t.Helper()
	req := request(t, false, line)
	req.V3 = v3
	return shown(s.run(req))
}

func (b *bench) rounds(n int) int     { return n }
func (b *bench) mayBeUnchanged() bool { return b.work.Idle() }

func (b *bench) notificationsOf(line string, _ int) string {
	b.doSingle(line)
	return b.notified()
}
