//go:build system

package redis

import (
	"strings"
	"testing"

	"pegasus/engine/redis/redistest"
)

const notifiedCommands = `set a 1;set a 2 ex 100;set a 3 nx;setnx a 1;setex a 100 1;getset a 5;append a 1;setrange a 0 2
incr a;decrby a 2;incrbyfloat a 1.5;setbit a 1 1;getex a ex 100;getex a persist;getex a;mset a 1 b 2;msetnx c 1 d 2;bitop or d a b
bitop or d none;expire a 100;persist a;persist a;expire a -1;rename b a;copy a b;getdel b;del a a none c;unlink none;lpop none
hset h f 1 g 2;hmset h f 2;hsetnx h f 1;hsetnx h i 1;hincrby h f 1;hincrbyfloat h f 1.5;hdel h none;hdel h f;hdel h g i
sadd s 1 2 3;sadd s 1;srem s 9;srem s 1;smove s t 2;sunionstore u s t;sdiffstore v u t;sinterstore u s t;spop s;smove t v 2;set v 1;sadd v 1
zadd z 1 a 2 b 3 c 4 d 5 e 6 f 7 g;zadd z 1 a;zadd z incr 1 a;zincrby z 1 a;zrem z a;zpopmin z;zmpop 2 none z max;zunionstore y 1 z
zrangestore x z 0 0;zinterstore y 2 z none;zremrangebyscore z 3 3;zremrangebyrank z 0 -1;geoadd g 1 1 p
rpush l 1 2 3 4 5 6 7 8;lpushx l 0;lset l 0 1;linsert l before 2 9;lrem l 1 9;ltrim l 0 6;lpop l;rpop l 1;lmpop 2 none l left
rpoplpush l m;lmove m l left right;lmove l l left right;ltrim l 1 0;rpush l 1;rename l x
xadd e 1-1 f v;xadd e 2-1 f v;xadd e maxlen 2 3-1 f v;xgroup create e g 0;xgroup createconsumer e g c;xreadgroup group g c streams e >
xack e g 2-1;xgroup setid e g 0;xgroup delconsumer e g c;xgroup destroy e g;xdel e 2-1;xtrim e maxlen 0;xsetid e 9-9;del e`

func TestNotificationsAreThoseOfRedis(t *testing.T) {
	t.Parallel()
	compareBasicNotifications(t, inMemory)
}

func compareBasicNotifications(t *testing.T, newTarget targetMaker) {
	compareNotifications(t, redistest.Start(t), newTarget, notifiedCommands)
}

// The expectations of TestFieldExpiryIsNotified.
func TestRedisNotifiesOfExpiredFields(t *testing.T) {
	t.Parallel()
	socket := redistest.StartNewest(t, "--notify-keyspace-events", "Eghx")
	client, subscriber := redistest.Dial(t, socket), redistest.Dial(t, socket)
	subscriber.Do("subscribe __keyevent@0__:hexpired __keyevent@0__:del __keyevent@0__:expired")
	subscriber.Reply()
	subscriber.Reply()
	client.Do("hset h a 1 b 2 c 3")
	for _, step := range [][]string{{"2 a b", "hexpired"}, {"1 c", "hexpired", "del"}} {
		client.Do("hpexpire h 20 fields " + step[0])
		for _, event := range step[1:] {
			if message := subscriber.Reply(); !strings.Contains(message, ":"+event+"\r\n") {
				t.Errorf("fields %s: got %q, want %s", step[0], message, event)
			}
		}
	}
}

func compareNotifications(t *testing.T, socket string, newTarget targetMaker, commands string) {
	client, subscriber := redistest.Dial(t, socket), redistest.Dial(t, socket)
	subscriber.Do("psubscribe __keyevent@0__:*")
	for _, letters := range []string{"EAn", "E$lz", "Eghst"} {
		b := newTarget(t)
		b.notifyOf(letters)
		client.Do("flushall")
		client.Do("config set notify-keyspace-events " + letters)
		for line := range strings.SplitSeq(strings.ReplaceAll(commands, "\n", ";"), ";") {
			client.Do(line)
			client.Do("publish __keyevent@0__:end end")
			var want []string
			for {
				parts := strings.Split(subscriber.Reply(), "\r\n")
				event := strings.TrimPrefix(parts[6], "__keyevent@0__:")
				if event == "end" {
					break
				}
				want = append(want, event+" "+parts[8])
			}
			if got := b.notificationsOf(line, len(want)); got != strings.Join(want, ", ") {
				t.Errorf("%s, %s: got %q, Redis has %q", letters, line, got, want)
			}
		}
	}
}
