package redisserver

import (
	"errors"
	"strings"
	"testing"
	"time"

	"pegasus/engine/redis"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/limits/fairshare"
	"pegasus/shard/internal/limits/membudget"
	"pegasus/shard/internal/redis/pubsub"
)

// hubLoop implements pubsub.Loop.
type hubLoop struct{ *fakeHost }

func (l hubLoop) After(d time.Duration, fn func()) func() {
	l.fakeHost.After(d, fn)
	return nil
}

func (hubLoop) Account(table int32) *fairshare.Account {
	return fairshare.NewLedger(new(fairshare.Activity)).Account(table)
}

func TestRESP2SubscriberGetsMessagesAndRunsFewCommands(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	s := w.client("subscribe a b a;psubscribe a*;ssubscribe a")
	s.got("*3 $9 subscribe $1 a :1 *3 $9 subscribe $1 b :2 *3 $9 subscribe $1 a :2 " +
		"*3 $10 psubscribe $2 a* :3 *3 $10 ssubscribe $1 a :1")
	p := w.client("publish a 1;spublish a 2;publish c 3;multi;publish b 4;incr n;publish ab 5;exec")
	p.got(":2 :1 :0 +OK +QUEUED +QUEUED +QUEUED *3 :1 :1 :1")
	s.got("*3 $7 message $1 a $1 1 *4 $8 pmessage $2 a* $1 a $1 1 *3 $8 smessage $1 a $1 2 " +
		"*3 $7 message $1 b $1 4 *4 $8 pmessage $2 a* $2 ab $1 5")

	p.send("pubsub channels;pubsub channels b*;pubsub numsub a x;pubsub numpat;pubsub shardchannels;pubsub shardnumsub a")
	p.got("*2 $1 a $1 b *1 $1 b *4 $1 a :1 $1 x :0 :1 *1 $1 a *2 $1 a :1")
	p.send("watch n;incr n;multi;publish a aborted;exec")
	p.got("+OK :2 +OK +QUEUED *-1")

	s.send("ping;ping x;get k")
	s.got("*2 $4 pong $0  *2 $4 pong $1 x -ERR Can't execute 'get': " +
		"only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context")
	s.send("unsubscribe;unsubscribe;sunsubscribe a;reset;ping")
	s.got("*3 $11 unsubscribe $1 a :2 *3 $11 unsubscribe $1 b :1 *3 $11 unsubscribe $-1 :1 " +
		"*3 $12 sunsubscribe $1 a :0 +RESET +PONG")
	w.client("subscribe a").conn.Closed()
	if !w.hub.Idle() {
		t.Error("subscriptions are left after RESET and a disconnection")
	}
}

func TestRESP3SubscriberGetsPushesBetweenReplies(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	s := w.client("hello 3")
	s.out = nil
	s.send("subscribe a;ping;blpop k 0")
	w.client("publish a x;rpush k y")
	s.got(">3 $9 subscribe $1 a :1 +PONG >3 $7 message $1 a $1 x " + popped("k", "y"))
	s.send("publish a own")
	s.got(":1 >3 $7 message $1 a $3 own")
}

func TestSubscribersNeedTheReadPermission(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	s := w.client("subscribe a")
	s.out, s.denied = nil, true
	w.client("publish a secret").got(":0")
	s.got("")
	if !errors.Is(s.aborted, errRevoked) {
		t.Errorf("the subscriber was closed with %v", s.aborted)
	}
	stranger := w.client("ping")
	stranger.denied = true
	stranger.send("psubscribe *;pubsub channels")
	denied := strings.TrimSpace(string(errorText(proto.ErrACLDeny)))
	stranger.got("+PONG " + denied + " " + denied)
}

