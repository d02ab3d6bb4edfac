package redistest

import (
	"crypto/sha1"
	"fmt"
	"strings"
	"testing"
)

// These samples serve the tests that walk the whole command table. In their commands "@" is a hash
// tag.

const (
	sampleScript  = `"return 7"`
	sampleLibrary = `"#!lua name=l\nredis.register_function{function_name='f',callback=function()return(7)end,flags={'no-writes'}}"`
)

// SampleData are the commands that create the keys, script and library which the samples use.
const SampleData = `script load ` + sampleScript + `;function load replace ` + sampleLibrary + `
		set @s 10 exat 4000000000;hset @h f 1;sadd @e m;
		rpush @l a b;zadd @z 1 a 2 b;pfadd @p a;geoadd @g 10 20 a 11 21 b;xadd @x 1-1 f v;xadd @x 2-1 f v;
		xgroup create @x g 0;xreadgroup group g c count 1 streams @x >`

// samples has a valid call of every command on SampleData.
const samples = `
	get @s; set @s v; setnx @d v; setex @s 100 v; psetex @s 100000 v; getset @s v; getdel @s; getex @s persist
	mget @s @d; mset @s v @d w; msetnx @d v; append @s v; strlen @s; getrange @s 0 0; substr @s 0 0
	setrange @s 1 v; incr @s; decr @s; incrby @s 2; decrby @s 2; incrbyfloat @s 0.5; delex @s
	bitfield @s set u8 0 1; bitfield_ro @s get u8 0; setbit @s 0 1; getbit @s 2; bitcount @s; bitpos @s 1
	bitop not @d @s; msetex 2 @s v @d w ex 100; delifeq @s 10; lcs @s @d

	scan 0 match *s count 100; keys *s; randomkey; dbsize; flushdb; flushall; del @s @h; unlink @s; exists @s @d
	touch @s; type @h; ttl @h; pttl @h; expiretime @s; pexpiretime @s; expire @s 100; pexpire @s 100000
	expireat @s 4000000001; pexpireat @s 4000000001000; persist @s; rename @s @d; renamenx @s @d; copy @s @d
	object encoding @s; memory usage @s; sort @l alpha store @d; sort_ro @l alpha
	dump @z; restore @d 0 "\x00\x01v\x06\x00\x07\xe5\xa6\x32\xec\x6d\xb6\x5d"

	hset @h g 2; hmset @h g 2; hsetnx @h g 2; hget @h f; hmget @h f g; hgetall @h; hkeys @h; hvals @h; hlen @h
	hexists @h f; hstrlen @h f; hdel @h f; hgetdel @h fields 1 f; hincrby @h f 2; hincrbyfloat @h f 0.5
	hrandfield @h; hscan @h 0; hexpire @h 100 fields 1 f; hpexpire @h 100000 fields 1 f
	hexpireat @h 4000000000 fields 1 f; hpexpireat @h 4000000000000 fields 1 f; hpersist @h fields 1 f
	httl @h fields 1 f; hpttl @h fields 1 f; hexpiretime @h fields 1 f; hpexpiretime @h fields 1 f
	hgetex @h ex 100 fields 1 f; hsetex @h ex 100 fields 1 g 2

	sadd @e n; srem @e m; sismember @e m; smismember @e m n; smembers @e; scard @e; srandmember @e; spop @e
	smove @e @d m; sinter @e @e; sunion @e @d; sdiff @e @d; sinterstore @d @e; sunionstore @d @e
	sdiffstore @d @e; sintercard 1 @e; sscan @e 0

	bzpopmin @d @z 0; bzpopmax @z 0; bzmpop 0 1 @z min; zadd @z 3 c; zincrby @z 1 a; zrem @z a; zcard @z
	zscore @z a; zmscore @z a c; zrank @z b; zrevrank @z b; zcount @z 0 1; zlexcount @z - +; zrange @z 0 -1
	zrevrange @z 0 -1; zrangebyscore @z 0 1; zrevrangebyscore @z 1 0; zrangebylex @z - +; zrevrangebylex @z + -
	zrangestore @d @z 0 0; zpopmin @z; zpopmax @z; zmpop 1 @z max; zremrangebyrank @z 0 0
	zremrangebyscore @z 0 1; zremrangebylex @z - +; zrandmember @d; zunion 1 @z; zinter 1 @z; zdiff 1 @z
	zunionstore @d 1 @z; zinterstore @d 1 @z; zdiffstore @d 1 @z; zintercard 1 @z; zscan @z 0

	blpop @d @l 0; brpop @l 0; blmove @l @d left right 0; brpoplpush @l @d 0; blmpop 0 2 @d @l left; lpush @l c
	rpush @l c; lpushx @l c; rpushx @l c; lpop @l; rpop @l; lmpop 1 @l right; llen @l; lindex @l 0
	lrange @l 0 -1; lset @l 0 c; ltrim @l 0 0; lrem @l 0 a; linsert @l before b c; lpos @l b
	lmove @l @d left right; rpoplpush @l @d

	xadd @x 3-1 f v; xlen @x; xrange @x - +; xrevrange @x + -; xdel @x 1-1; xtrim @x maxlen 1; xsetid @x 9-1
	xread streams @x 0; xreadgroup group g c streams @x >; xgroup create @x h 0; xack @x g 1-1; xpending @x g
	xclaim @x g d 0 1-1; xautoclaim @x g d 0 0; xinfo groups @x; xackdel @x g ids 1 1-1; xdelex @x ids 1 1-1

	pfadd @p b; pfcount @p; pfmerge @d @p; geoadd @g 12 22 c; geopos @g c; geohash @g a; geodist @g a b km
	geosearch @g frommember a byradius 1 km; geosearchstore @d @g frommember a byradius 1 km
	georadius @g 10 20 1 km; georadius_ro @g 10 20 1 km; georadiusbymember @g a 1 km
	georadiusbymember_ro @g a 1 km

	script exists SHA; eval ` + sampleScript + ` 1 @s; eval_ro ` + sampleScript + ` 0; evalsha SHA 1 @s; evalsha_ro SHA 0
	function list withcode; fcall f 1 @s; fcall_ro f 0
	subscribe c; unsubscribe c; psubscribe c; punsubscribe c; ssubscribe c; sunsubscribe c; pubsub numsub c
	publish c m; spublish c m; multi; exec; discard; watch @s; unwatch
	ping; echo m; quit; reset; hello 2; auth ann ann; select DB; client getname
	info cluster; role; sentinel masters; wait 0 0; time; command count; config get maxmemory
	waitaof 0 0 0; slowlog len; latency latest; monitor; acl whoami; module list
	cluster keyslot a; readonly; readwrite; asking`

// CommandList splits commands at semicolons and line ends, and inserts a hash tag.
func CommandList(text, tag string) (list []string) {
	sha := fmt.Sprintf("%x", sha1.Sum([]byte(strings.Trim(sampleScript, `"`))))
	text = strings.NewReplacer("@", "{"+tag+"}", "SHA", sha).Replace(text)
	for line := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ';' || r == '\n' }) {
		list = append(list, strings.TrimSpace(line))
	}
	return list
}

// Samples returns the valid calls of all commands.
func Samples(tag string) []string { return CommandList(samples, tag) }

// Sample returns a valid call of a command. "DB" in it stands for the number of a database.
func Sample(t testing.TB, name, tag string) string {
	t.Helper()
	for _, line := range CommandList(samples, tag) {
		if strings.Fields(line)[0] == name {
			return line
		}
	}
	t.Fatalf("samples lacks the command %s", name)
	return ""
}
