package site

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"pegasus/clientlib"
	"pegasus/conf"
	"pegasus/netcore/resp"
	"pegasus/netcore/testenv"
)

// Load writes new keys, each with its own name as the value: to temp with a Go client, and to db0
// through the Redis ports in turn. It tolerates errors, and remembers the acknowledged keys.
type Load struct {
	site *Site
	stop func() // nil unless the writers run

	mu            sync.Mutex
	last          int
	native, redis []string // acknowledged keys
	nativeErrors  []error
}

// writeInterval keeps the load light, because several clusters share the machine.
const writeInterval = 25 * time.Millisecond

// Start connects with the current ShellFile to the servers that run now, and returns after a write
// of each protocol. It does nothing if the load runs.
func (l *Load) Start() {
	s := l.site
	s.t.Helper()
	if l.stop != nil {
		return
	}
	client, target, hosts := s.Client(), s.target(), names(s.With(Replica))
	table := s.openTemp(client)
	ctx, cancel := context.WithCancel(s.t.Context())
	var writers sync.WaitGroup
	l.stop = func() {
		cancel()
		writers.Wait()
		_ = client.Close() // always nil
	}
	s.t.Cleanup(l.Stop)
	writers.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(writeInterval) {
			key := l.newKey()
			if err := table.Set(ctx, []byte(key), nil, []byte(key)); err == nil {
				l.note(func() { l.native = append(l.native, key) })
			} else if ctx.Err() == nil {
				l.note(func() { l.nativeErrors = append(l.nativeErrors, err) })
			}
		}
	})
	writers.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			l.writeRedis(ctx, target, hosts[i%len(hosts)])
			time.Sleep(writeInterval)
		}
	})
	l.AwaitWrites()
}

