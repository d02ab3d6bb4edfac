// Command mover is a test application that is migrated between clusters. It uses an unmodified
// Apache Pegasus client, and only the meta server addresses change between two runs:
//
//	mover [-count] METAS TABLE MEMORY
//
// It first verifies all its records, then writes and reads until its standard input ends and it has
// made a minimum number of writes. The file MEMORY carries the acknowledged writes from one run to
// the next, and its base name prefixes all keys. Any error or unexpected value fails the program.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	pegasus "pegasus-interop/official"
)

const (
	authors = 2
	keys    = 50 // hash keys of each author, with up to two records
	// patience is the timeout of one call, within which the client retries.
	patience = 10 * time.Second
	// slack is the TTL tolerance in seconds: TTLs are rounded, and time passes during a call.
	slack = 3
	ttl   = 2 * time.Hour
	// pause separates two writes of an author, because Apache Pegasus duplicates a table more
	// slowly than it can be written.
	pause = 100 * time.Millisecond
	least = 30 // writes of each author in a run
)

// record is an acknowledged write. An empty Value means a delete.
type record struct {
	Value   string
	Expires int64 // unix seconds; 0: never
}

// author writes to keys that nobody else writes.
type author struct {
	Records map[string]record // by "HASH/SORT"
	Count   int64             // of a counter
	Turn    int

	app   *app
	name  string
	table pegasus.TableConnector
	calls int
}

type app struct {
	started time.Time
	count   bool
	mu      sync.Mutex
	faults  []string
}

func (a *app) fault(format string, args ...any) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.faults = append(a.faults, fmt.Sprintf("after %v: ", time.Since(a.started).Round(time.Millisecond))+fmt.Sprintf(format, args...))
}

var sortKeys = [][]byte{[]byte("s"), []byte("t")}

// read compares a hash key's records with the acknowledged writes.
func (w *author) read(hash string) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	w.calls++
	found, _, err := w.table.MultiGet(ctx, []byte(hash), sortKeys)
	if err != nil {
		w.app.fault("multi_get %s: %v", hash, err)
		return
	}
	values := map[string]string{}
	for _, kv := range found {
		values[string(kv.SortKey)] = string(kv.Value)
	}
	for _, sort := range sortKeys {
		want, known := w.Records[hash+"/"+string(sort)]
		if !known {
			continue
		}
		if got := values[string(sort)]; got != want.Value {
			w.app.fault("%s/%s is %q, acknowledged was %q", hash, sort, got, want.Value)
			continue
		}
		if want.Value == "" {
			continue
		}
		w.calls++
		left, err := w.table.TTL(ctx, []byte(hash), sort)
		if err != nil {
			w.app.fault("ttl %s: %v", hash, err)
			continue
		}
		expect := int64(-1)
		if want.Expires != 0 {
			expect = want.Expires - time.Now().Unix()
		}
		if d := int64(left) - expect; d < -slack || d > slack || (left < 0) != (expect < 0) {
			w.app.fault("%s/%s has a TTL of %d, not of %d", hash, sort, left, expect)
		}
	}
}

// write issues the next write. A failed write has an unknown outcome, so its keys are no longer
// checked.
func (w *author) write() {
	w.Turn++
	hash, value := fmt.Sprintf("%s.%d", w.name, w.Turn%keys), fmt.Sprint(w.Turn)
	w.read(hash)
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	h, s, t, v := []byte(hash), sortKeys[0], sortKeys[1], []byte(value)
	expires := time.Now().Add(ttl).Unix()
	did := func(what string, err error, r record, sort ...[]byte) {
		for _, k := range sort {
			w.Records[hash+"/"+string(k)] = r
			if err != nil {
				delete(w.Records, hash+"/"+string(k))
			}
		}
		if err != nil {
			w.app.fault("%s %s: %v", what, hash, err)
		}
	}
	w.calls++
	switch w.Turn % 7 {
	case 0:
		did("set", w.table.Set(ctx, h, s, v), record{Value: value}, s)
	case 1:
		did("set with a TTL", w.table.SetTTL(ctx, h, t, v, ttl), record{Value: value, Expires: expires}, t)
	case 2:
		did("multi_set", w.table.MultiSet(ctx, h, sortKeys, [][]byte{v, v}), record{Value: value}, s, t)
	case 3:
		did("multi_set with a TTL", w.table.MultiSetOpt(ctx, h, sortKeys, [][]byte{v, v}, ttl), record{Value: value, Expires: expires}, s, t)
	case 4:
		did("del", w.table.Del(ctx, h, s), record{}, s)
	case 5:
		did("set", w.table.Set(ctx, h, t, v), record{Value: value}, t)
	case 6:
		did("multi_del", w.table.MultiDel(ctx, h, sortKeys), record{}, s, t)
	}
	if w.app.count {
		w.calls++
		n, err := w.table.Incr(ctx, []byte(w.name), []byte("count"), 1)
		if err != nil {
			w.app.fault("incr %s: %v", w.name, err)
		} else if n != w.Count+1 {
			w.app.fault("%s counts %d after %d", w.name, n, w.Count)
		}
		w.Count = n
	}
}

func main() {
	log.SetFlags(0)
	var a app
	flag.BoolVar(&a.count, "count", false, "count, too, with incr")
	flag.Parse()
	if flag.NArg() != 3 {
		flag.Usage()
		os.Exit(2)
	}
	pegasus.SetLogger(log.New(io.Discard, "", 0)) // the default logger writes a file
	if err := a.run(flag.Arg(0), flag.Arg(1), flag.Arg(2)); err != nil {
		log.Fatal(err)
	}
}

func (a *app) run(metas, table, memory string) error {
	client := pegasus.NewClient(pegasus.Config{MetaServers: strings.Split(metas, ",")})
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	opened, err := client.OpenTable(ctx, table)
	if err != nil {
		return err
	}
	all := make([]*author, authors)
	if text, err := os.ReadFile(memory); err == nil {
		if err := json.Unmarshal(text, &all); err != nil {
			return err
		}
	} else if !errors.Is(err, os.ErrNotExist) {
		return err
	}
	a.started = time.Now()
	quit := make(chan struct{})
	var working sync.WaitGroup
	for i := range all {
		if all[i] == nil {
			all[i] = &author{Records: map[string]record{}}
		}
		w := all[i]
		w.app, w.table, w.name = a, opened, fmt.Sprintf("%s.%d", filepath.Base(memory), i)
		working.Go(func() {
			for n := range keys {
				w.read(fmt.Sprintf("%s.%d", w.name, n))
			}
			for turns := 0; ; turns++ {
				time.Sleep(pause)
				select {
				case <-quit:
					if turns >= least {
						return
					}
				default:
				}
				w.write()
			}
		})
	}
	_, _ = io.Copy(io.Discard, os.Stdin)
	close(quit)
	working.Wait()
	calls, records := 0, 0
	for _, w := range all {
		calls, records = calls+w.calls, records+len(w.Records)
	}
	fmt.Printf("%d calls in %v, %d records are known\n", calls, time.Since(a.started).Round(time.Millisecond), records)
	for _, f := range a.faults[:min(len(a.faults), 20)] {
		fmt.Println(f)
	}
	text, err := json.Marshal(all)
	if err != nil {
		return err
	}
	if err := os.WriteFile(memory, text, 0o600); err != nil {
		return err
	}
	if len(a.faults) > 0 {
		return fmt.Errorf("%d faults", len(a.faults))
	}
	return nil
}
