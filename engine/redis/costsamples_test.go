package redis

import "strings"

// costSamples are the invocations whose cost is counted, as templates of widen. Each is repeated on
// every fixture of the first of these keys that it names:
//
//	@str  a string            @h    a hash with fields eI      @l   a list of eIV
//	@num  a number            @s    a set of eIV               @x   a stream with IDs I
//	@hll  a HyperLogLog       @z    eIV with the scores I      @geo the places eI
//	@any  each of the others  @lex  eI with equal scores
//
// I counts from 1. V pads an element, % is the number of the repetition, M an index in the middle
// that follows it, and L the last index. @s2, @z2 and @l2 are small keys, and other keys are
// absent. Commands about a whole table run on one with the strings @kI.
//
// A prefix replaces the complexity in the table for arguments that have their own in Redis. "once"
// marks a sample that is not repeated. Commands before "|" prepare a repetition and are not
// counted.
var costSamples = strings.Split(strings.TrimSpace(`
get @str
once: set @any vV
once: set @str vV keepttl
once: setex @any 100 vV
once: psetex @any 100 vV
once: getset @str vV
once: getdel @str
once: delex @str
set @to vV | delifeq @to vV
delifeq @str other
setnx @any vV
setnx @to% vV
getex @str ex 20000%
mget @str [@k#]
once: mset @any v [@k# v]
msetnx [@to%# v]
msetnx @any v
once: msetex 1 @any v ex 100
msetex N [@k# v] ex 100
append @str vV
strlen @str
getrange @str M L0
substr @str 0 9
setrange @str M v%
incr @num
decr @num
incrby @num 2
decrby @num 2
incrbyfloat @num 0.5
setbit @str M0 1
setbit @str 1 1
getbit @str M
bitfield @str [incrby u8 # 1]
bitfield_ro @str [get u8 #]
bitcount @str
per element: bitcount @str 0 9
bitpos @str 0
per element: bitpos @str 1
bitop or @to @str [@k#]
lcs @str @k1 len
pfadd @hll [new%#]
pfadd @hll e1
pfadd @hll new% ; expire @hll 20000%
pfcount @hll
pfcount @hll [@k#]
pfmerge @to @hll [@k#]

scan 0 count N
keys *k1
randomkey
dbsize
flushdb
del @any [@k#]
once: unlink @any
exists @any [@k#]
touch @any
type @any
ttl @any
pttl @any
expiretime @any
pexpiretime @any
expire @any 20000%
pexpire @any 5000%
expireat @any 400000000%
pexpireat @any 400000000%001
expire @any 20000% | persist @any
once: rename @any @to
once: renamenx @any @to
copy @any @to
object encoding @any
once: memory usage @any
dump @any
restore @any 0 payload replace
sort @l alpha get @k* store @to
sort @s by @k*->f desc
sort_ro @z alpha limit 0 5
watch @any ; set @to v
[sadd @to# e;]

hset @h [new%# vV]
hmset @h [e# v%V]
hsetnx @h new% vV
hget @h eM
hmget @h [e#]
hgetall @h
hkeys @h
hvals @h
hlen @h
hexists @h eM
hstrlen @h eM
hdel @h [e%#]
hgetdel @h fields N [e%#]
hincrby @h n 1
hincrbyfloat @h n 0.5
hrandfield @h
hrandfield @h -N withvalues
once: hscan @h 0 match *1* count N
hexpire @h 100 fields N [e#]
hpexpire @h 100000 fields 1 eM
hexpireat @h 400000000% fields 1 eM
hpexpireat @h 400000000%001 fields 1 eM
hexpire @h 100 fields N [e#] | hpersist @h fields N [e#]
httl @h fields N [e#]
hpttl @h fields 1 eM
hexpiretime @h fields 1 eM
hpexpiretime @h fields 1 eM
hgetex @h ex 100 fields N [e#]
hsetex @h ex 100 fields N [new%# vV]
hsetex @h px 500 fields N [new%# vV] ; hlen @h
hset @h eM v%V ; expire @h 20000%
[hset @h new%# v; hexists @h e#;]
watch @h ; hset @h eM v%V
eval redis.call('hincrby','@h','n',1) 1 @h

sadd @s [new%#V]
srem @s [e%#V]
sismember @s eMV
smismember @s [e#V]
smembers @s
scard @s
srandmember @s
srandmember @s N
spop @s
spop @s N
smove @s @s2 eMV
once: sscan @s 0 match *1* count N
sinter @s @s
sinter @s [@k#]
per element: sinter @s @s2
sintercard 2 @s @s
per element: sintercard 2 @s @s limit 5
sunion @s @s2
sdiff @s @s2
per element: sdiff @s2 @s
per element: sinterstore @to @s @s2
sunionstore @to @s [@k#]
sdiffstore @to @s [@k#]
sadd @s new%V ; expire @s 20000%

zadd @z [# new%#V]
zadd @z [-%# e#V]
zadd @lex 0 new%
zincrby @z 7 eMV
zrem @z [e%#V]
zcard @z
zscore @z eMV
zmscore @z [e#V]
zrank @z eMV
zrevrank @z eMV
zcount @z 2 M
zcount @z -inf +inf
zlexcount @lex (e2 (e8
zlexcount @lex - +
zrange @z 0 N
zrange @z -N -1 withscores
zrange @z M M
zrange @z 120 120
zrevrange @z M M
zrevrange @z 120 120
zrangebyscore @z M M
zrangebyscore @z M +inf limit 0 N
zrevrangebyscore @z M -inf withscores limit 0 N
zrangebylex @lex (e2 + limit 0 N
zrevrangebylex @lex (e8 - limit 0 N
zrangestore @to @z 0 N
zpopmin @z N
zpopmax @z N
zmpop 1 @z max count N
bzpopmin @z 0
bzpopmax @z 0
bzmpop 0 1 @z min count N
zremrangebyrank @z 1 N
zremrangebyrank @z M M
zremrangebyrank @z 120 120
zremrangebyscore @z -inf %N
zadd @lex [0 f#] | zremrangebylex @lex (f +
zrandmember @z
zrandmember @z N withscores
once: zscan @z 0 match *1* count N
zunion 2 @z @z2
zunion N [@k#]
zinter 2 @z @z
per element: zinter 2 @z @z2
per element: zintercard 2 @z @z limit 5
zdiff 2 @z @z2
per element: zdiff 2 @z2 @z
zunionstore @to 2 @z @s2
per element: zinterstore @to 2 @z @s2
zdiffstore @to 2 @z @s2
zremrangebyscore @z -inf % ; zadd @z L% new%V ; zcard @z ; expire @z 20000%
zadd @z L% new%V ; zremrangebyrank @z 0 -L
[zadd @z -%# new%#V; zrange @z 0 0;]
[zpopmin @z;]
geoadd @geo [13.# 38.%# new#]
geopos @geo [e#]
geohash @geo eM
geodist @geo e1 eM
geosearch @geo frommember eM byradius 10 m asc
geosearch @geo frommember eM byradius 5000 km count 3 any
geosearchstore @to @geo frommember eM bybox 10 10 m
georadius @geo 13.1 38.1 10 m store @to
linear: georadius @geo 13 38 5000 km asc
georadius_ro @geo 13.1 38.1 10 m
georadiusbymember @geo eM 10 m store @to
georadiusbymember_ro @geo eM 10 m

lpush @l [new#V]
rpush @l [new#V]
lpushx @l newV
rpushx @l newV
lpop @l N
rpop @l
lmpop 1 @l right count N
blpop @l 0
brpop @l 0
blmpop 0 1 @l left count N
lmove @l @l2 left right
blmove @l2 @l left right 0
rpoplpush @l @l
brpoplpush @l @l2 0
llen @l
constant: lindex @l -1
constant: lset @l 0 newV
lrange @l 0 N
lrange @l -N -1
ltrim @l N -1
lrem @l 0 eMV
per element: lrem @l 1 e2%V
per element: rpush @l newV last | lrem @l -1 newV
rpush @l [same] | lrem @l 0 same
linsert @l before eMV newV
per element: linsert @l after e1V newV
lpos @l absent count 0
per element: lpos @l absent maxlen 5
[rpush @l e; lpop @l; lrange @l 0 1;]
rpush @l newV ; ltrim @l -L -1 ; expire @l 20000%

xadd @x * [f# vV]
xadd @x maxlen L * f vV
xadd @x maxlen ~ L * f vV
xadd @x minid % * f vV ; expire @x 20000%
[xadd @x * f v; xrevrange @x + - count 1;]
xlen @x
xrange @x M + count N
xrevrange @x + - count N
xread count N streams @x M
xdel @x [%#]
xdelex @x delref ids N [%#]
xtrim @x minid %
once: xtrim @x minid N
once: xtrim @x minid N delref
xack @x g % | xtrim @x minid %-1 acked
xsetid @x 900000%
xadd @x * f vV | xreadgroup group g ann count N streams @x >
xreadgroup group g bob count N streams @x 0
xreadgroup group g ann count N streams @x M
xack @x g [%#]
xackdel @x g ids N [%#]
xpending @x g
xpending @x g M + N
xpending @x g - + N bob
xpending @x g M + N ann
xclaim @x g bob 0 [%#]
xclaim @x g new 0 M
once: xclaim @x g ann 0 M
xautoclaim @x g bob 0 M count 1
xautoclaim @x g bob 99999999 0 count 1
xgroup create @x g% M
xgroup setid @x g M
xgroup createconsumer @x g new%
xgroup createconsumer @x g new | xgroup delconsumer @x g new
linear: xgroup destroy @x g
xinfo stream @x
per element: xinfo stream @x full count 2
xinfo groups @x
xinfo consumers @x g
`), "\n")
