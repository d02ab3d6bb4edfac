package clientlib

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode"

	"pegasus/clientlib/internal/hostdial"
	"pegasus/clientlib/route"
	"pegasus/netcore/resolver"
)

// Options tunes a client. The zero value of every field means its default.
type Options struct {
	// Metas are the addresses ("host:port") of the meta servers, at least one that works. A host may be a name, also one
	// that stands for several servers, or an IPv6 address in brackets. Names are looked up again when no meta answers.
	// An element may be a list separated by commas, such as the value of PEGASUS_METAS.
	// The client learns the other members from these servers, and follows changes of the group.
	Metas []string
	// Timeout is how long an operation may take whose context has no deadline. Default 10 s.
	Timeout time.Duration
	// DialTimeout bounds one attempt to connect. Default 2 s.
	DialTimeout time.Duration
	// MetaPatience is how long an operation goes on while every meta server refuses connections or
	// has a name that nobody knows, and none has ever answered this client. Then it ends with
	// ErrNoMeta. 0, the default, is until its deadline, so that a program may start together with
	// its cluster. A tool that people wait for sets less. OpenTable may take twice as long when a
	// question about its table is under way already.
	MetaPatience time.Duration
	// Logger is told why an operation waits for the meta servers, once per client, unless there is
	// an Observer, which is told as well. It is also warned, once per table, of a Redis layout in
	// which hash keys are not Redis keys. Default: slog.Default().
	Logger *slog.Logger
	// Pipeline is how many reads, and how many writes, may be in flight on one connection, rounded
	// up to a power of two, at most 65536. Default 1024.
	Pipeline int
	// MaxFrame is the largest reply that is accepted, in bytes. A larger one fails its call with
	// ErrReplyTooLarge. Above 65 MiB it also raises the largest request that is sent. Default 65 MiB.
	MaxFrame int
	// Hedge lets reads that take long be asked of a secondary too, for as much as this share of all reads (0.02 is two in a
	// hundred); the first answer counts. What a secondary answers may be older than what was read or written before, so 0,
	// the default, turns it off.
	Hedge float64
	// ReadFrom chooses the members that answer reads on tables with replica.local_reads.
	// Reads are linearizable with every choice. Default: ReadFromPrimary.
	ReadFrom ReadFrom
	// Zone is the node.zone of the servers nearest to this client. ReadFromNearest needs it.
	Zone string
	// Compressor changes values on their way to and from the servers. Default: none.
	Compressor Compressor
	// Observer is told what happens, for metrics. Default: none.
	Observer Observer
	// TLS connects with TLS as it says; an empty ServerName stands for the host that is connected
	// to. Default: without TLS, unless TLSFiles are given.
	TLS *tls.Config
	// TLSFiles connects with TLS by files, which may change meanwhile. Default: those of
	// TLSFromEnvironment.
	TLSFiles *TLSFiles
	// User and Password log in, where servers want to know who comes. PasswordFile has the password
	// as its only line instead, and may change meanwhile. Default: PEGASUS_USER, and
	// PEGASUS_PASSWORD or PEGASUS_PASSWORD_FILE.
	User, Password, PasswordFile string
	// ClusterSecret is the file of login.cluster_secret. Who has it can log in as the servers do,
	// and do everything: to add the first administrator, and when others are locked out.
	ClusterSecret string
	// Credential logs in otherwise than with a password.
	Credential Credential
	// Dial replaces the dialer, for tests. Default: TCP without delay.
	Dial func(ctx context.Context, address string) (net.Conn, error)
	// Resolve replaces the look-up of servers' names, for tests. It returns addresses without port.
	// By default, a name keeps its last addresses while lookups fail.
	Resolve func(ctx context.Context, host string) ([]string, error)

	names     *resolver.Resolver
	prefetch  func(host string) // starts the lookup of a name that may be needed during an outage
	dialer    *hostdial.Dialer
	covered   bool // connections have TLS
	certified bool // TLSFiles name a client certificate
}

// Compressor changes values. It must be safe for concurrent use. Package clientlib/zstd has one.
type Compressor interface {
	// Compress appends the compressed value to dst, which may be nil.
	Compress(dst, value []byte) []byte
	// Decompress appends the original of a value that was read to dst, which may be nil.
	Decompress(dst, value []byte) ([]byte, error)
}

func (o *Options) hedging() bool { return o.Hedge > 0 }

const maxPipeline = 1 << 16