// writeRedis writes a few keys on one connection, and returns at the first error.
func (l *Load) writeRedis(ctx context.Context, target conf.ShellTarget, host string) {
	conn, err := dialRedis(target, host+":6379")
	if err != nil {
		return
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	for range 20 {
		key := l.newKey()
		if _, err := conn.Do("SET", key, key); err != nil {
			return
		}
		l.note(func() { l.redis = append(l.redis, key) })
		time.Sleep(writeInterval)
	}
}

func (l *Load) note(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f()
}

func (l *Load) newKey() (key string) {
	l.note(func() {
		l.last++
		key = fmt.Sprint("key", l.last)
	})
	return key
}

// Stop ends the writers and closes their connections.
func (l *Load) Stop() {
	if l.stop != nil {
		l.stop()
		l.stop = nil
	}
}

// AwaitWrites waits for a further acknowledged write of each protocol.
func (l *Load) AwaitWrites() {
	l.site.t.Helper()
	var native, redis int
	l.note(func() { native, redis = len(l.native), len(l.redis) })
	testenv.Succeeds(l.site.t, "the load", func() (err error) {
		l.note(func() {
			if len(l.native) == native || len(l.redis) == redis {
				err = fmt.Errorf("%d native and %d Redis writes; last native error: %v", len(l.native)-native, len(l.redis)-redis,
					l.nativeErrors[max(0, len(l.nativeErrors)-1):])
			}
		})
		return err
	})
}

// WantNoErrors fails the test if a write of the Go client has failed so far. Redis clients lose
// their connection whenever its server restarts.
func (l *Load) WantNoErrors() {
	l.site.t.Helper()
	l.AwaitWrites()
	var err error
	l.note(func() { err = errors.Join(l.nativeErrors[:min(3, len(l.nativeErrors))]...) })
	testenv.Must(l.site.t, err)
}

// Forget drops the record of the writes so far, for a procedure that is documented to lose some.
func (l *Load) Forget() { l.note(func() { l.native, l.redis = nil, nil }) }

// verify writes through every port, and reads all acknowledged keys through every port.
func (l *Load) verify() {
	s := l.site
	s.t.Helper()
	const writes = 32 // enough for all partitions
	for _, h := range s.With(Meta) {
		table := s.openTemp(s.Client(h.Address(Meta)))
		for range writes {
			key := l.newKey()
			testenv.Must(s.t, table.Set(s.t.Context(), []byte(key), nil, []byte(key)))
			l.native = append(l.native, key)
		}
		for _, key := range l.native {
			if value, err := table.Get(s.t.Context(), []byte(key), nil); err != nil || string(value) != key {
				s.t.Fatalf("the acknowledged record %s is %q: %v", key, value, err)
			}
		}
	}
	for _, h := range s.With(Replica) {
		conn := s.Redis(h.Name + ":6379")
		for range writes {
			key := l.newKey()
			conn.Must("SET", key, key)
			l.redis = append(l.redis, key)
		}
		for keys := range slices.Chunk(l.redis, 100) {
			for i, value := range conn.Must("MGET", keys...).Items {
				if string(value.Text) != keys[i] {
					s.t.Fatalf("the acknowledged key %s is %q on %s", keys[i], value.Text, h.Name)
				}
			}
		}
		sentinel := s.Redis(h.Name + ":26379")
		testenv.Eventually(s.t, "a master", func() bool {
			master := sentinel.Must("SENTINEL", "get-master-addr-by-name", "mymaster").Items
			return len(master) == 2 && slices.Contains(names(s.With(Replica)), string(master[0].Text))
		})
	}
	s.t.Logf("%d native and %d Redis writes are intact; %d native writes failed", len(l.native), len(l.redis), len(l.nativeErrors))
}

func (s *Site) openTemp(client *clientlib.Client) *clientlib.Table {
	s.t.Helper()
	table, err := client.OpenTable(s.t.Context(), "temp")
	testenv.Must(s.t, err)
	return table
}

func (s *Site) target() conf.ShellTarget {
	s.t.Helper()
	shell, err := conf.LoadShell(s.ShellFile)
	testenv.Must(s.t, err)
	return shell.Clusters[0]
}

// RedisConn is a connection to a Redis or Sentinel port.
type RedisConn struct {
	net.Conn
	in   *bufio.Reader
	site *Site
}

// Redis connects and logs in with the settings of ShellFile.
func (s *Site) Redis(address string) *RedisConn {
	s.t.Helper()
	conn, err := dialRedis(s.target(), address)
	testenv.Must(s.t, err)
	s.t.Cleanup(func() { conn.Close() })
	conn.site = s
	return conn
}

func dialRedis(c conf.ShellTarget, address string) (*RedisConn, error) {
	dialer := &net.Dialer{Timeout: testenv.Timeout}
	dial := dialer.Dial
	if c.Authorities != "" {
		authorities, err := os.ReadFile(c.Authorities)
		if err != nil {
			return nil, err
		}
		config := &tls.Config{RootCAs: x509.NewCertPool()}
		config.RootCAs.AppendCertsFromPEM(authorities)
		dial = (&tls.Dialer{NetDialer: dialer, Config: config}).Dial
	}
	socket, err := dial("tcp", address)
	if err != nil {
		return nil, err
	}
	conn := &RedisConn{Conn: socket, in: bufio.NewReader(socket)}
	if c.User == "" {
		return conn, nil
	}
	password, err := os.ReadFile(c.PasswordFile)
	if err == nil {
		_, err = conn.Do("AUTH", c.User, strings.TrimSpace(string(password)))
	}
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return conn, nil
}

// Do sends a command. An error reply is an error.
func (c *RedisConn) Do(name string, args ...string) (reply resp.Reply, err error) {
	words := [][]byte{[]byte(name)}
	for _, arg := range args {
		words = append(words, []byte(arg))
	}
	_ = c.SetDeadline(time.Now().Add(testenv.Timeout)) // the write reports a closed connection
	if _, err = c.Write(resp.AppendCommand(nil, words...)); err == nil {
		reply, err = resp.Read(c.in)
	}
	if err == nil && reply.IsError() {
		err = fmt.Errorf("%s on %v: %s", name, c.RemoteAddr(), reply.Text)
	}
	return reply, err
}

// Must is Do for a command that must succeed.
func (c *RedisConn) Must(name string, args ...string) resp.Reply {
	c.site.t.Helper()
	reply, err := c.Do(name, args...)
	testenv.Must(c.site.t, err)
	return reply
}
