package fromredis

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"pegasus/clientlib/internal/redisconn"
	"pegasus/engine/redis/keystore"
	"pegasus/engine/redis/rdb"
	"pegasus/netcore/resp"
)

// fetcher holds the state with which a Follower reads keys as an ordinary client.
type fetcher struct {
	client *redisconn.Conn
	// exact is set if the server reports absolute expiry times, not just the remaining TTL.
	exact bool
	// ahead maps a key to the offsets between which it was fetched.
	ahead map[dbKey]window
	// unsureUntil is the offset up to which a change may belong to a key that was evicted from
	// ahead.
	unsureUntil int64
	// newest is the highest offset in ahead; aheadBytes is the approximate size of ahead.
	newest     int64
	aheadBytes int
}

// window holds the offsets before and after a key was read. The table has the key's changes up to
// from, and may have those up to to. They are nearly always equal, because Redis runs the commands
// that arrive together without interruption. A transaction would guarantee that, but Redis up to
// 7.2 refuses every command in a transaction while it is at maxmemory.
type window struct{ from, to int64 }

const (
	pipelineSize  = 128
	maxAheadBytes = 64 << 20
	aheadEntry    = 64 // bytes in addition to the key
)

// evictThrough evicts the entries of ahead that no change after an offset can need.
func (f *fetcher) evictThrough(offset int64) {
	if offset >= f.newest {
		f.ahead, f.aheadBytes = nil, 0
	} else if f.aheadBytes > maxAheadBytes {
		maps.DeleteFunc(f.ahead, func(n dbKey, at window) bool {
			if at.to <= offset {
				f.aheadBytes -= aheadEntry + len(n.key)
			}
			return at.to <= offset
		})
		if f.aheadBytes > maxAheadBytes/2 {
			f.ahead, f.aheadBytes, f.unsureUntil = nil, 0, f.newest
		}
	}
}

func (f *fetcher) fetched(n dbKey, at window) {
	if f.ahead == nil {
		f.ahead = map[dbKey]window{}
	}
	if _, known := f.ahead[n]; !known {
		f.aheadBytes += aheadEntry + len(n.key)
	}
	f.ahead[n], f.newest = at, max(f.newest, at.to)
}

// withConn calls do with the connection, and retries once if the connection was lost, as happens to idle
// ones.
func (f *Follower) withConn(ctx context.Context, do func(c *redisconn.Conn) error) (err error) {
	for range 2 {
		if f.client == nil {
			if f.client, err = f.Server.Dial(ctx); err != nil {
				return err
			}
			// Replicas of Redis Cluster need it, and other servers refuse it.
			_, _ = f.client.Do(words("READONLY"))
		}
		if err = do(f.client); !errors.Is(err, redisconn.ErrLost) {
			return err
		}
		f.client.Close()
		f.client = nil
	}
	return err
}

// checkPermissions checks, before the snapshot, that the server permits the commands needed to follow
// it.
func (f *Follower) checkPermissions(ctx context.Context) error {
	const key = "pegasus"
	return f.withConn(ctx, func(c *redisconn.Conn) error {
		known, err := c.Do(words("COMMAND", "INFO", "pexpiretime"))
		if err != nil {
			return err
		}
		f.exact = len(known.At(0).Items) > 0
		for _, try := range []command{words("SELECT", 0), words("TIME"), words("TYPE", key),
			words(f.expiry(), key), words("DUMP", key), words("COMMAND", "GETKEYS", "GET", key)} {
			if r, err := c.Do(try); err != nil && !isMoved(r) {
				return err
			}
		}
		return nil
	})
}

// isMoved reports whether a reply is a MOVED redirection of Redis Cluster.
func isMoved(r resp.Reply) bool {
	return r.IsError() && len(r.Text) > 5 && string(r.Text[:5]) == "MOVED"
}

func (f *fetcher) expiry() string {
	if f.exact {
		return "PEXPIRETIME"
	}
	return "PTTL"
}

// offsetOf returns the replication offset in a reply to INFO replication.
func (f *Follower) offsetOf(info resp.Reply) (int64, error) {
	all := redisconn.ParseInfo(info)
	if all["master_replid"] != f.id {
		return 0, errors.New("it is no longer the server of the snapshot: it was restarted, or there was a fail-over")
	}
	return number([]byte(all["master_repl_offset"])), nil
}

// currentOffset returns the server's current replication offset.
func (f *Follower) currentOffset(ctx context.Context) (offset int64, err error) {
	err = f.withConn(ctx, func(c *redisconn.Conn) error {
		info, err := c.Do(words("INFO", "replication"))
		if err == nil {
			offset, err = f.offsetOf(info)
		}
		return err
	})
	return offset, err
}

// pipeline returns the replies to commands, including error replies.
func (f *Follower) pipeline(ctx context.Context, commands []command) ([]resp.Reply, error) {
	replies := make([]resp.Reply, len(commands))
	return replies, f.withConn(ctx, func(c *redisconn.Conn) error {
		err := c.Send(commands...)
		for i := 0; err == nil && i < len(commands); i++ {
			replies[i], err = resp.Read(c.In)
		}
		return err
	})
}