func parseMetas(given []string) ([]string, error) {
	metas := strings.FieldsFunc(strings.Join(given, ","), func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
	if len(metas) == 0 {
		return nil, errors.New("clientlib: no meta servers given")
	}
	for _, m := range metas {
		if _, _, err := net.SplitHostPort(m); err != nil {
			return nil, fmt.Errorf("clientlib: meta server %q: %w", m, err)
		}
	}
	return metas, nil
}

func (o *Options) ensureDefaults() (err error) {
	if o.Metas, err = parseMetas(o.Metas); err != nil {
		return err
	}
	if o.Timeout <= 0 {
		o.Timeout = 10 * time.Second
	}
	if o.DialTimeout <= 0 {
		o.DialTimeout = 2 * time.Second
	}
	if o.MetaPatience <= 0 {
		o.MetaPatience = math.MaxInt64
	}
	if o.Logger == nil {
		o.Logger = slog.Default()
	}
	if o.Pipeline <= 0 {
		o.Pipeline = 1024
	}
	if o.Pipeline > maxPipeline {
		return fmt.Errorf("clientlib: pipeline of %d exceeds the limit of %d", o.Pipeline, maxPipeline)
	}
	if o.Hedge < 0 || o.Hedge > 1 {
		return fmt.Errorf("clientlib: share of hedged reads %v is not between 0 and 1", o.Hedge)
	}
	if err := o.checkReadFrom(); err != nil {
		return err
	}
	if o.MaxFrame <= 0 {
		o.MaxFrame = frameLimit
	}
	o.names, o.prefetch = resolver.New(nil, nil), func(string) {}
	if o.Resolve == nil {
		o.Resolve, o.prefetch = o.names.LookupHost, func(host string) { _ = o.names.Track(host) } // a dial reports the error
	}
	if err := o.chooseCredential(); err != nil {
		return err
	}
	return o.chooseDialer()
}

// Client is a connection to a cluster. It is safe for concurrent use.
type Client struct {
	opt   Options
	epoch time.Time // of the client's clock
	metas metaGroup
	// logged: Options.Logger was told of the meta servers.
	logged atomic.Bool
	clerk  clerk

	flusher flusher

	mu     sync.Mutex
	nodes  map[string]*node
	tables map[string]*Table
	closed bool

	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

// Dial returns a client of the cluster with the given meta servers. It connects when it is first used, so that a
// program may start before its cluster.
func Dial(o Options) (*Client, error) {
	if err := o.ensureDefaults(); err != nil {
		return nil, classified{ErrRefused, err}
	}
	for _, meta := range o.Metas {
		host, _, _ := net.SplitHostPort(meta) // checked above
		o.prefetch(host)
	}
	c := &Client{opt: o, epoch: time.Now(), nodes: map[string]*node{}, tables: map[string]*Table{}}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.clerk = clerk{client: c, wake: make(chan struct{}, 1)}
	c.metas.core.Rand = c.seed()
	c.metas.give(o.Metas)
	c.wg.Add(1)
	go func() {
		defer c.wg.Done()
		c.clerk.run()
	}()
	return c, nil
}

// Close ends all connections. Operations in flight end with ErrClosed: writes whose fate is unknown with ErrUnknownOutcome
// too. It waits for the client's goroutines, so it must not be called from a Call's OnDone. It is always nil.
func (c *Client) Close() error {
	c.mu.Lock()
	already := c.closed
	c.closed = true
	nodes := slices.Collect(maps.Values(c.nodes))
	c.mu.Unlock()
	if already {
		c.wg.Wait()
		return nil
	}
	c.cancel()
	for _, n := range nodes {
		n.close()
	}
	c.opt.names.Close()
	c.wg.Wait()
	return nil
}

// seed starts a generator of pauses: clients that start together must not ask together.
func (c *Client) seed() route.Rand { return route.Rand(rand.Uint64()) }

// node returns the node of an address, which is made when it is new.
func (c *Client) node(address string) *node {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.nodes[address]
	if n == nil {
		n = &node{client: c, address: address, rnd: c.seed()}
		c.nodes[address] = n
	}
	n.unused = false
	return n
}

// shardNode returns the node of a shard's port; whole is the server's common one.
func (c *Client) shardNode(address string, whole *node) *node {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.nodes[address]
	if n == nil {
		n = &node{client: c, address: address, rnd: c.seed(), whole: whole}
		c.nodes[address] = n
	}
	n.unused = false
	return n
}

// spawn runs f on a goroutine that Close waits for. It returns false when the client is closed.
func (c *Client) spawn(f func()) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return false
	}
	c.wg.Add(1)
	go func() {
		defer c.wg.Done()
		f()
	}()
	return true
}

// prune forgets servers that nobody has asked for between two looks and that have nothing in flight.
func (c *Client) prune() {
	c.mu.Lock()
	for _, t := range c.tables {
		if r := t.routing.Load(); r != nil {
			markUsed(r.nodes)
			for i := range r.readers {
				markUsed(r.readers[i].nodes)
			}
			if c.opt.hedging() && r.m != nil {
				for i := range r.m.Entries {
					for _, address := range r.m.Entries[i].Secondaries {
						if n := c.nodes[address]; n != nil {
							n.unused = false
						}
					}
				}
			}
		}
	}
	var old []*node
	for _, n := range c.nodes {
		if n.unused {
			old = append(old, n)
		}
		n.unused = true
	}
	c.mu.Unlock()
	for _, n := range old {
		if n.idle() {
			c.mu.Lock()
			delete(c.nodes, n.address)
			c.mu.Unlock()
			n.close()
		}
	}
}

// markUsed keeps prune from forgetting nodes. REQUIRES: the client's lock is held.
func markUsed(nodes []*node) {
	for _, n := range nodes {
		if n != nil {
			n.unused = false
			n.server().unused = false
		}
	}
}

// pause waits for d, the end of ctx or of the client.
func (c *Client) pause(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-c.ctx.Done():
		return ErrClosed
	}
}
