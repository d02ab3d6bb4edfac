package clientlib

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"pegasus/netcore/proto"
)

// Change is a record that was written or deleted.
type Change struct {
	HashKey, SortKey []byte
	Value            []byte // nil when it was deleted
	Deleted          bool
	// Expires is when the record expires; zero: never.
	Expires time.Time
	// Time is when it was written, by the clock of its server.
	Time time.Time
	// Partition and Decree are the write's position in its partition's history.
	Partition int
	Decree    int64
}

// Changes is a change feed (CDC) of a table. It is not safe for concurrent use.
type Changes struct {
	t       *Table
	app     int32 // table ID; another table may take over the name
	source  feedSource
	share   feedShare
	filter  ChangesOptions
	reader  int64
	next    []int64 // next decree per partition; 0 means "from now on"; or notYet
	counts  []int32 // per partition, the table's partition count at that decree
	answers chan changesAnswer
	asked   []bool
	atEnd   []bool     // by partition: its latest reply reported the end of its log
	marks   []feedMark // by partition; see Mark
	partial partialMutations
	ready   []rankedChange // fetched changes of one partition
	from    int            // partition of ready
	then    int64          // the decree that follows ready
	end     context.CancelFunc
	ctx     context.Context
}

// feedSource holds the UUIDs of the table that a feed follows. They are zero until a server reports
// them, which servers of earlier releases never do.
type feedSource struct {
	cluster proto.ClusterUUID
	table   proto.TableUUID
}

type changesAnswer struct {
	part int
	resp proto.ChangesResponse
	err  error
}

// notYet is the position of a child partition whose parent the feed has not yet read up to the
// split, and of a partition outside of the feed's share.
const notYet = -1

// ErrChangesLost is returned when the servers no longer have the changes that come next. To recover, take a
// new token, scan the table, and then follow the feed from that token.
var ErrChangesLost = errors.New("the servers no longer have the changes that come next")

// changesWait is how long a server may hold a request while it waits for a change.
const changesWait = 3 * time.Second

// Changes returns a feed of the table's writes, starting at the token of an earlier feed, or now if
// token is nil. Writes to one partition arrive in order and at least once: some are repeated after
// an error or from an older token. The servers retain changes for a reader that returns within ten
// minutes, as long as their log has space.
func (t *Table) Changes(ctx context.Context, token []byte) (*Changes, error) {
	return t.ChangesOpt(ctx, token, nil)
}

// ChangesOpt is Changes for a part of the feed. The token is that of a whole feed, or of one with
// the same HashKey, Consumer and Consumers.
func (t *Table) ChangesOpt(ctx context.Context, token []byte, o *ChangesOptions) (*Changes, error) {
	c := &Changes{t: t, app: t.ID(), partial: partialMutations{}}
	if token == nil {
		c.reader = newReader(c.app)
		c.grow(t.Partitions())
		clear(c.next)
	} else if err := c.parseToken(token); err != nil {
		return nil, c.failed(ErrRefused, err)
	}
	if err := c.replaced(); err != nil {
		return nil, err
	}
	if err := c.restrict(cmp.Or(o, &ChangesOptions{})); err != nil {
		return nil, c.failed(ErrRefused, err)
	}
	c.answers = make(chan changesAnswer)
	c.ctx, c.end = context.WithCancel(context.Background())
	// Fix each partition's starting position now, not when its first change is read.
	for part := 0; part < len(c.next); part++ { // the loop may discover a split
		for c.next[part] == 0 {
			a := c.fetch(ctx, c.source, part, 0, c.counts[part])
			if err := c.identify(&a.resp); err != nil {
				c.end()
				return nil, err
			}
			switch {
			case a.err == nil && a.resp.Partitions > c.counts[part]:
				half := c.halve(part, a.resp.Partitions)
				c.moveTo(part, 0)
				c.moveTo(half, 0)
			case a.err == nil:
				c.next[part] = int64(a.resp.Next)
			case errors.Is(a.err, ErrTableReplaced):
				c.end()
				if token == nil {
					return t.ChangesOpt(ctx, nil, o)
				}
				return nil, c.lost(ErrChangesLost)
			case ctx.Err() != nil || errors.Is(a.err, ErrClosed) || !errors.Is(a.err, ErrRetriable) && !errors.Is(a.err, ErrUnknownOutcome):
				c.end()
				return nil, a.err
			}
		}
	}
	return c, nil
}

