//go:build system

package redisserver

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pegasus/engine/redis"
	"pegasus/engine/redis/redistest"
	"pegasus/netcore/resp"
)

// optionSamples add the options and subcommands that redistest.Samples leave out.
const optionSamples = `
	set @s v xx get ex 100; set @s v pxat 4000000000000; set @s v ifeq 10; getex @s ex 100; delex @s ifeq 10; expire @s 100 lt
	bitcount @s 0 1 bit; bitpos @s 1 0 1 byte; bitfield @s overflow sat incrby u8 0 1 get u8 0; bitop and @d @s @s
	lcs @s @s idx minmatchlen 1 withmatchlen; copy @s @d replace; memory usage @s samples 1; flushdb async; flushall sync
	scan 0 count 100 type hash; scan 0 match * count 100; keys *; keys **; hscan @h 0 match * count 9 novalues; sscan @e 0 match *
	zscan @z 0 match *; sort @l by nosort limit 0 1 get # desc alpha; sort_ro @z by @*->f get @* alpha
	hrandfield @h 1 withvalues; hexpire @h 100 nx fields 1 f; hsetex @h fnx keepttl fields 1 g 2; srandmember @e 1; spop @e 1
	sintercard 1 @e limit 1; zadd @z xx gt ch incr 1 a; zrank @z a withscore; zrange @z 0 5 byscore limit 0 1 withscores
	zrange @z [a (c bylex; zrangebyscore @z (0 +inf withscores limit 0 1; zpopmin @z 1; zmpop 1 @z min count 1
	zunionstore @d 2 @z @z weights 1 2 aggregate max; zintercard 1 @z limit 1; zrandmember @d 1 withscores
	lpop @l 1; lpos @l a rank 1 count 1 maxlen 2; lmpop 1 @l left count 1
	xadd @x nomkstream maxlen = 5 3-1 f v; xadd @x minid ~ 1 limit 1 3-* f v; xtrim @x minid 2; xrange @x (1 + count 1
	xread count 1 block 1 streams @x 0; xreadgroup group g c count 1 block 1 noack streams @x 0; xsetid @x 9-1 entriesadded 5 maxdeletedid 1-0
	xgroup create @d g $ mkstream entriesread 0; xgroup setid @x g 0; xgroup destroy @x g; xgroup createconsumer @x g d
	xgroup delconsumer @x g c; xpending @x g idle 99999 - + 9 c; xpending @x g 2 + 9 c; xautoclaim @x g d 0 0 count 1 justid
	xclaim @x g d 0 1-1 idle 1 retrycount 2 force justid lastid 2-1; xinfo consumers @x none; xinfo stream @d full count 1
	geoadd @g xx ch 12 22 a; geosearch @g fromlonlat 10 20 bybox 1 1 km asc count 1; georadius @g 10 20 1 km count 1 store @d
	script load return(1); script flush sync; eval return(ARGV[1]) 0 a; function list libraryname *; function delete l
	function load replace x; function flush sync; function restore x; fcall f 0 a
	pubsub channels *; pubsub shardchannels *; pubsub shardnumsub c; ping m; hello 2 setname n
	client setname n; client setinfo lib-name n; client no-evict on; client no-touch on; client list type pubsub; client list id 999999
	client kill id 999999; client kill addr 127.0.0.1:1; client kill laddr 127.0.0.1:1; client kill type pubsub skipme yes id 999999
	client kill maxage 999999; client kill user default id 999999; client caching yes
	client tracking off bcast prefix p
	config get timeout; config set notify-keyspace-events K; command info none; command docs none; command getkeys get k
	slowlog get 0; info none`

// untested are commands whose replies describe the server, or that change the connection's mode.
var untested = regexp.MustCompile(`^(auth|sentinel|cluster|info cluster|role|time|monitor|quit|acl|select)`)

// volatile are commands whose successful replies differ between servers.
var volatile = regexp.MustCompile(`^(hello|memory|object|dump|config get|wait|command (docs|info)|randomkey|command count|slowlog)`)

// unordered are commands that reply in any order.
var unordered = regexp.MustCompile(`^(keys|[hsz]?scan|smembers|sunion|hgetall|hkeys|hvals)`)

// describeKeys is a script that returns the contents of its keys, and whether they expire.
const describeKeys = `local all={} for i,k in ipairs(KEYS) do local t=redis.call('type',k).ok ` +
	`local read=({string={'get',k},hash={'hgetall',k},set={'smembers',k},list={'lrange',k,0,-1},` +
	`zset={'zrange',k,0,-1,'withscores'},stream={'xrange',k,'-','+'},none={'type',k}})[t] ` +
	`local v=redis.call(unpack(read)) if t=='hash' or t=='set' then table.sort(v) end ` +
	`if t=='string' and v:sub(1,4)=='HYLL' then v=redis.call('pfcount',k) end ` +
	`all[i]={t,v,redis.call('ttl',k)>0} end return all`