// keysOf returns a list of keys for each change, or an error for one without keys.
func (f *Follower) keysOf(ctx context.Context, changes []dbChange) ([]resp.Reply, error) {
	var commands []command
	for _, c := range changes {
		commands = append(commands, append(words("COMMAND", "GETKEYS"), c.words...))
	}
	return f.pipeline(ctx, commands)
}

// isSupportedType reports whether a reply to TYPE names a type that is worth a DUMP.
func isSupportedType(kind []byte) bool {
	_, ok := keystore.KindNamed(string(kind))
	return ok
}

// fetch copies the current state of keys from Redis to the tables.
func (f *Follower) fetch(ctx context.Context, names []dbKey) error {
	for len(names) > 0 {
		var next []dbKey // keys whose type changed between two requests
		w := f.newWriter(ctx, true)
		var err error
		for some := range slices.Chunk(names, pipelineSize) {
			if err = f.fetchSome(ctx, w, some, &next); err != nil {
				break
			}
		}
		if err = w.wait(err); err != nil {
			return err
		}
		names = next
	}
	return nil
}

func (f *Follower) fetchSome(ctx context.Context, w *writer, names []dbKey, next *[]dbKey) error {
	// Ask for the types first: a module's value may be large, and cannot be imported.
	var commands []command
	for _, n := range names {
		commands = append(commands, words("SELECT", n.db), words("TYPE", n.key))
	}
	types, err := f.pipeline(ctx, commands)
	if err != nil {
		return err
	}
	dumped := func(i int) bool { return f.Tables[names[i].db] != nil && isSupportedType(types[2*i+1].Text) }
	done := 0 // a retry continues after the keys that the first connection delivered
	return f.withConn(ctx, func(c *redisconn.Conn) error {
		commands = commands[:0]
		for i := done; i < len(names); i++ {
			commands = append(commands, f.fetchCommands(names[i], dumped(i))...)
		}
		if err := c.Send(commands...); err != nil {
			return err
		}
		for ; done < len(names); done++ {
			settled, err := f.readFetched(c, w, names[done], dumped(done))
			if err != nil {
				return fmt.Errorf("reading the key %.100q: %w", names[done].key, err)
			}
			if !settled {
				*next = append(*next, names[done])
			}
		}
		return nil
	})
}

// fetchCommands returns the commands that read a key, and the offsets before and after.
func (f *Follower) fetchCommands(n dbKey, dump bool) []command {
	all := []command{words("SELECT", n.db), words("INFO", "replication"), words("TIME"), words(f.expiry(), n.key), words("TYPE", n.key)}
	if dump {
		all = append(all, words("DUMP", n.key))
	}
	return append(all, words("INFO", "replication"))
}

// readFetched reads the replies to fetchCommands and passes the key to w. It reports false if the key
// must be fetched again.
func (f *Follower) readFetched(c *redisconn.Conn, w *writer, n dbKey, dumped bool) (settled bool, err error) {
	questions := f.fetchCommands(n, dumped)
	var selected, before, now, expiry, kind resp.Reply
	for i, r := range []*resp.Reply{&selected, &before, &now, &expiry, &kind} {
		if *r, err = c.Reply(string(questions[i][0])); err != nil {
			return false, err
		}
	}
	key := rdb.Piece{DB: n.db, Piece: keystore.Piece{Key: []byte(n.key), First: true, Last: true}}
	if at := expiry.Int(); at >= 0 && f.exact {
		key.Expires = at
	} else if at >= 0 {
		key.Expires = 1000*now.At(0).Int() + now.At(1).Int()/1000 + at
	}
	// The last piece is written in the background, so it is held back until no retry can follow.
	last := &key
	if dumped {
		if last, err = readDump(c, key, w); err != nil {
			return false, err
		}
	}
	after, err := c.Reply("INFO")
	if err != nil {
		return false, err
	}
	var at window
	if at.from, err = f.offsetOf(before); err != nil {
		return false, err
	}
	if at.to, err = f.offsetOf(after); err != nil {
		return false, err
	}
	switch {
	case dumped:
		err = w.add(last)
	case f.Tables[n.db] == nil && string(kind.Text) == "none":
	case f.Tables[n.db] != nil && isSupportedType(kind.Text):
		return false, nil
	default:
		key.Unread = "type " + string(kind.Text)
		err = w.add(&key)
	}
	if err == nil {
		f.fetched(n, at)
	}
	return true, err
}

// readDump writes a key to its table while the reply to DUMP is still arriving. It returns the last
// piece without writing it.
func readDump(c *redisconn.Conn, key rdb.Piece, w *writer) (last *rdb.Piece, err error) {
	head, err := resp.ReadHead(c.In)
	switch {
	case err != nil:
		return nil, err
	case head.Kind != '$':
		return nil, fmt.Errorf("DUMP is refused: %s", head.Text)
	case head.IsNull():
		return &key, nil // a key without items is deleted
	}
	dump := io.LimitReader(c.In, int64(head.Len)+2)
	key.Last = false
	err = rdb.ReadDump(bufio.NewReader(dump), key, func(p *rdb.Piece) error {
		if p.Last {
			last = p
			return nil
		}
		return w.add(p)
	})
	if err == nil {
		_, err = io.Copy(io.Discard, dump)
	}
	return last, err
}
