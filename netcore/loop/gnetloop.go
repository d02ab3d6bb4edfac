package loop

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"os"
	"sync"
	"time"

	"github.com/panjf2000/gnet/v2"
	gneterrors "github.com/panjf2000/gnet/v2/pkg/errors"
	"golang.org/x/sys/unix"

	"pegasus/netcore/internal/spin"
	"pegasus/netcore/loop/timerslack"
	"pegasus/netcore/tlsconn"
)

// What we know of gnet v2.10.0 and rely on; traps_test.go holds a test for each.
//
//   - Execute is not FIFO: it only means "look" here (core.wake).
//   - Write does not check that the connection is open, and a late one reaches whoever got the descriptor: only
//     Session writes, and its transport is taken away in OnClose.
//   - A slice from Next lives until OnTraffic returns. We take everything and buffer the rest ourselves: then
//     Discard(0), which discards all, and Peek, which copies again and again, are never called.
//   - A failing Write calls OnClose before it returns.
//   - Writev beyond 1024 segments closes the connection: we write one contiguous buffer.
//   - Execute while the engine goes down may write to a descriptor number that has been closed and reused: wake is
//     shut off, under a lock, before that can begin.
//   - Any failure of accept but the most harmless ends a server of its, as when there are no
//     descriptors left: it is a client here, which has no listeners, and accept.go accepts.
//   - A loop's handle is reachable through a connection only: one end of a socket pair is enrolled
//     at start. It stays open, for a loop that ends closes its connections and tells of nothing
//     else.
//   - Its epoll instance tells whoever waits for it of its sockets, by descriptor, again and again while they are ready, and is
//     silent about tasks posted while one runs (rest).
//   - It reads into a buffer that it keeps nothing in once OnTraffic has taken all: who reads a socket beside it misses nothing.
//   - An edge of its eventfd without a task makes it look for one, and nothing else. It looks at no more of an event than Fd.
//   - It closes a connection at the end of its input. Within OnClose, Flush still writes its output
//     to the descriptor, whichever file that is by then (halfclose.go).
//   - Enroll leaves a goroutine behind when the engine stops meanwhile: stop waits for adoptions first.

// engine is the gnet half of a core.
type engine struct {
	addrs  []string
	client *gnet.Client
	el     gnet.EventLoop
	other  int // end of the socket pair whose first end the loop has

	endOnce sync.Once
	ended   chan struct{} // closed when the loop ends, by itself or not
	done    chan struct{} // closed when gnet has returned
	runErr  error         // valid after done

	reachable spin.Gate // open while the library and the bell may be told of something

	adoptMu   sync.Mutex
	adopting  sync.WaitGroup
	stopAsked bool // guarded by adoptMu

	// Loop goroutine only.
	stopping bool
	drained  chan struct{} // closed when stopping and no session is left; nil once closed
	final    bool          // the next task ends the loop
}

// bootTag marks the connection through which the loop's handle is obtained.
type bootTag struct{}

// adoption travels with a connection to OnOpen.
type adoption struct {
	state    any
	tls      *tlsconn.Conn // of a dialled connection; nil: none
	accepted bool          // and not dialled
	scarce   bool          // there are few descriptors left
	opened   bool          // OnOpen has been called
	err      error
}

var errNotWatched = errors.New("loop: the system cannot watch the connection")

func (e *engine) init() {
	e.ended, e.done = make(chan struct{}), make(chan struct{})
	e.other = -1
}

func (e *engine) end() { e.endOnce.Do(func() { close(e.ended) }) }

func (c *core) start() error {
	if err := c.listen(); err != nil {
		return fmt.Errorf("loop %s: %w", c.cfg.Name, err)
	}
	if c.cfg.Network != nil {
		c.startSimulated()
	} else if err := c.startLibrary(); err != nil {
		return err
	}
	if err := c.Do(func() {
		c.publishTick()
		if c.cfg.IdleTimeout > 0 {
			c.idleTick()
		}
	}); err != nil {
		return err
	}
	c.hear()
	return nil
}

