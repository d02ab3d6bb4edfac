package wholekey

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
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
	// CheckHeads fails with ErrRewritten if the table has a large key in a later generation than
	// its new head, as it has after the key was written in pieces.
	CheckHeads bool

	ctx   context.Context
	table *clientlib.Table
	id    int32

	mu      sync.Mutex
	changed sync.Cond
	waiting map[string]*copyBatch // has the hash keys with a request in flight
	err     error
}

// ErrRewritten says that the records of a key are not those of its source.
var ErrRewritten = errors.New("the table stores it in other records than the source")

// copyBatch is the next request of a hash key.
type copyBatch struct {
	records engine.BatchBuilder
	hash    uint64
	heads   map[string]keystore.Outline // the first of each key, by sort key; see CheckHeads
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
	b.records.Put(key, storedExpiry(expires), 0, value)
	if role, _, _ := keystore.RoleOf(hashKey, sortKey); c.CheckHeads && role == keystore.RoleHead {
		b.noteHead(sortKey, value)
	}
	return nil
}

func (c *Copier) hasRoom(group string) bool {
	if b := c.waiting[group]; b != nil {
		return b.records.Len() < copyBytes
	}
	return len(c.waiting) < copyRequests
}

func (b *copyBatch) noteHead(sortKey, value []byte) {
	if _, seen := b.heads[string(sortKey)]; seen {
		return
	}
	if b.heads == nil {
		b.heads = map[string]keystore.Outline{}
	}
	b.heads[string(sortKey)] = keystore.OutlineOf(value)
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
	for sortKey, next := range b.heads {
		if next.Count < keystore.PieceItems {
			continue
		}
		// The check is optional, because the user may lack the right to read.
		stored, err := c.table.Get(c.ctx, hashKey, []byte(sortKey))
		if head := keystore.OutlineOf(stored); err == nil && head.Count >= keystore.PieceItems && head.Generation > next.Generation {
			_, name, _ := keystore.RoleOf(hashKey, []byte(sortKey))
			return fmt.Errorf("key %.60q: %w", name, ErrRewritten)
		}
	}
	args := (&proto.LoadRequest{Since: proto.LoadNow, Records: b.records.Bytes()}).AppendArgs(nil)
	return Retry(c.ctx, func() error {
		_, err := c.table.ExecOn(c.ctx, c.id, proto.CodeBulkLoad, b.hash, args)
		return err
	})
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