// errFeedToken matches ErrToken but has its own text, because that of ErrToken mentions scanners.
type errFeedToken struct{}

func (errFeedToken) Error() string        { return "bad token" }
func (errFeedToken) Is(target error) bool { return target == ErrToken }

// A reader ID embeds its table's ID, so that a token is invalid for any other table. Reader IDs of
// earlier releases are random numbers up to readerOfTable.
const readerOfTable = 1 << 62

func newReader(app int32) int64 { return readerOfTable | int64(app)<<31 | rand.Int64N(1<<31) }

// replaced returns an error if another table has taken over the name, which invalidates the feed's
// positions.
func (c *Changes) replaced() error {
	if c.t.ID() == c.app {
		return nil
	}
	cause := ErrChangesLost
	if c.t.Partitions() < len(c.next) {
		cause = ErrPartitionsChanged
	}
	return c.lost(cause)
}

// identify adopts the UUIDs of a response, or fails if they are those of another table.
func (c *Changes) identify(resp *proto.ChangesResponse) error {
	switch {
	case c.source.cluster.Conflicts(resp.Cluster):
		return c.failed(ErrRefused, fmt.Errorf("the token belongs to another cluster: %w", ErrChangesLost))
	case c.source.table.Conflicts(resp.Table):
		return c.lost(ErrChangesLost)
	}
	c.source = feedSource{cmp.Or(c.source.cluster, resp.Cluster), cmp.Or(c.source.table, resp.Table)}
	return nil
}

func (c *Changes) lost(cause error) error {
	return c.failed(ErrRefused, fmt.Errorf("the token belongs to another table: %w", cause))
}

func (c *Changes) failed(class, cause error) error {
	return &OpError{Op: "CHANGES", Table: c.t.name, Partition: -1, Class: class, Cause: cause}
}

// grow extends the per-partition state to count partitions.
func (c *Changes) grow(count int) {
	for len(c.next) < count {
		c.next, c.counts = append(c.next, notYet), append(c.counts, int32(count))
		c.asked, c.atEnd = append(c.asked, false), append(c.atEnd, false)
	}
}

// Token versions. Version 2 is for a feed that is passing a split, and stores a partition count per
// partition. Version 3 holds the cluster and table UUIDs, followed by a token of version 1 or 2.
// Version 4 holds a feedShare, followed by a token of an earlier version. Version 5 holds a
// partition's mutationPlace, followed by a token of any version.
const (
	changesToken        = 1
	changesSplitToken   = 2
	changesUUIDToken    = 3
	changesShareToken   = 4
	changesPartialToken = 5
)

// parseToken restores the feed's position from a token.
func (c *Changes) parseToken(token []byte) error {
	c.partial, token = cutPartial(token)
	c.share, token = cutShare(token)
	if len(token) > 1+len(c.source.cluster)+len(c.source.table) && token[0] == changesUUIDToken {
		token = token[1:]
		token = token[copy(c.source.cluster[:], token):]
		token = token[copy(c.source.table[:], token):]
	}
	r := proto.NewReader(token)
	version, reader, count := r.Byte(), r.I64(), int(r.I32())
	size := map[byte]int{changesToken: 8, changesSplitToken: 12}[version]
	if size == 0 || count <= 0 || len(r.Rest()) != size*count {
		return errFeedToken{}
	}
	c.reader = reader
	if reader > readerOfTable {
		c.app = int32(reader >> 31 & math.MaxInt32)
	}
	c.grow(count)
	for i := range c.next {
		c.next[i] = r.I64()
		if version == changesSplitToken {
			c.counts[i] = r.I32()
		}
		if c.counts[i] <= 0 {
			return errFeedToken{}
		}
	}
	for part := range c.partial {
		if part < 0 || part >= count {
			return errFeedToken{}
		}
	}
	return nil
}

