//go:build system

package geo_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/clientlib/geo"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/engine/geoindex"
	"pegasus/engine/redis/redistest"
	"pegasus/netcore/testenv"
)

// bench is a real cluster with a table of points, for Go programs and clients of Redis.
type bench struct {
	*testing.T
	ctx         context.Context
	client      *clientlib.Client
	places      *geo.Table
	data, index *clientlib.Table
	ports       []string
}

func (b *bench) must(err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

// around lists the points within a radius, nearest first.
func (b *bench) around(lat, lng, radius float64) string {
	b.Helper()
	results, err := b.places.Search(b.ctx, geo.Query{Area: geo.Area{Center: geo.Point{Lat: lat, Lng: lng}, Radius: radius}, Order: geo.Nearest})
	b.must(err)
	var names []string
	for _, r := range results {
		names = append(names, string(r.Hash)+string(r.Sort))
	}
	return strings.Join(names, " ")
}

func (b *bench) expect(got, want string) {
	b.Helper()
	if got != want {
		b.Errorf("got %q, want %q", got, want)
	}
}

// script sends Redis commands and checks the prefix of each reply.
func (b *bench) script(text string) {
	b.Helper()
	conn := redistest.Dial(b, b.ports[0])
	for step := range strings.Lines(strings.TrimSpace(text)) {
		line, want, _ := strings.Cut(strings.TrimSpace(step), " => ")
		if got := strings.ReplaceAll(conn.Do(line), "\r\n", " "); !strings.HasPrefix(got, want) {
			b.Errorf("%s\n got %q\nwant %q", line, got, want)
		}
	}
}

// tidy expects that the index agrees with the records.
func (b *bench) tidy() {
	b.Helper()
	if wrong, err := b.places.Repair(b.ctx); wrong != 0 || err != nil {
		b.Errorf("%d entries are wrong, %v", wrong, err)
	}
}

func TestOnACluster(t *testing.T) {
	c := testcluster.Start(t, onebox.Options{Metas: 1, Redis: true, Tables: []onebox.Table{{Name: "places", Partitions: 4, Replicas: 3}}})
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	b := &bench{T: t, ctx: ctx}
	var err error
	b.client, err = clientlib.Dial(clientlib.Options{Metas: c.Metas()})
	b.must(err)
	defer b.client.Close()
	b.ports, err = c.Redis()
	b.must(err)

	if _, err := geo.Open(ctx, b.client, "places", "places_geo", nil); !errors.Is(err, clientlib.ErrNoTable) {
		t.Errorf("without an index: %v", err)
	}
	if got := redistest.Dial(t, b.ports[2]).Do("geoadd k 1 2 m"); !strings.Contains(got, "no table places_geo, which redis.geo names") {
		t.Errorf("without an index: %q", got)
	}
	_, err = b.client.CreateTable(ctx, clientlib.TableSpec{Name: "places_geo", Partitions: 2, Replicas: 3})
	b.must(err)
	b.must(b.client.WaitHealthy(ctx, "places_geo", 3))
	b.places, err = geo.Open(ctx, b.client, "places", "places_geo", nil)
	b.must(err)
	b.data, err = b.client.OpenTable(ctx, "places")
	b.must(err)
	b.index, err = b.client.OpenTable(ctx, "places_geo")
	b.must(err)

	for _, part := range []struct {
		name string
		run  func(*bench)
	}{{"library", library}, {"foreign records", foreignRecords}, {"commands", commands}, {"moves", moves}, {"many", many}} {
		t.Run(part.name, func(t *testing.T) {
			b := *b
			b.T = t
			b.script("flushdb => +OK")
			part.run(&b)
			b.tidy()
		})
	}
}

func library(b *bench) {
	h, s := []byte("h"), []byte("s")
	b.must(b.places.Set(b.ctx, h, s, []byte("x|y|||116.334441|40.030202|z"), time.Hour))
	b.must(b.places.SetPoint(b.ctx, []byte("far"), nil, geo.Point{Lat: 40.04, Lng: 116.33}, 0))
	b.expect(b.around(40.03, 116.334, 500), "hs")
	b.expect(b.around(40.05, 116.334, 3e6), "far hs")
	ttl, err := b.index.TTL(b.ctx, []byte("1/223320022232"), []byte("200331010110113301:\x00\x01hs"))
	if err != nil || ttl <= 0 || ttl > 3600 {
		b.Errorf("the entry lives for %d s, %v", ttl, err)
	}
	p, value, err := b.places.Get(b.ctx, h, s)
	b.expect(fmt.Sprintf("%v %s %v", p, value, err), "{40.030202 116.334441} x|y|||116.334441|40.030202|z <nil>")
	b.must(b.places.Del(b.ctx, h, s))
	b.must(b.places.Del(b.ctx, h, s))
	b.expect(b.around(40.03, 116.334, 5000), "far")

	_, _, missing := b.places.Get(b.ctx, h, s)
	for want, err := range map[error]error{
		geo.ErrNotFound:      missing,
		geo.ErrNoCoordinates: b.places.Set(b.ctx, h, s, []byte("nowhere"), 0),
		geo.ErrPosition:      b.places.SetPoint(b.ctx, h, s, geo.Point{Lat: 91}, 0),
		geo.ErrKey:           b.places.SetPoint(b.ctx, nil, s, geo.Point{}, 0),
		clientlib.ErrRefused: b.places.Set(b.ctx, h, s, []byte("||||1|2|"+strings.Repeat("x", 2<<20)), 0),
	} {
		if !errors.Is(err, want) {
			b.Errorf("%v, want %v", err, want)
		}
	}
}

// foreignRecords covers data left by the Apache Pegasus library: a point, a stale index entry, and
// a record without an entry.
func foreignRecords(b *bench) {
	const value = "||||116.334441|40.030202"
	for _, r := range []struct {
		table             *clientlib.Table
		hash, sort, value string
	}{
		{b.data, "h", "s", value}, {b.index, "1/223320022232", "200331010110113301:\x00\x01hs", value},
		{b.index, "1/223320022232", "200331010110113301:\x00\x05moved", value}, {b.data, "moved", "", "||||0|0"},
		{b.index, "1/223320022232", "2003 no entry", "x"}, {b.data, "plain", "", "nowhere"},
	} {
		b.must(r.table.Set(b.ctx, []byte(r.hash), []byte(r.sort), []byte(r.value)))
	}
	b.expect(b.around(40.03, 116.334, 5000), "hs")
	b.expect(b.around(0, 0, 1), "")
	if wrong, err := b.places.Repair(b.ctx); wrong != 2 || err != nil {
		b.Errorf("%d entries were wrong, %v", wrong, err)
	}
	b.expect(b.around(0, 0, 1), "moved")
}

func commands(b *bench) {
	b.script(`
		geoadd k 1 2 a 1.001 2 {t}b => :2
		geoadd k nx 5 5 a 1.002 2 c => :1
		geoadd k xx ch 1.003 2 c 1 2 a 1 2 none => :1
		geoadd k ch 1 200 c => -ERR latitude or longitude is invalid
		geoadd k nx xx 1 2 c => -ERR syntax error
		geoadd k 1 2 "" => -ERR the key of a point must have
		geoadd k 1 2 a 3 => -ERR wrong number of arguments
		geosearch k frommember a bybox 1 1 km desc => *3 $1 c $4 {t}b $1 a
		geosearch k frommember a byradius 1 m withhash => *1 *2 $1 a :3378080408407459
		geosearch k frommember a byradius 1 km count 2 any => *2
		geosearchstore d k frommember a byradius 1 km => -ERR results cannot be stored
		get {t}b => $21 ||||1.001000|2.000000
		setex a 1000 ||||7|8|note => +OK
		set a ||||9|9 nx => $-1
		georadius k 7 8 1 withhash => *1 *2 $1 a $12 ||||7|8|note
		persist a => :1
		mset d ||||7|8.001 c nowhere => +OK
		georadius_ro k 7 8 1 km asc => *2 $1 a $1 d
		getdel d => $11
		del {t}b none c => :2
		incr n => :1
		hset h f v => :1
		append a x => -ERR 'append' is not allowed on a table of points
		multi => +OK
		set a ||||1|1 => -ERR 'set' is not allowed in transactions on a table of points
		discard => +OK
		hello 3 => %7
		geopos k a h => *2 *2 ,7.000000 ,8.000000 _`)
	b.expect(b.around(0, 0, 2.1e7), "a")
	if ttl, err := b.index.TTL(b.ctx, entryOfA.Hash, entryOfA.Sort); ttl != clientlib.NoTTL || err != nil {
		b.Errorf("after PERSIST the entry lives for %d s, %v", ttl, err)
	}
	// Commands that are sent together keep their order.
	conn := redistest.Dial(b, b.ports[1])
	conn.Send([]byte("get e\r\ngeoadd k 3 3 e\r\nstrlen e\r\ngeoradius k 3 3 1\r\ndel e\r\ngeoradius k 3 3 1\r\n"))
	for _, want := range []string{"$-1\r\n", ":1\r\n", ":21\r\n", "*1\r\n$1\r\ne\r\n", ":1\r\n", "*0\r\n"} {
		b.expect(conn.Reply(), want)
	}
}

var entryOfA = geoindex.Default.Entry(geoindex.Key{Hash: []byte("a")}, geo.Point{Lat: 8, Lng: 7})

// moves moves one point back and forth from Go and Redis clients. Each search must find it once.
func moves(b *bench) {
	b.script("geoadd k 20 20 taxi => :1")
	var writers sync.WaitGroup
	for w := range 2 {
		conn := redistest.Dial(b, b.ports[w])
		writers.Go(func() {
			for i := range 30 {
				b.expect(conn.Do(fmt.Sprintf("geoadd k 20.0%d 20 taxi", i%3*4)), ":1\r\n")
			}
		})
		writers.Go(func() {
			for i := range 30 {
				if err := b.places.SetPoint(b.ctx, []byte("taxi"), nil, geo.Point{Lat: 20, Lng: 20 + float64(i%3*4)/100}, 0); err != nil {
					b.Error(err)
				}
			}
		})
	}
	done := make(chan struct{})
	go func() {
		writers.Wait()
		close(done)
	}()
	conn := redistest.Dial(b, b.ports[1])
	for over := false; !over; {
		select {
		case <-done:
			over = true
		default:
		}
		b.expect(b.around(20, 20.04, 5000), "taxi")
		b.expect(conn.Do("georadius k 20.04 20 5 km"), "*1\r\n$4\r\ntaxi\r\n")
	}
}

// many stores more points in a cell than one scan batch holds, and finds them even after the index
// is split behind the clients' backs.
func many(b *bench) {
	const n = 700
	line := "geoadd k"
	for i := range n {
		line += fmt.Sprintf(" %d.%06d 30 p%d", 30+i/600*(i%50), i, i)
	}
	b.script(fmt.Sprintf("%s => :%d", line, n))
	count := func() {
		b.Helper()
		b.expect(fmt.Sprint(len(strings.Fields(b.around(30, 50, 4e6)))), fmt.Sprint(n))
		b.script(fmt.Sprintf("georadius k 50 30 4000 km => *%d \ngeoradius k 30 30 1 km => *602 ", n))
	}
	count()
	b.must(admin.New(b.client).Split(b.ctx, "places_geo", 4))
	testenv.Eventually(b.T, "the split", func() bool {
		config, err := b.client.QueryConfig(b.ctx, "places_geo")
		b.must(err)
		return len(config.Partitions) == 4 && config.Partitions[2].Ballot > 0 && config.Partitions[3].Ballot > 0
	})
	count()
}