func (c *core) startLibrary() error {
	fail := func(err error) error { return fmt.Errorf("loop %s: %w", c.cfg.Name, err) }
	if err := c.rester.init(); err != nil {
		c.closeListeners()
		return fail(err)
	}
	var err error
	c.client, err = gnet.NewClient((*gnetHandler)(c),
		gnet.WithNumEventLoop(1),
		gnet.WithTCPNoDelay(gnet.TCPNoDelay),
		gnet.WithReadBufferCap(c.cfg.ReadBufferCap),
		gnet.WithLockOSThread(true),
		gnet.WithLogger(c.cfg.Logger.Named("gnet").Sugar()))
	if err == nil {
		err = c.client.Start()
	}
	if err != nil {
		c.closeListeners()
		c.rester.close()
		return fail(err)
	}
	go c.run()
	if err := c.obtainHandle(); err != nil {
		c.adoptMu.Lock()
		c.stopAsked = true
		c.adoptMu.Unlock()
		c.end()
		<-c.done
		return fail(err)
	}
	return nil
}

// run is the body of the goroutine that clears up after the loop.
func (c *core) run() {
	<-c.ended
	c.closeListeners()
	c.hearers.Wait()
	var err error
	if c.client != nil {
		err = c.client.Stop()
	}
	c.owner.Release()
	c.reachable.Shut()
	c.rester.close()
	c.policy.close()
	c.lag.Close()
	if c.other >= 0 {
		unix.Close(c.other)
	}
	if c.alarm != nil {
		c.alarm.Stop()
	}
	c.adoptMu.Lock()
	asked := c.stopAsked
	c.stopAsked = true
	c.adoptMu.Unlock()
	c.host.closeBox()
	c.control.Close()
	if err == nil && !asked {
		err = errors.New("the event loop ended by itself")
	}
	c.runErr = err
	close(c.done)
	if !asked {
		c.cfg.OnFatal(fmt.Errorf("loop %s: %w", c.cfg.Name, err))
	}
}

type wakeTask core

// Run is the turn end that gnet runs between two batches of sockets.
func (w *wakeTask) Run(context.Context) error {
	c := (*core)(w)
	c.where.Store(awake)
	c.taskQueued.Store(false)
	c.wakeQueued.Store(false)
	c.begin()
	c.finish(true)
	if c.stopping && c.table.count == 0 && c.drained != nil {
		close(c.drained)
		c.drained = nil
	}
	if c.final {
		return c.finale()
	}
	c.rest(true)
	return nil
}

// gnetHandler is core as gnet sees it.
type gnetHandler core

func (h *gnetHandler) OnBoot(gnet.Engine) gnet.Action { return gnet.None }

func (h *gnetHandler) OnTick() (time.Duration, gnet.Action) { return math.MaxInt64, gnet.None }

func (c *core) obtainHandle() error {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return os.NewSyscallError("socketpair", err)
	}
	c.other = fds[1]
	f := os.NewFile(uintptr(fds[0]), "loop-boot")
	conn, err := net.FileConn(f)
	f.Close()
	if err != nil {
		return err
	}
	if _, err := c.client.EnrollContext(conn, bootTag{}); err != nil {
		return err
	}
	if !c.reachable.Enter() {
		return errNotWatched
	}
	c.reachable.Leave()
	return nil
}

func (h *gnetHandler) OnShutdown(gnet.Engine) { (*core)(h).reachable.Shut() }

func (h *gnetHandler) OnOpen(conn gnet.Conn) ([]byte, gnet.Action) {
	c := (*core)(h)
	if c.enter() {
		defer c.leave(false)
	}
	switch tag := conn.Context().(type) {
	case bootTag:
		c.owner.Acquire()
		c.el = conn.EventLoop()
		c.lag.Attach()
		c.reachable.Open()
		if !c.cfg.LibraryWaits {
			c.restOn(conn.Fd())
		}
		if !c.cfg.NormalPolicy {
			c.policy.open()
		}
		_ = timerslack.SetThread(timerslack.Normal) // for sleeps of what runs on the loop, such as a store that holds writes back
		return nil, gnet.None
	case *adoption:
		conn.SetContext(nil)
		tag.opened = true
		if tag.err = c.open(conn, tag); tag.err == nil {
			return nil, gnet.None
		}
	}
	return nil, gnet.Close
}

