package wholekey

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"pegasus/clientlib"
	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
)

// Copier stores records exactly as another table has them. Unlike native writes, they neither
// change the heads of their keys nor are refused because of them. The records of a hash key are
// written in order, and none waits for later ones. It needs method Atomic, and is for one
// goroutine.
type Copier struct {
	// CheckHeads fails with ErrRewritten before a record is written whose key the table has in
	// other records than the source may have.
	CheckHeads bool

	ctx   context.Context
	table *clientlib.Table
	id    int32
	// mayNotRead is set after the first denial, so that the audit log does not fill with more.
	mayNotRead atomic.Bool

	mu      sync.Mutex
	changed sync.Cond
	waiting map[string]*copyBatch // has the hash keys with a request in flight
	err     error
}

// ErrRewritten says that the records of a key may not be those of its source.
var ErrRewritten = errors.New("it was written as a whole and may have other records than its source")

// copyBatch is the next request of a hash key.
type copyBatch struct {
	records engine.BatchBuilder
	hash    uint64
	heads   map[string]bool // the sort keys of the heads to check
}

const (
	copyRequests = 128
	copyBytes    = 64 << 10
)

// NewCopier returns a Copier. The caller must flush it.
func (t *Target) NewCopier(ctx context.Context) *Copier {
	c := &Copier{ctx: ctx, table: t.Table, id: t.Table.ID(), waiting: map[string]*copyBatch{}}
	c.changed.L = &c.mu
	return c
}

// Delete starts to delete a record.
func (c *Copier) Delete(hashKey, sortKey []byte) error {
	return c.Set(hashKey, sortKey, nil, time.Unix(engine.EpochOffset, 0))
}

// Set starts to write a copy of a record. It returns the first error of any request.
func (c *Copier) Set(hashKey, sortKey, value []byte, expires time.Time) error {
	key, err := clientlib.RawKey(nil, hashKey, sortKey)
	if err != nil {
		return err
	}
	group := string(hashKey)
	if group == "" { // the sort key determines the partition
		group = string(sortKey)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.err == nil && !c.hasRoom(group) {
		c.changed.Wait()
	}
	if c.err != nil {
		return c.err
	}
	b := c.waiting[group]
	if b == nil {
		b = &copyBatch{}
		c.waiting[group] = b
		go c.send(group)
	}
	b.hash = proto.RawKeyHash(key)
	if head := keystore.HeadOf(hashKey, sortKey); head != nil {
		if bytes.Equal(head, sortKey) {
			value = keystore.WithoutRewritten(value)
		}
		if c.CheckHeads {
			b.noteHead(head)
		}
	}
	b.records.Put(key, storedExpiry(expires), 0, value)
	return nil
}

func (c *Copier) hasRoom(group string) bool {
	if b := c.waiting[group]; b != nil {
		return b.records.Len() < copyBytes
	}
	return len(c.waiting) < copyRequests
}

func (b *copyBatch) noteHead(sortKey []byte) {
	if b.heads == nil {
		b.heads = map[string]bool{}
	}
	b.heads[string(sortKey)] = true
}

// send writes the batches of a hash key until none is left.
func (c *Copier) send(group string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for b := c.waiting[group]; c.err == nil && b.records.Count() > 0; b = c.waiting[group] {
		c.waiting[group] = &copyBatch{}
		c.changed.Broadcast()
		c.mu.Unlock()
		err := c.write([]byte(group), b)
		c.mu.Lock()
		c.err = cmp.Or(c.err, err)
	}
	delete(c.waiting, group)
	c.changed.Broadcast()
}

func (c *Copier) write(hashKey []byte, b *copyBatch) error {
	if err := c.checkHeads(hashKey, b); err != nil {
		return err
	}
	args := (&proto.LoadRequest{Since: proto.LoadNow, Records: b.records.Bytes()}).AppendArgs(nil)
	return Retry(c.ctx, func() error {
		_, err := c.table.ExecOn(c.ctx, c.id, proto.CodeBulkLoad, b.hash, args)
		return err
	})
}

// checkHeads implements CheckHeads, unless the user lacks the right to read.
func (c *Copier) checkHeads(hashKey []byte, b *copyBatch) error {
	if c.mayNotRead.Load() {
		return nil
	}
	keys := make([]clientlib.CompositeKey, 0, len(b.heads))
	for sortKey := range b.heads {
		keys = append(keys, clientlib.CompositeKey{HashKey: hashKey, SortKey: []byte(sortKey)})
	}
	var heads [][]byte
	err := Retry(c.ctx, func() (err error) {
		heads, err = c.table.BatchGet(c.ctx, keys)
		return err
	})
	if errors.Is(err, proto.ErrACLDeny) {
		c.mayNotRead.Store(true)
		return nil
	} else if err != nil {
		return fmt.Errorf("reading the heads of Redis keys: %w", err)
	}
	if at := slices.IndexFunc(heads, keystore.IsRewritten); at >= 0 {
		_, name, _ := keystore.RoleOf(hashKey, keys[at].SortKey)
		return fmt.Errorf("key %.60q: %w", name, ErrRewritten)
	}
	return nil
}

// Flush waits until all records are written.
func (c *Copier) Flush() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(c.waiting) > 0 {
		c.changed.Wait()
	}
	return c.err
}
