package rocks

// #include "shim.h"
import "C"

import (
	"errors"
	"strconv"
	"sync"
	"time"

	"pegasus/engine"
	"pegasus/netcore/proto"
)

// keyRedis holds redisFound once the store has had a Redis collection, and otherwise the decree up
// to which it has had none. Watch::note writes it in one batch with the flushed decree. Programs
// that do not know the key leave an earlier decree behind; the store is then searched once.
const (
	keyRedis   = "pegasus_redis_keys"
	redisFound = "found"
)

// redisSearch is a store's knowledge of its Redis collections.
type redisSearch struct {
	mu      sync.Mutex
	found   bool
	open    int // searches that have not ended, or have failed
	stop    chan struct{}
	running sync.WaitGroup
}

// searchTurn lets one search of the process read at a time.
var searchTurn = make(chan struct{}, 1)

const searchSliceBytes = 1 << 20

// HasRedisKeys implements engine.Store.
func (s *Store) HasRedisKeys() bool { return s.redisFound.Load() }

// changeRedis updates the state, and passes it on to the compaction filter and to Watch::note. The
// caller keeps the store from being freed.
func (s *Store) changeRedis(found bool, searches int) (none bool) {
	r := &s.redis
	r.mu.Lock()
	defer r.mu.Unlock()
	r.found, r.open = r.found || found, r.open+searches
	state := C.int(C.PG_REDIS_NONE)
	if r.found {
		state = C.PG_REDIS_FOUND
	} else if r.open > 0 {
		state = C.PG_REDIS_UNKNOWN
	}
	C.pg_state_set_redis(s.state, state)
	s.redisFound.Store(r.found)
	return state == C.PG_REDIS_NONE
}

// anchors is engine.AnchorsRedisKey for a stored value.
func (s *Store) anchors(key, value []byte) bool {
	v, err := engine.ParseValue(s.version, value)
	return err == nil && engine.AnchorsRedisKey(key, v.User)
}

// loadRedis reads the state of a store that has just been opened.
func (s *Store) loadRedis(flushed proto.Decree) error {
	text, _, err := s.metaGet(keyRedis)
	switch {
	case err != nil:
	case text == redisFound || text == strconv.FormatInt(int64(flushed), 10) || s.DiskBytes() == 0:
		s.changeRedis(text == redisFound, 0)
	default:
		var from []byte
		s.searchRedis(func(rows *engine.Rows) (bool, error) {
			// A new iterator for each slice keeps no files from being deleted.
			it, err := s.NewIterator(engine.IterOptions{Lower: from, Tier: engine.TierAll, NoFillCache: true})
			if err != nil {
				return false, err
			}
			defer it.Close()
			more, _, err := it.Next(rows, engine.SliceLimit{MaxBytes: searchSliceBytes})
			for c := rows.Cursor(); c.Next(); {
				from = append(append(from[:0], c.Key...), 0)
			}
			return more, err
		}, func() {})
	}
	return err
}

// searchFiles searches the files of an ingestion. It opens them at once, since they may be deleted.
func (s *Store) searchFiles(names []string) {
	if s.redisFound.Load() {
		return
	}
	for _, name := range names {
		f, err := OpenSSTFile(name, s.o.Shared)
		if err != nil {
			s.changeRedis(false, 1) // the store is searched when it is opened again
			return
		}
		seek := sync.OnceValue(func() error { return f.Seek(nil) })
		s.searchRedis(func(rows *engine.Rows) (bool, error) {
			if err := seek(); err != nil {
				return false, err
			}
			return f.Read(rows, searchSliceBytes)
		}, f.Close)
	}
}

// searchRedis looks for a Redis collection in the background, among the records that next reads.
// Until it has ended without an error, the compaction filter assumes that there is one.
func (s *Store) searchRedis(next func(*engine.Rows) (more bool, err error), release func()) {
	r := &s.redis
	s.changeRedis(false, 1)
	r.mu.Lock()
	defer r.mu.Unlock()
	select {
	case <-r.stop:
		release()
		return
	default:
	}
	r.running.Add(1)
	go func() {
		defer r.running.Done()
		defer release()
		found, err := s.findAnchor(next)
		if err != nil {
			return
		}
		// The result spares the next start a search, also in a store that is never written again.
		// Without it nothing is lost, so a stalled store is not waited for.
		text := strconv.FormatInt(int64(s.FlushedDecree()), 10)
		none := s.changeRedis(found, -1)
		if found {
			text = redisFound
		} else if !none {
			return
		}
		s.noteRedis(text)
	}()
}

func (s *Store) noteRedis(value string) {
	var st C.pg_status
	C.pg_meta_put(s.c, text(keyRedis), C.size_t(len(keyRedis)), text(value), C.size_t(len(value)), &st)
	if statusErr(&st) == nil {
		go func() { // a flush may wait for long, and Close ends it only after the searches
			if s.gate.enter() {
				defer s.gate.leave()
				_ = s.flushMeta()
			}
		}()
	}
}

var errSearchStopped = errors.New("the search for Redis keys was stopped")

// findAnchor pauses after each slice for as long as the slice took, to leave the disk to clients.
func (s *Store) findAnchor(next func(*engine.Rows) (bool, error)) (found bool, err error) {
	var rows engine.Rows
	for more := true; more && !s.redisFound.Load(); {
		select {
		case searchTurn <- struct{}{}:
		case <-s.redis.stop:
			return false, errSearchStopped
		}
		began := time.Now()
		if more, err = next(&rows); more {
			time.Sleep(min(time.Since(began), 10*time.Millisecond))
		}
		<-searchTurn
		if err != nil {
			return false, err
		}
		for c := rows.Cursor(); c.Next(); {
			if s.anchors(c.Key, c.Value) {
				return true, nil
			}
		}
	}
	return s.redisFound.Load(), nil
}

// endSearches stops the searches and waits for them.
func (r *redisSearch) endSearches() {
	r.mu.Lock()
	select {
	case <-r.stop:
	default:
		close(r.stop)
	}
	r.mu.Unlock()
	r.running.Wait()
}
