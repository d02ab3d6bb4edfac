//go:build system

package redisserver_test

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"strings"
	"testing"
	"time"

	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/engine/redis/redistest"
	"pegasus/netcore/resp"
	"pegasus/shard/redisserver"
)

// TestMalformedInputHarmsNoOtherConnection sends a real server oversized and malformed input. That
// ends at most one connection: another continues and finds its key unchanged.
func TestMalformedInputHarmsNoOtherConnection(t *testing.T) {
	var tables []onebox.Table
	for _, name := range []string{"temp", "kept", "places", "places_geo"} {
		tables = append(tables, onebox.Table{Name: name, Partitions: 2, Replicas: 1})
	}
	ports, err := testcluster.Start(t, onebox.Options{Metas: 1, Replicas: 1, Sync: "os", Redis: true, Tables: tables}).Redis()
	if err != nil {
		t.Fatal(err)
	}
	bystander := redistest.Dial(t, ports[0])
	bystander.Do("select kept")
	bystander.Do("set k v")
	unharmed := func(after string) {
		t.Helper()
		if got := bystander.Do("get k"); got != "$1\r\nv\r\n" {
			t.Fatalf("after %.200q the key of another client is %q", after, got)
		}
	}

	for _, input := range []string{
		"*2147483647\r\n", fmt.Sprintf("*%d\r\n", resp.MaxWords+1), "*99999999999999999999\r\n", "*1\r\n$-2\r\n",
		"*1\r\n$536870913\r\n", "*1\r\n$9223372036854775807\r\n", "*1\r\n*1\r\n*1\r\n", "*1\r\n$1\r\nab\r\n", "get \"k\r\n",
		strings.Repeat("x", 64<<10+1),
	} {
		conn := redistest.Dial(t, ports[0])
		conn.Send([]byte(input))
		if got := conn.Closed(); !strings.HasPrefix(got, "-ERR Protocol error: ") {
			t.Errorf("%.40q: the connection ended with %q", input, got)
		}
		unharmed(input)
	}

	conn := redistest.Dial(t, ports[0])
	long := strings.Repeat("k", 65535)
	for _, table := range []string{"temp", "places"} {
		conn.Do("select " + table)
		for line, want := range map[string]string{
			"set " + long[1:] + " v":                 "+OK",
			"set " + long + " v":                     "-ERR the key is longer than 65534 bytes",
			"get " + long:                            "-ERR the key is longer than 65534 bytes",
			"set k " + strings.Repeat("v", 64<<20+1): "-ERR ERR_INVALID_DATA the command is larger than the server takes",
		} {
			if got := conn.Do(line); !strings.HasPrefix(got, want) {
				t.Errorf("%s, %.20q of %d bytes: %.100q", table, line, len(line), got)
			}
		}
	}

	r := rand.New(rand.NewPCG(1, 1))
	for i := range 200 {
		input := oddCommands(r, i%2 == 0)
		if i%4 >= 2 {
			for range 1 + r.IntN(20) {
				input[len(input)/2+r.IntN(len(input)/2)] = byte(r.Uint32())
			}
			input = input[:len(input)-r.IntN(len(input)/4)]
		}
		// Complete input is answered in full. Otherwise the client disconnects at any time.
		pour(t, ports[0], input, i%4 < 2)
		unharmed(string(input))
	}
}

// oddCommands returns commands with arbitrary arguments; none blocks or changes the table
// selection.
func oddCommands(r *rand.Rand, points bool) (input []byte) {
	if points {
		input = []byte("select places\r\n")
	}
	odd := []string{
		"", "0", "1", "2", "-1", "90", "1e300", "inf", "nan", "9223372036854775807", "k", "{k}a", "\x00", "||||1|2", "||||2|1|x", "m", "km",
		"nx", "xx", "ch", "ex", "count", "any", "asc", "store", "withhash", "frommember", "fromlonlat", "byradius", "bybox",
	}
	all := redisserver.Commands()
	for n := 0; n < 60; {
		c := all[r.IntN(len(all))]
		if c.Name == "flushall" || c.Name == "select" || c.Name == "quit" || c.Name[0] == 'b' && !strings.HasPrefix(c.Name, "bit") ||
			points && c.Group != "places" && r.IntN(8) > 0 {
			continue
		}
		words := [][]byte{[]byte(c.Name)}
		for range max(c.Arity, -c.Arity) - 2 + r.IntN(5) {
			words = append(words, []byte(odd[r.IntN(len(odd))]))
		}
		input = resp.AppendCommand(input, words...)
		n++
	}
	return input
}

func pour(t *testing.T, address string, input []byte, whole bool) {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	if !whole {
		_, _ = conn.Write(input) // the server may have closed already
		return
	}
	if _, err := conn.Write(append(input, "reset\r\nquit\r\n"...)); err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(conn); err != nil || !strings.HasSuffix(string(got), "+RESET\r\n+OK\r\n") {
		t.Fatalf("%q was answered with %q, %v", input, got, err)
	}
}