// Token returns the position after the last write whose changes have all been returned. Another
// process may resume from it.
func (c *Changes) Token() []byte {
	version := byte(changesToken)
	if slices.Contains(c.next, notYet) || slices.Min(c.counts) != int32(len(c.next)) {
		version = changesSplitToken
	}
	b := c.share.appendTo(nil)
	if c.source != (feedSource{}) {
		b = slices.Concat(b, []byte{changesUUIDToken}, c.source.cluster[:], c.source.table[:])
	}
	b = binary.BigEndian.AppendUint64(append(b, version), uint64(c.reader))
	b = binary.BigEndian.AppendUint32(b, uint32(len(c.next)))
	for i, n := range c.next {
		b = binary.BigEndian.AppendUint64(b, uint64(n))
		if version == changesSplitToken {
			b = binary.BigEndian.AppendUint32(b, uint32(c.counts[i]))
		}
	}
	return b
}

// Close ends the feed. It always returns nil.
func (c *Changes) Close() error {
	c.end()
	return nil
}

// Next returns the next change. It waits for one until ctx ends, after which it may be called
// again.
func (c *Changes) Next(ctx context.Context) (*Change, error) { return c.nextChange(ctx, false) }

func (c *Changes) nextChange(ctx context.Context, toMark bool) (*Change, error) {
	for len(c.ready) == 0 {
		if toMark && c.passedMark() {
			return nil, nil
		}
		for part, asked := range c.asked {
			if !asked && c.next[part] != notYet {
				c.asked[part] = true
				source, next, count := c.source, c.next[part], c.counts[part]
				go func() {
					select {
					case c.answers <- c.fetch(c.ctx, source, part, next, count):
					case <-c.ctx.Done():
					case <-c.t.client.ctx.Done():
					}
				}()
			}
		}
		select {
		case <-ctx.Done():
			return nil, c.failed(ErrRetriable, ended(ctx))
		case <-c.t.client.ctx.Done():
			return nil, c.failed(ErrRetriable, ErrClosed)
		case a := <-c.answers:
			c.asked[a.part] = false
			if err := c.handleReply(ctx, &a); err != nil {
				return nil, err
			}
		}
	}
	change := c.ready[0]
	c.ready = c.ready[1:]
	// The position passes a mutation only when all its records have been returned.
	switch {
	case len(c.ready) == 0:
		c.next[c.from] = c.then
	case c.ready[0].Decree != change.Decree:
		c.next[c.from] = c.ready[0].Decree
	default:
		c.partial[c.from] = mutationPlace{change.Decree, change.rank}
	}
	return &change.Change, nil
}

// AtEnd reports whether the latest reply of every partition reported the end of its log. The feed
// has then returned every write that was acknowledged before it was opened, and so everything if
// writes have been blocked since. Only Next receives replies, and a server reports the end after
// up to three seconds without a write.
func (c *Changes) AtEnd() bool {
	for part, atEnd := range c.atEnd {
		// Until the feed passes a split, the parent answers for its child.
		if !atEnd && c.next[part] != notYet {
			return false
		}
	}
	return len(c.ready) == 0
}

// All iterates over the changes until ctx ends. It stops after the first error.
func (c *Changes) All(ctx context.Context) iter.Seq2[*Change, error] {
	return func(yield func(*Change, error) bool) {
		for {
			change, err := c.Next(ctx)
			if !yield(change, err) || err != nil {
				return
			}
		}
	}
}

