package compat

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/conf/testcluster"
	"pegasus/engine/redis/redistest"
	"pegasus/netcore/resp"
)

// geoMended maps the steps of geo.jsonl whose reply deliberately differs from the Apache proxy's to
// the expected reply prefix.
var geoMended = map[string]string{
	// DEL counts only existing keys.
	"del 3": ":0", "del 5": ":0",
	// Units may be in capitals, as in Redis; the proxy took them for metres.
	"geodist 5": "$9\r\n14.164589", "geodist 6": "$8\r\n8.801468", "radius 28": "*169\r\n", "radius 29": "*12\r\n",
	// There is no distance to a member that is not there, as in Redis.
	"geodist 13": "$-1", "geodist 14": "$-1",
	// Invalid input is rejected; the proxy skipped it.
	"geodist 7": "-ERR unsupported unit", "geodist 8": "-ERR unsupported unit", "geodist 16": "-ERR syntax error",
	"radius 23": "-ERR value is not an integer", "radius 24": "-ERR syntax error at 'COUNT'",
	"radius 27": "-ERR results cannot be stored", "radius 30": "-ERR syntax error at 'parsec'",
	"radius 31": "-ERR syntax error at 'km'", "radius 32": "-ERR need numeric radius", "radius 34": "-ERR need numeric radius",
	"radius_arguments 3": "-ERR value is not a valid float", "bymember 10": "-ERR need numeric radius",
	"bymember 9": "-ERR decode latitude and longitude",
	// COUNT without an order returns the nearest points.
	"radius_unsorted 5": "*3\r\n$4\r\np069\r\n$4\r\np003\r\n$4\r\np077\r\n",
	// The proxy did not support these commands.
	"geosearch 1": "*2\r\n$4\r\np069\r\n$4\r\np003\r\n", "geosearch 2": "*1\r\n$11\r\nwx4", "geosearch 3": "*2\r\n",
}

// redisGeoRecordings replays the recorded requests of the Apache proxy's geo mode, and compares
// both tables with the proxy's.
func redisGeoRecordings(t *testing.T, c *testcluster.Cluster) {
	client, err := clientlib.Dial(clientlib.Options{Metas: c.Metas()})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ports, err := c.Redis()
	if err != nil {
		t.Fatal(err)
	}
	conn := redistest.Dial(t, ports[0])
	if got := conn.Do("select places"); got != "+OK\r\n" {
		t.Fatal(got)
	}
	recorded := map[string]map[string]string{"d1": {}, "i1": {}}
	same := 0
	for _, s := range redisSteps(t, "geo.jsonl") {
		name := fmt.Sprint(s.Case, " ", s.Step)
		switch name {
		case "del 1": // the recording does not show how these came to be
			conn.Do("mset s1 ||||1|2 s3 nowhere s4 nowhere")
			recorded["d1"]["\x00\x02s4"] = "nowhere"
		case "expired_points 1": // a slow machine could miss two seconds
			continue
		case "expired_points 2":
			conn.Do("set xp ||||20|20 ex 1000")
		case "expired_points 3":
			conn.Do("expire xp 1")
			for conn.Do("exists xp") != ":0\r\n" {
				time.Sleep(20 * time.Millisecond)
			}
		}
		if s.Table != "" {
			compareGeoTable(t, client, &s, recorded[s.Table])
		}
		if s.SendHex == "" {
			continue
		}
		conn.Send(unhex(t, s.SendHex))
		got, want := conn.Reply(), string(unhex(t, s.ReplyHex))
		beginning, mended := geoMended[name]
		switch {
		case mended && (!strings.HasPrefix(got, beginning) || got == want):
			t.Errorf("%s: %.200q, want %q", name, got, beginning)
		case mended:
		case got == want, s.Unordered && slices.Equal(sortedElements(got), sortedElements(want)):
			same++
		default:
			t.Errorf("%s: %.200q, want %.200q", name, got, want)
		}
	}
	t.Logf("%d replies as recorded, %d mended", same, len(geoMended))
	if same < 160 {
		t.Error("the recording is longer")
	}
}

func sortedElements(list string) (all []string) {
	_, list, _ = strings.Cut(list, "\r\n")
	for rest := []byte(list); len(rest) > 0; {
		n := resp.Size(rest)
		all, rest = append(all, string(rest[:n])), rest[n:]
	}
	slices.Sort(all)
	return all
}

// compareGeoTable applies a case's recorded changes to the expected records, and compares them with
// the table.
func compareGeoTable(t *testing.T, client *clientlib.Client, s *redisStep, want map[string]string) {
	t.Helper()
	for _, w := range s.Written {
		want[string(unhex(t, w.KeyHex))] = string(unhex(t, w.ValueHex))
	}
	for _, key := range s.Gone {
		delete(want, string(unhex(t, key)))
	}
	// Of a member that came twice in one command, the proxy has left two entries.
	delete(want, "\x00\x0e0/200001231300233211103331232010:\x00\x02tw")

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	table, err := client.OpenTable(ctx, map[string]string{"d1": "places", "i1": "places_geo"}[s.Table])
	if err != nil {
		t.Fatal(err)
	}
	scanner, err := table.GetOrderedScanner(ctx, &clientlib.ScannerOptions{ReturnTTL: true})
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]string{}
	for r, err := range scanner.All(ctx) {
		if err != nil {
			t.Fatal(err)
		}
		if r.Expires.IsZero() { // only marks expire
			raw, _ := clientlib.RawKey(nil, r.HashKey, r.SortKey)
			got[string(raw)] = string(r.Value)
		}
	}
	if !maps.Equal(got, want) {
		t.Errorf("after %s, %s has\n%q, want\n%q", s.Case, s.Table, got, want)
	}
}