// open makes a session of conn. On error conn has no session and must be closed.
func (c *core) open(conn gnet.Conn, a *adoption) error {
	c.begin()
	defer c.wake()
	s, err := c.newSession(conn, a)
	if err != nil {
		return err
	}
	if c.cfg.KeepAlive > 0 && a.accepted {
		// For the rest of the descriptors the kernel's word is final; a connection without keep-alive still works.
		_ = conn.SetKeepAlive(true, c.cfg.KeepAlive, max(c.cfg.KeepAlive/3, time.Second), 3)
	} else if c.cfg.KeepAlive > 0 {
		// TCP repeats at intervals that double, up to two minutes: after a network partition the
		// connection would stay silent for about as long again. A new one is there at once.
		_ = unix.SetsockoptInt(conn.Fd(), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(c.cfg.KeepAlive.Milliseconds()/3))
	}
	if c.cfg.MaxKernelUnsent > 0 && a.accepted {
		_ = unix.SetsockoptInt(conn.Fd(), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, c.cfg.MaxKernelUnsent) // it works without
	}
	s.fd = conn.Fd()
	s.t = &gnetTransport{conn: conn, el: c.el, session: s}
	switch {
	case a.tls != nil:
		s.cover = &tlsTransport{core: c, session: s, inner: s.t, conn: a.tls}
		s.t = s.cover
	case a.accepted && c.cfg.TLS != nil:
		s.cover = undecided
	}
	if err := c.announce(s, a); err != nil {
		return err
	}
	conn.SetContext(s)
	c.know(conn.Fd(), s)
	if a.tls != nil { // records may have come with the end of the handshake
		c.records(s, s.cover, nil)
	}
	return nil
}

// newSession returns a session without a transport, unless the connection is refused.
func (c *core) newSession(conn net.Conn, a *adoption) (*Session, error) {
	if c.stopping {
		c.refused.Add(1)
		return nil, ErrStopped
	}
	spare, err := c.room(a)
	if err != nil {
		return nil, err
	}
	s := &Session{loop: c, sink: c.sink, State: a.state, Dialled: !a.accepted, spare: spare, lastActive: c.now}
	s.RemoteAddr, s.LocalAddr = addrString(conn.RemoteAddr()), addrString(conn.LocalAddr())
	if own, ok := a.state.(Sink); ok {
		s.sink = own
	}
	return s, nil
}

// announce registers a session and passes it to its sink, which may refuse it.
func (c *core) announce(s *Session, a *adoption) error {
	c.table.add(s)
	if a.accepted {
		c.accepted++
	}
	if err := s.sink.Opened(s); err != nil {
		s.t = nil
		c.forget(s)
		return err
	}
	c.busy = true
	c.stats.Opened++
	if s.spare {
		c.onProbation(s)
	}
	return nil
}

func addrString(a net.Addr) string {
	if a == nil {
		return ""
	}
	return a.String()
}

func (h *gnetHandler) OnTraffic(conn gnet.Conn) gnet.Action {
	s, ok := conn.Context().(*Session)
	if !ok {
		return gnet.Close
	}
	fresh, err := conn.Next(-1)
	if err != nil {
		return gnet.Close
	}
	if len(fresh) > 0 {
		c := (*core)(h)
		c.enter()
		c.traffic(s, fresh)
		c.rest(false)
	}
	return gnet.None
}

func (h *gnetHandler) OnClose(conn gnet.Conn, err error) gnet.Action {
	if _, ok := conn.Context().(bootTag); ok {
		h.end()
		return gnet.None
	}
	s, ok := conn.Context().(*Session)
	if !ok || s.t == nil {
		return gnet.None
	}
	c := (*core)(h)
	if c.enter() {
		defer c.leave(false)
	}
	if c.inTurn && !c.finishing {
		// A client that sends a request and shuts down its writing side still reads: answer what this turn has.
		c.finish(false)
	}
	c.begin()
	c.know(conn.Fd(), nil)
	switch {
	case s.broken != nil:
		err = s.broken
	case errors.Is(err, io.EOF):
		// The library takes an event without input for the end of it. While a reset comes in, the
		// failure may be all that shows.
		if n, lost := unix.GetsockoptInt(conn.Fd(), unix.SOL_SOCKET, unix.SO_ERROR); lost == nil && n != 0 {
			err = unix.Errno(n)
		}
	}
	if !c.detach(s, conn, err) {
		c.closed(s, err)
	}
	return gnet.None
}

// closed tells the sink that the connection of s is gone.
func (c *core) closed(s *Session, err error) {
	s.t = nil
	if !s.Dialled {
		descriptors.give()
	}
	if !s.closing {
		switch {
		case errors.Is(err, io.EOF):
			s.cause = io.EOF
		case err != nil:
			s.cause = err
		default:
			s.cause = ErrStopped
		}
	}
	s.closing = true
	c.forget(s)
	c.countClose(s.cause)
	c.busy = true
	s.sink.Closed(s, s.cause)
	if !c.finishing {
		c.wake()
	}
}