// handleReply processes a reply and queues its changes in c.ready.
func (c *Changes) handleReply(ctx context.Context, a *changesAnswer) error {
	c.atEnd[a.part] = false
	if err := c.identify(&a.resp); err != nil {
		return err
	}
	switch {
	case a.err != nil && c.t.Partitions() < len(c.next): // the replacement has fewer partitions
		return &OpError{Op: "CHANGES", Table: c.t.name, Partition: a.part, Class: ErrRefused, Cause: ErrPartitionsChanged}
	case errors.Is(a.err, ErrTableReplaced):
		return c.replaced() // nil if the table has regained its name
	case errors.Is(a.err, ErrRetriable), errors.Is(a.err, ErrUnknownOutcome):
		if err := c.t.client.pause(ctx, roomPause); err != nil {
			return c.failed(ErrRetriable, err)
		}
		return nil
	case a.err != nil:
		return a.err
	case a.resp.Err == proto.ErrParentPartitionMisused:
		return &OpError{Op: "CHANGES", Table: c.t.name, Partition: a.part, Class: ErrRefused, Cause: ErrPartitionsChanged}
	case a.resp.Err == proto.ErrOK && a.resp.Partitions > c.counts[a.part]:
		c.split(a.part, &a.resp)
		return nil
	case a.resp.Err != proto.ErrOK:
		return &OpError{Op: "CHANGES", Table: c.t.name, Partition: a.part, Class: ErrRefused, Cause: ErrChangesLost}
	}
	c.from, c.then = a.part, int64(a.resp.Next)
	// An empty reply that moves the position is not the end: it has skipped log entries without
	// records, such as the mark of a split, or comes from a new primary that is still behind.
	c.atEnd[a.part] = len(a.resp.Changes) == 0 && c.then == c.next[a.part]
	rank := int32(0)
	for i := range a.resp.Changes {
		r := &a.resp.Changes[i]
		rank++
		if i > 0 && r.Decree != a.resp.Changes[i-1].Decree {
			rank = 1
		}
		hash, sort, err := SplitKey(r.Key)
		if err != nil {
			continue // no client wrote it
		}
		if !c.filter.selects(hash) || c.partial.returned(a.part, int64(r.Decree), rank) {
			continue
		}
		change := Change{
			HashKey: hash, SortKey: sort, Value: r.Value, Deleted: r.Deleted, Time: time.UnixMicro(r.Timestamp), Partition: a.part, Decree: int64(r.Decree),
		}
		if r.Deleted {
			change.Value = nil
		} else {
			var err error
			if change.Value, err = original(c.t.client.opt.Compressor, r.Value); err != nil {
				// The feed stops before this mutation, and fails when it is the next one.
				c.ready = slices.DeleteFunc(c.ready, func(r rankedChange) bool { return r.Decree == change.Decree })
				c.then = change.Decree
				if len(c.ready) > 0 {
					return nil
				}
				return c.failed(ErrRetriable, joined{ErrReply, err})
			}
		}
		if r.Expire != 0 {
			change.Expires = time.Unix(int64(uint32(r.Expire))+expireEpoch, 0)
		}
		c.ready = append(c.ready, rankedChange{change, rank})
	}
	if len(c.ready) == 0 {
		c.next[a.part] = c.then
	}
	return nil
}

// split continues with both halves of a partition whose changes have been returned up to its split.
func (c *Changes) split(part int, resp *proto.ChangesResponse) {
	half := c.halve(part, resp.Partitions)
	c.moveTo(part, int64(resp.SplitAt)+1)
	c.moveTo(half, int64(resp.SplitAt)+1)
}

// halve records that a partition was split, and returns the index of its child.
func (c *Changes) halve(part int, count int32) (half int) {
	half = part + int(c.counts[part])
	c.grow(int(count))
	c.counts[part], c.counts[half] = count, count
	return half
}

// fetch reads the log of a partition.
func (c *Changes) fetch(ctx context.Context, source feedSource, part int, next int64, count int32) (a changesAnswer) {
	a.part = part
	req := proto.ChangesRequest{
		Next: proto.Decree(next), Reader: c.reader, Partitions: count, Follow: int32(part) + 1, Cluster: source.cluster, Table: source.table,
		Pages: true,
	}
	if next != 0 {
		// The reply must arrive before the request times out, or the feed never sees the end.
		req.WaitMS = int32(min(changesWait, c.t.client.opt.Timeout/4*3).Milliseconds())
	}
	var earlier []proto.RecordChange // of a mutation that comes in several replies
	for {
		if a.resp, a.err = c.ask(ctx, part, &req); a.err != nil {
			return a
		}
		if a.resp.Skip == 0 {
			break
		}
		earlier, req.Skip = append(earlier, a.resp.Changes...), a.resp.Skip
	}
	if earlier != nil && int64(a.resp.Next) == next+1 { // otherwise the rest is missing, and all is read again
		a.resp.Changes = append(earlier, a.resp.Changes...)
	}
	return a
}

func (c *Changes) ask(ctx context.Context, part int, req *proto.ChangesRequest) (resp proto.ChangesResponse, err error) {
	result, err := c.t.ExecOn(ctx, c.app, proto.CodeChanges, uint64(part), proto.AppendArgs(nil, req, 1))
	if err == nil {
		if derr := proto.UnmarshalArgs(result, &resp); derr != nil {
			err = c.failed(ErrRefused, joined{ErrReply, derr}) // a retry would get the same reply
		}
	}
	return resp, err
}
