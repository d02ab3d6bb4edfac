package redisserver

import (
	"bytes"
	"errors"
	"iter"
	"slices"
	"time"

	"pegasus/engine/geoindex"
	"pegasus/netcore/proto"
)

// geoTask is a part of a command that needs several sequential requests. It is a coroutine: it runs
// only while the loop waits for it, and yields whenever it needs a reply. It implements
// geoindex.Store for its command.
type geoTask struct {
	conn     *Conn
	deadline int64 // loop time after which no request starts; 0: none

	next           func() ([]geoindex.Request, bool)
	stop           func()
	yield          func([]geoindex.Request) bool
	pendingReplies int
}

// encodedError is an encoded error reply.
type encodedError []byte

func (e encodedError) Error() string { return string(e) }

// errConnClosed is the result of a task's requests after its client has disconnected.
var errConnClosed = errors.New("the connection is closed")

// runTasks runs work in n concurrent tasks and, when all have ended, replies with the result of
// reply. No reply may be pending, and the connection processes no other command meanwhile.
func (p *geoExecutor) runTasks(n int, deadline int64, work func(*geoindex.Tables), reply func() []byte) {
	c := p.conn
	sendReply := c.replyLater()
	p.sendReply = func() { sendReply(reply()) }
	for range n {
		t := &geoTask{conn: c, deadline: deadline}
		t.next, t.stop = iter.Pull(func(yield func([]geoindex.Request) bool) {
			t.yield = yield
			work(&geoindex.Tables{Layout: c.server.GeoLayout, Store: t})
		})
		p.tasks = append(p.tasks, t)
	}
	c.host.Soon()
}

// resume runs each task whose replies have arrived until it needs more.
func (p *geoExecutor) resume() {
	if len(p.tasks) == 0 {
		return
	}
	for _, t := range slices.Clone(p.tasks) {
		if t.pendingReplies > 0 || p.conn.closed {
			continue
		}
		requests, more := t.next()
		if !more {
			p.tasks = slices.DeleteFunc(p.tasks, func(other *geoTask) bool { return other == t })
		}
		t.pendingReplies = len(requests)
		for i := range requests {
			t.send(&requests[i])
		}
	}
	if len(p.tasks) == 0 && !p.conn.closed {
		done := p.sendReply
		p.sendReply = nil
		done()
	}
}

func (p *geoExecutor) stop() {
	for _, t := range p.tasks {
		t.stop()
	}
	p.tasks = nil
}

func (t *geoTask) send(r *geoindex.Request) {
	c := t.conn
	call := c.calls.new(&c.db.scope)
	call.Code, call.Hash, call.Args, call.isWrite = r.Code, r.Hash, r.Args, r.Code.IsWrite()
	if r.Index {
		call.table = c.db.geoIndex
	}
	call.onResult = func(result, failure []byte) {
		r.Result = bytes.Clone(result)
		if failure != nil {
			r.Err = encodedError(failure)
		}
		if r.Index && call.table.View().Gone != proto.ErrOK {
			r.Err = missingIndexError(call.table.Name)
		}
		if t.pendingReplies--; t.pendingReplies == 0 {
			c.host.Soon()
		}
	}
	c.calls.start(call)
}

// missingIndexError is the error for a missing index table.
type missingIndexError string

func (name missingIndexError) Error() string {
	return "ERR_APP_NOT_EXIST there is no table " + string(name) + ", which redis.geo names as the index"
}

// Do and the following methods implement geoindex.Store.
func (t *geoTask) Do(requests []geoindex.Request) {
	var err error
	switch {
	case t.deadline != 0 && t.conn.host.Now() > t.deadline:
		err = encodedError(errorText(proto.ErrTimeout))
	case t.yield(requests):
		return
	default:
		err = errConnClosed
	}
	for i := range requests {
		requests[i].Err = err
	}
}

func (t *geoTask) Doubtful(err error) bool {
	var text encodedError
	return !errors.As(err, &text) || !slices.ContainsFunc(definiteRefusals, func(code proto.ErrCode) bool {
		return bytes.HasPrefix(text, bytes.TrimSpace(errorText(code))) // details may follow
	})
}

// definiteRefusals are errors of writes that were certainly not carried out.
var definiteRefusals = []proto.ErrCode{proto.ErrACLDeny, proto.ErrUnauthenticated, proto.ErrInvalidData, proto.ErrAppNotExist, proto.ErrBusy}

func (t *geoTask) Partitions() (int, error) {
	index := t.conn.db.geoIndex
	if index.View().Map == nil { // any request waits until the table is known
		key := []byte("\x00\x010")
		probe := []geoindex.Request{{Index: true, Code: proto.CodeGet, Hash: proto.RawKeyHash(key), Args: proto.AppendBlobArg(nil, key)}}
		t.Do(probe)
		if probe[0].Err != nil {
			return 0, probe[0].Err
		}
	}
	if m := index.View().Map; m != nil {
		return len(m.Entries), nil
	}
	return 0, missingIndexError(index.Name)
}

func (t *geoTask) Now() time.Time { return t.conn.host.Time() }