// forget takes s out of the table and its buffers back.
func (c *core) forget(s *Session) {
	c.table.remove(s)
	if !s.Dialled {
		c.accepted--
		if s.Secure() {
			c.secured--
		}
		if s.bare {
			c.cfg.TLS.RemovePlain(s.RemoteAddr)
		}
	}
	s.dropInput()
	if s.claim != nil {
		s.claim.Force(0)
	}
	c.pool.Put(s.out)
	s.out = nil
	if s.cover != nil {
		s.cover.end()
	}
}

// gnetTransport is the transport of accepted and adopted connections.
type gnetTransport struct {
	conn    gnet.Conn
	el      gnet.EventLoop
	session *Session
}

func (t *gnetTransport) write(p []byte) {
	if t.conn.OutboundBuffered() == 0 {
		switch n, err := writeSocket(t.conn.Fd(), p); {
		case n == len(p):
			return
		case n > 0:
			p = p[n:]
		case err != nil && err != unix.EAGAIN && err != unix.EINTR && t.session.broken == nil:
			t.session.broken = os.NewSyscallError("write", err) // the system does not tell it twice
		}
	}
	// A failure has closed the connection and reported it through OnClose by the time Write returns.
	_, _ = t.conn.Write(p)
}

func (t *gnetTransport) unsent() int { return t.conn.OutboundBuffered() }

func (t *gnetTransport) close() {
	// The error is about a descriptor that is gone already; OnClose has run.
	_ = t.el.Close(t.conn)
}

func (c *core) adopt(conn net.Conn, a *adoption) error {
	c.adoptMu.Lock()
	if c.stopAsked {
		c.adoptMu.Unlock()
		conn.Close()
		return ErrStopped
	}
	c.adopting.Add(1)
	c.adoptMu.Unlock()
	defer c.adopting.Done()
	if c.cfg.Network != nil {
		return c.adoptSimulated(conn.(Socket), a)
	}

	// The library's task for it may not be waited for in rest.
	c.guests.Add(1)
	defer c.guests.Add(-1)
	c.wake()
	res, err := c.el.Enroll(gnet.NewContext(context.Background(), a), conn)
	if err != nil {
		conn.Close()
		return err
	}
	select {
	case r := <-res:
		switch {
		case r.Err != nil:
			return r.Err
		case !a.opened:
			return errNotWatched
		}
		return a.err
	case <-c.ended:
		return ErrStopped
	}
}

// How long Stop waits for a loop that must only close its sockets, after ctx ended.
const stopGrace = 5 * time.Second

func (c *core) stop(ctx context.Context) error {
	c.adoptMu.Lock()
	dead := c.stopAsked
	c.stopAsked = true
	c.adoptMu.Unlock()
	if dead {
		<-c.done
		return c.runErr
	}
	c.closeListeners()
	adopted, drained := make(chan struct{}), make(chan struct{})
	go func() {
		c.adopting.Wait()
		close(adopted)
	}()
	select {
	case <-adopted:
	case <-ctx.Done():
	}

	var cut error
	if err := c.control.PostMust(func() {
		c.stopping, c.drained = true, drained
		c.table.each(func(s *Session) { s.Close(ErrStopped) })
	}); err != nil {
		return err
	}
	select {
	case <-drained:
	case <-c.done:
		return c.runErr
	case <-ctx.Done():
		cut = fmt.Errorf("loop %s: sessions cut at stop: %w", c.cfg.Name, ctx.Err())
	}
	if err := c.control.PostMust(func() { c.final = true }); err != nil {
		return err
	}
	if !awaitWithGrace(ctx, c.done) {
		return fmt.Errorf("loop %s: the loop does not answer", c.cfg.Name)
	}
	return errors.Join(cut, c.runErr)
}

// awaitWithGrace reports whether done is closed at most stopGrace after ctx ends.
func awaitWithGrace(ctx context.Context, done <-chan struct{}) bool {
	select {
	case <-done:
		return true
	case <-ctx.Done():
	}
	select {
	case <-done:
		return true
	case <-time.After(stopGrace):
		return false
	}
}

// finale runs on the loop: deliver what was accepted, close what is open, end the engine.
func (c *core) finale() error {
	c.host.closeBox()
	c.control.Close()
	for {
		c.wakeQueued.Store(false)
		c.begin()
		c.finish(true)
		c.table.each(func(s *Session) { s.Abort(ErrStopped) })
		if !c.pending() {
			break
		}
	}
	c.publish()
	c.policy.end()
	c.reachable.Shut()
	return gneterrors.ErrEngineShutdown
}

// pending tells whether another turn would have something to do.
func (c *core) pending() bool {
	return c.table.count+len(c.closers)+len(c.dirty)+len(c.resumable) > 0 || c.wakeQueued.Load()
}
