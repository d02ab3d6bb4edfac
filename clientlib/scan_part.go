package clientlib

import (
	"context"
	"errors"
	"time"

	"pegasus/netcore/proto"
)

// Record is a record as a scanner finds it. Its slices belong to the caller.
type Record struct {
	HashKey, SortKey, Value []byte
	// TTL is the time to live in seconds, NoTTL if the record does not expire. Set when ScannerOptions.ReturnTTL is.
	TTL int
	// Expires is the same as a moment; zero: never.
	Expires time.Time
}

// partScan reads one partition, or a range of it, batch by batch; the next batch is asked for while the last is consumed.
// The server keeps an iterator between batches. When that is lost (its server died, it was idle for too long, an answer got
// lost, after which nobody knows where it stands), a new one is opened behind the last record, so that nothing is missed or
// seen twice.
type partScan struct {
	t      *Table
	app    int32  // the table that it reads, whatever has the name meanwhile
	hash   uint64 // routes the requests
	opt    *ScannerOptions
	full   bool   // of the whole partition
	start  []byte // raw key
	stop   []byte // raw key
	begins bool   // start is included
	ends   bool   // stop is included
	size   int32  // records in a batch

	context int64 // of the server's iterator, noContext when there is none
	asked   *pending
	batch   []Record
	raws    [][]byte // of batch, in step
	over    bool     // nothing comes after batch
	damage  damageSkipper
}

const noContext = proto.ScanNone

// begin asks for the next batch, if there is one and it has not been asked for.
func (s *partScan) begin(ctx context.Context) {
	if s.asked != nil || s.over {
		return
	}
	p := newPending(proto.CodeScan)
	p.Hash, p.TableID, p.ctx = s.hash, s.app, ctx
	if s.context != noContext {
		p.Args = proto.AppendScanArgs(p.Args[:0], s.context)
	} else {
		p.Code = proto.CodeGetScanner
		o := s.opt
		req := proto.GetScannerRequest{
			Start: s.start, Stop: s.stop, StartInclusive: s.begins, StopInclusive: s.ends, BatchSize: s.size, NoValue: o.NoValue,
			HashFilterType: o.HashKeyFilter.Type.wire(), HashFilter: o.HashKeyFilter.Pattern,
			SortFilterType: o.SortKeyFilter.Type.wire(), SortFilter: o.SortKeyFilter.Pattern,
		}
		if o.ReturnTTL {
			req.ReturnExpire = proto.BoolTrue
		}
		if o.Stored {
			req.Stored = proto.BoolTrue
		}
		if s.full {
			req.FullScan = proto.BoolTrue
			s.t.Narrow(&req, int(s.hash))
		}
		p.Args = req.AppendArgs(p.Args[:0])
	}
	s.asked = p
	s.t.Do(&p.Call)
}

// fill waits for the next batch. It returns without one only at the end or with an error; after an error the scan may go on.
func (s *partScan) fill(ctx context.Context) error {
	for len(s.batch) == 0 && !s.over {
		if ctx.Err() != nil {
			return s.t.unscanned(ended(ctx))
		}
		s.begin(ctx)
		p := s.asked
		p.wait(ctx, s.t.client)
		s.asked = nil
		if p.full() { // it was not sent, so the scan keeps its context
			p.waitRoom(ctx)
			p.release()
			continue
		}
		err := p.Err
		if err == nil {
			err = s.take(ctx, p)
		}
		lost := err != nil && p.Code == proto.CodeScan && ctx.Err() == nil && !errors.Is(err, ErrRefused) &&
			(s.opt.OnUnreadable == nil || !isCorruption(err))
		if err != nil {
			s.context = noContext
		}
		p.release()
		if errors.Is(err, ErrTableReplaced) {
			return s.t.replaced()
		}
		if lost && s.opt.OneState {
			return s.t.unscanned(ErrStateLost)
		}
		if isCorruption(err) && s.opt.OnUnreadable != nil {
			err = s.damage.avoid(ctx, s)
		}
		if err != nil && !lost {
			return err
		}
	}
	s.damage.report(s)
	return nil
}

// replaced is the error of a scan of a table that has lost its name: what is left of it is out of
// reach.
func (t *Table) replaced() error {
	return t.unscanned(ErrTableReplaced)
}