// comparableReply leaves out the text of an error, and the parts of a reply that may differ.
func comparableReply(line, reply string) string {
	var leaves []string
	for r, rest, err := resp.Cut([]byte(reply)); err == nil; r, rest, err = resp.Cut(rest) {
		if r.Kind != '*' {
			leaves = append(leaves, string(r.Text))
		}
	}
	switch {
	case reply[0] == '-':
		return strings.Fields(reply)[0]
	case volatile.MatchString(line):
		return fmt.Sprint(reply[:1], len(leaves) == 0)
	case unordered.MatchString(line):
		return fmt.Sprintf("%q", slices.Sorted(slices.Values(leaves)))
	}
	return reply
}

// finishScan returns the keys of all steps of a SCAN, given the reply to the first one.
func finishScan(session func(...string) []string, line, reply string) (keys string) {
	for reply[0] == '*' {
		cursor, rest, _, _ := cutPage([]byte(reply))
		keys += string(rest)
		if string(cursor) == "0" {
			return keys
		}
		reply = session(strings.Replace(line, `"0"`, string(cursor), 1))[0]
	}
	return reply
}

// Each argument of each command is emptied in turn, alone and in a transaction. An emptied key is
// tried both absent and with the value of the key that it replaces.
func TestEmptyArgumentsLikeRedis(t *testing.T) {
	t.Parallel()
	socket, h := redistest.StartNewest(t), newTableHost(t)
	ours := func(lines ...string) []string { return h.session("ann", singleDB, lines...) }
	theirs := func(lines ...string) (replies []string) {
		conn := redistest.Dial(t, socket)
		defer conn.Close()
		conn.Send(encode(lines...))
		for range lines {
			replies = append(replies, conn.Reply())
		}
		return replies
	}
	compare := func(setup []string, lines ...string) {
		var results [2]string
		for i, session := range []func(...string) []string{ours, theirs} {
			session(slices.Concat(commandList(sampleData), setup)...)
			replies := session(lines...)
			if strings.HasPrefix(lines[0], "scan ") {
				replies[0] = finishScan(session, lines[0], replies[0])
			}
			results[i] = comparableReply(strings.ReplaceAll(lines[len(lines)/2], `"`, ""), replies[len(replies)-1]) + " then " +
				session(commandList(`eval "` + describeKeys + `" 8 "" @s @d @h @e @l @z @x`)...)[0]
		}
		if results[0] != results[1] {
			t.Errorf("%q after %q:\n got %q\nwant %q", lines, setup, results[0], results[1])
		}
	}
	for _, line := range append(redistest.Samples("t"), commandList(optionSamples)...) {
		words, _ := resp.Split(nil, []byte(line))
		cmd := redis.Find(words[0])
		if untested.MatchString(line) || strings.HasSuffix(theirs("command info " + cmd.Name)[0], "$-1\r\n") {
			continue
		}
		if cmd.Has(redis.Blocking) && cmd.Name[0] == 'b' { // it must not wait for ever
			words[slices.IndexFunc(words, func(w []byte) bool { return string(w) == "0" })] = []byte("0.001")
		}
		for i := 1; i < len(words); i++ {
			emptied := cmd.Name
			for j, word := range words[1:] {
				if j+1 == i {
					word = nil
				}
				emptied += " " + quote(word)
			}
			setups := [][]string{nil}
			if key := string(words[i]); len(key) == 4 && strings.HasPrefix(key, "{t}") {
				setups = append(setups, []string{"rename " + key + ` ""`})
			} else if cmd.Route == redis.ToTable {
				setups = append(setups, []string{`set "" v`})
			} else if strings.HasSuffix(cmd.Name, "scan") {
				setups = append(setups, commandList(`hset @h "" v;sadd @e "";zadd @z 1 ""`))
			}
			for _, setup := range setups {
				compare(setup, emptied)
				if cmd.Route == redis.ToTable && !strings.HasPrefix(cmd.Name, "flush") {
					compare(setup, "multi", emptied, "exec")
				}
			}
		}
	}
	// The empty name against patterns.
	for _, pattern := range []string{`""`, "*", "**", "?"} {
		compare([]string{`set "" v`}, "keys "+pattern)
		compare(commandList(`hset @h "" v`), commandList("hscan @h 0 match "+pattern)...)
		compare(nil, "hello 3", `subscribe ""`, "pubsub channels "+pattern)
		for _, channel := range []string{`""`, "c"} {
			subscriber := redistest.Dial(t, socket)
			subscriber.Do("psubscribe " + pattern)
			words, _ := resp.Split(nil, []byte(pattern+" "+channel))
			if got, want := redis.Match(words[0], words[1]), theirs("publish " + channel + " m")[0] == ":1\r\n"; got != want {
				t.Errorf("the pattern %s matches the channel %s: %v", pattern, channel, got)
			}
			for reply := subscriber.Do("punsubscribe"); !strings.Contains(reply, "punsubscribe"); {
				reply = subscriber.Reply()
			}
			subscriber.Close()
		}
	}
}

// quote returns a word as it is typed.
func quote(word []byte) string {
	var text strings.Builder
	for _, c := range word {
		if c <= ' ' || c > '~' || c == '"' || c == '\\' {
			fmt.Fprintf(&text, `\x%02x`, c)
		} else {
			text.WriteByte(c)
		}
	}
	return `"` + text.String() + `"`
}
