package resolver

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// world is a name server and the hosts that accept connections.
type world struct {
	mu      sync.Mutex
	answer  string // the addresses of every name; "": no such host
	delay   time.Duration
	lookups int
	hosts   map[string]error // by address; the others drop all packets
	dialed  []string
}

const silent = time.Hour

func (w *world) set(answer string, delay time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.answer, w.delay = answer, delay
}

func (w *world) lookup(ctx context.Context, host string) (found []netip.Addr, err error) {
	w.mu.Lock()
	answer, delay := w.answer, w.delay
	w.lookups++
	w.mu.Unlock()
	select {
	case <-ctx.Done():
		return nil, &net.DNSError{Err: "i/o timeout", Name: host, IsTimeout: true}
	case <-time.After(delay):
	}
	if answer == "" {
		return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
	}
	return parse(answer), nil
}

func parse(list string) (addresses []netip.Addr) {
	for a := range strings.FieldsSeq(list) {
		addresses = append(addresses, netip.MustParseAddr(a))
	}
	return addresses
}

func (w *world) dial(ctx context.Context, address string) (net.Conn, error) {
	w.mu.Lock()
	w.dialed = append(w.dialed, address)
	err, answers := w.hosts[address]
	w.mu.Unlock()
	if !answers {
		<-ctx.Done()
		err = ctx.Err()
	}
	if err != nil {
		return nil, err
	}
	conn, _ := net.Pipe()
	return conn, nil
}

func inWorld(t *testing.T, answer string, test func(*testing.T, *world, *Resolver)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{answer: answer}
		r := New(w.lookup, w.dial)
		defer r.Close()
		test(t, w, r)
	})
}

// within returns the context of a caller with the usual timeout of a dial.
func within(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	t.Cleanup(cancel)
	return ctx
}

func expect(t *testing.T, r *Resolver, want string) {
	t.Helper()
	ctx := within(t)
	got, err := r.Lookup(ctx, "db1")
	if !slices.Equal(got, parse(want)) || (err == nil) != (want != "") || err == nil && ctx.Err() != nil {
		t.Fatalf("got %v, %v, and the caller's time is over: %v; want %q", got, err, ctx.Err(), want)
	}
}

func TestSlowLookupOutlivesItsCaller(t *testing.T) {
	inWorld(t, "", func(t *testing.T, w *world, r *Resolver) {
		w.set("127.0.0.1", 5*time.Second)
		expect(t, r, "")
		time.Sleep(5 * time.Second)
		expect(t, r, "127.0.0.1")
	})
}

func TestAddressesOutlastSilentNameServers(t *testing.T) {
	inWorld(t, "127.0.0.1", func(t *testing.T, w *world, r *Resolver) {
		expect(t, r, "127.0.0.1")
		w.set("", silent)
		time.Sleep(2 * keepDeleted)
		expect(t, r, "127.0.0.1")
		if err := r.Track("db1", "127.0.0.9"); err == nil || err.Error() != "lookup db1: i/o timeout" {
			t.Errorf("during the outage: %v", err)
		}
		w.set("127.0.0.2", 0)
		time.Sleep(lookupTimeout + refreshPeriod)
		if err := r.Track("db1"); err != nil || !slices.Equal(r.Poll("db1"), parse("127.0.0.2")) {
			t.Errorf("after the outage: %v, %v", r.Poll("db1"), err)
		}
	})
}

func TestDeletedNameLosesItsAddressesLater(t *testing.T) {
	inWorld(t, "127.0.0.1", func(t *testing.T, w *world, r *Resolver) {
		for range 2 { // the time starts again with every good answer
			w.set("127.0.0.1", 0)
			time.Sleep(minPeriod)
			expect(t, r, "127.0.0.1")
			w.set("", 0)
			time.Sleep(keepDeleted - time.Minute)
			expect(t, r, "127.0.0.1")
		}
		time.Sleep(3 * time.Minute)
		expect(t, r, "")
	})
}

func TestNewAddressIsUsedAtOnceAndOldOnesKeepTheirOrder(t *testing.T) {
	inWorld(t, "127.0.0.1 127.0.0.2 127.0.0.3", func(t *testing.T, w *world, r *Resolver) {
		expect(t, r, "127.0.0.1 127.0.0.2 127.0.0.3")
		w.set("127.0.0.4 127.0.0.3 127.0.0.2", time.Millisecond)
		time.Sleep(minPeriod)
		expect(t, r, "127.0.0.2 127.0.0.3 127.0.0.4")
	})
}

func TestCallersShareLookups(t *testing.T) {
	for _, answer := range []string{"127.0.0.1", ""} {
		inWorld(t, answer, func(t *testing.T, w *world, r *Resolver) {
			for range 100 {
				expect(t, r, answer)
				time.Sleep(minPeriod / 50)
			}
			if _, err := r.Lookup(t.Context(), "127.0.0.9"); err != nil || w.lookups != 2 {
				t.Errorf("%d lookups in two periods, %v", w.lookups, err)
			}
		})
	}
}

func TestDialTriesAllAddressesAndRemembersTheGoodOne(t *testing.T) {
	inWorld(t, "127.0.0.1 127.0.0.2 127.0.0.3", func(t *testing.T, w *world, r *Resolver) {
		w.hosts = map[string]error{"127.0.0.2:1": syscall.ECONNREFUSED, "127.0.0.3:1": nil}
		for range 2 {
			if _, err := r.Dial(within(t), "db1:1"); err != nil {
				t.Fatal(err)
			}
		}
		if got := strings.Join(w.dialed, " "); got != "127.0.0.1:1 127.0.0.2:1 127.0.0.3:1 127.0.0.3:1" {
			t.Errorf("dialed %s", got)
		}
		w.hosts["127.0.0.3:1"] = syscall.ECONNREFUSED
		if _, err := r.Dial(within(t), "db1:1"); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("with no host up: %v", err)
		}
		delete(w.hosts, "127.0.0.3:1")
		if _, err := r.Dial(within(t), "db1:1"); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("with a refusal only at another address than before: %v", err)
		}
	})
}

func TestDialFollowsALookupThatEndsMeanwhile(t *testing.T) {
	inWorld(t, "127.0.0.1", func(t *testing.T, w *world, r *Resolver) {
		w.hosts = map[string]error{"127.0.0.2:1": nil}
		expect(t, r, "127.0.0.1")
		w.set("127.0.0.2", 4*freshWait)
		time.Sleep(minPeriod)
		if _, err := r.Dial(within(t), "db1:1"); err != nil {
			t.Error(err)
		}
	})
}

func TestNamesAndLookupsAreBounded(t *testing.T) {
	inWorld(t, "", func(t *testing.T, w *world, r *Resolver) {
		w.set("", silent)
		for i := range maxNames + 10 {
			r.Poll(fmt.Sprint("db", i))
		}
		synctest.Wait()
		if len(r.names) != maxNames || w.lookups != maxLookups {
			t.Errorf("%d names, %d lookups", len(r.names), w.lookups)
		}
	})
}

func TestOwnAddressPrefersIPv4AndInterfaces(t *testing.T) {
	for addresses, want := range map[string]string{"::1 192.0.2.1": "192.0.2.1", "192.0.2.1 127.0.0.1": "127.0.0.1", "fd00::1": "fd00::1"} {
		if got := Own(parse(addresses)); got.String() != want {
			t.Errorf("%s: got %v", addresses, got)
		}
	}
}