// ErrStateLost is returned by scanners of ScannerOptions.OneState when a server has lost the state
// that they read: begin anew.
var ErrStateLost = errors.New("the server has lost the state of the partition that was read")

var (
	// errIterator is the loss of the server's iterator.
	errIterator = errors.New("the server has closed the iterator")
	errRawKey   = errors.New("a key that is none")
)

// take reads the answer of p.
func (s *partScan) take(ctx context.Context, p *pending) error {
	var r proto.ScanResponse
	if err := r.DecodeResult(p.Result); err != nil {
		return p.unreadable(err)
	}
	switch {
	case r.Error == proto.StorageNotFound && p.Code == proto.CodeScan:
		return p.failure(ErrRetriable, errIterator)
	case r.Error != proto.StorageOK && len(r.Reason) > 0:
		return p.failure(ErrRetriable, &ServerError{Status: r.Error, Hint: string(r.Reason)})
	case r.Error != proto.StorageOK:
		return s.t.whyInvalid(context.Background(), p, statusError(&p.Call, r.Error)) // nothing needs to be read for it
	}
	list := proto.NewReader(append([]byte(nil), r.KVs.Raw...))
	now := time.Now().Unix() - expireEpoch
	for range r.KVs.N {
		kv := list.KeyValue()
		if list.Err() != nil {
			return p.unreadable(list.Err())
		}
		hashKey, sortKey, err := SplitKey(kv.Key)
		if err != nil {
			return p.unreadable(errRawKey)
		}
		rec := Record{HashKey: hashKey, SortKey: sortKey, Value: kv.Value}
		if s.opt.ReturnTTL {
			if rec.TTL = NoTTL; kv.HasExpire && kv.Expire != 0 {
				at := int64(uint32(kv.Expire))
				rec.TTL, rec.Expires = int(max(at-now, 0)), time.Unix(at+expireEpoch, 0)
			}
		}
		if c := s.t.client.opt.Compressor; c != nil && !s.opt.NoValue {
			if rec.Value, err = original(c, kv.Value); err != nil {
				return p.unreadable(err)
			}
		}
		s.batch, s.raws = append(s.batch, rec), append(s.raws, kv.Key)
	}
	if n := len(s.raws); n > 0 {
		s.start, s.begins = s.raws[n-1], false
	}
	s.context = r.Context
	if r.Context == proto.ScanCompleted || r.Context == noContext {
		s.context, s.over = noContext, true
	}
	s.begin(ctx)
	return nil
}

// next takes a record off the batch, which must not be empty.
func (s *partScan) next() (Record, []byte) {
	r, raw := s.batch[0], s.raws[0]
	s.batch, s.raws = s.batch[1:], s.raws[1:]
	if len(s.batch) == 0 {
		s.batch, s.raws = nil, nil
	}
	return r, raw
}

// close gives the server's iterator back.
func (s *partScan) close() {
	if s.asked != nil && len(s.asked.ended) == 0 {
		// Every batch gives the iterator a new handle, which only the reply in flight has.
		rest := *s
		if s.t.client.spawn(rest.release) {
			s.asked, s.context, s.batch, s.raws, s.over = nil, noContext, nil, nil, true
			return
		}
	}
	s.release()
}

// release waits for the request in flight, if there is one, and clears the server's iterator.
func (s *partScan) release() {
	if p := s.asked; p != nil {
		<-p.ended
		s.asked = nil
		if p.Err == nil {
			s.batch, s.raws = nil, nil
			s.over = true // take must not ask for more
			_ = s.take(context.Background(), p)
		}
		p.release()
	}
	if s.context != noContext {
		s.t.post(s.app, proto.CodeClearScanner, s.hash, proto.AppendClearScannerArgs(nil, s.context))
		s.context = noContext
	}
	s.over, s.batch, s.raws = true, nil, nil
}

// post sends a request that has no answer, if the table still has its name and the server is
// connected.
func (t *Table) post(app int32, code proto.Code, hash uint64, args []byte) {
	r := t.routing.Load()
	if r.m == nil || r.m.App != app {
		return
	}
	part := r.m.Partition(hash)
	if n := r.nodes[part]; n != nil {
		if cn := n.conn.Load(); cn != nil {
			cn.post(code, proto.GPID{App: r.m.App, Part: part}, hash, args)
		}
	}
}