func TestSubscriberIsLimitedInPatternsAndUnreadOutput(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	s := w.client("psubscribe a " + strings.Repeat("*", 1025))
	if !strings.HasPrefix(string(s.out), "-ERR a connection may have") || !w.hub.Idle() {
		t.Errorf("a long pattern: %q", s.out)
	}
	s.send("subscribe a")
	s.out = make([]byte, maxUnsentMessages+1)
	p := w.client("publish a x")
	w.pass(2 * pubsub.MaxLag)
	p.got(":0")
	if !errors.Is(s.aborted, errSlowSubscriber) {
		t.Errorf("the slow subscriber was closed with %v", s.aborted)
	}
}

func TestLongChannelDisconnectsNoSubscriber(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	costly, modest := w.client("psubscribe *"+strings.Repeat("a", 1000)+"b"), w.client("psubscribe a*")
	p := w.client("publish " + strings.Repeat("a", 30_000) + " x")
	w.pass(time.Second)
	p.got(":1")
	if costly.aborted != nil || modest.aborted != nil {
		t.Errorf("the costly subscriber was closed with %v, the other with %v", costly.aborted, modest.aborted)
	}
}

func TestPublisherWaitsForASubscriberToCatchUp(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	s := w.client("subscribe a")
	s.out = make([]byte, lagBytes)
	p := w.client("publish a x")
	w.pass(pubsub.MaxLag / 2)
	p.got("")
	s.out = nil
	w.pass(pubsub.MaxLag / 10)
	p.got(":1")
	s.got("*3 $7 message $1 a $1 x")
}

func TestSubscribersReserveTheirMemory(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	budget := membudget.New(membudget.Limits{Total: 1 << 20})
	w.base.conn.server.Memory = budget
	stuck, reader := w.client("subscribe a"), w.client("subscribe b")
	w.client("subscribe " + strings.Repeat("c", 500<<10)).got("-" + redis.NoMemory)

	message := strings.Repeat("m", 300<<10)
	w.client("publish a " + message).got(":1")
	p := w.client("publish b " + message)
	p.got("")
	w.pass(2 * pubsub.MaxLag)
	if !errors.Is(stuck.aborted, errOutboxMemory) {
		t.Fatalf("the subscriber that does not read was closed with %v", stuck.aborted)
	}
	stuck.conn.Closed()
	w.pass(pubsub.MaxLag / 10)
	p.got(":1")
	reader.out = nil
	reader.send("unsubscribe")
	w.pass(time.Second)
	if reader.aborted != nil || budget.Usage(membudget.Subscribers).Held != 0 {
		t.Errorf("the reader was closed with %v; usage: %+v", reader.aborted, budget.Usage(membudget.Subscribers))
	}
}

func TestNotificationsOfAnotherTableCannotBeForged(t *testing.T) {
	t.Parallel()
	const refusal = "-NOPERM this channel is reserved for the keyspace notifications of another table"
	w := newWorld(t, 1)
	s := w.client("psubscribe *;ssubscribe __keyspace@1__:k")
	s.out = nil
	p := w.client("publish __keyspace@1__:k del;spublish __keyspace@1__:k del;multi;publish __keyevent@u__:del k;exec")
	p.got(refusal + " " + refusal + " +OK " + refusal + " -EXECABORT Transaction discarded because of previous errors.")
	p.send(`eval "redis.call('publish', ARGV[1], 'del') return redis.call('spublish', ARGV[1], 'del')" 1 k __keyspace@1__:k`)
	w.pass(time.Second)
	p.got(":0")
	s.got("")
	p.send("publish __keyspace@0__:k del")
	p.got(":1")
}

func TestConfigGetsAndSetsKeyspaceNotifications(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	c := w.client("config get notify-*;config set notify-keyspace-events Egx")
	c.got("*2 $22 notify-keyspace-events $0")
	w.pass(time.Second) // the reply waits for the partitions
	c.send("config get notify-keyspace-events save;config set notify-keyspace-events KEA")
	w.pass(time.Second)
	c.got("+OK *4 $4 save $0  $22 notify-keyspace-events $3 gxE -NOPERM not this one")
	c.send("config set notify-keyspace-events ?")
	if !strings.Contains(string(c.out), "Invalid event class") {
		t.Errorf("an invalid value: %q", c.out)
	}
}
