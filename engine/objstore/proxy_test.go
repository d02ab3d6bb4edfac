//go:build system

package objstore

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"sync"
	"testing"
)

// fault is a failure injected into one request. The zero value is none.
type fault struct {
	status int  // the proxy itself responds with this status
	sent   int  // the connection breaks after so many bytes of the body of the request
	got    int  // or of the body of the answer
	lost   bool // or after the server has answered, before a byte of it arrives
	stall  bool // nothing comes until the client gives up
}

// faultProxy forwards requests to a server and injects the faults of plan.
type faultProxy struct {
	*httptest.Server
	mu   sync.Mutex
	plan func(*http.Request) fault
	seen int
}

// startProxy returns one with TLS if secure.
func startProxy(t *testing.T, to string, secure bool) *faultProxy {
	target, err := url.Parse(to)
	if err != nil {
		t.Fatal(err)
	}
	p := &faultProxy{}
	pass := &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(target)
			r.Out.Host = r.In.Host // is signed
		},
		ErrorHandler: func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) },
	}
	p.Server = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		f := p.next(r)
		switch {
		case f.status != 0:
			_, _ = io.Copy(io.Discard, r.Body)
			w.WriteHeader(f.status)
			return
		case f.stall:
			_, _ = io.Copy(io.Discard, r.Body)
			<-r.Context().Done()
			return
		case f.sent > 0:
			r.Body = &cutBody{r.Body, f.sent}
		case f.got > 0 || f.lost:
			w = &cutAnswer{w, f.got}
		}
		pass.ServeHTTP(w, r)
	}))
	if secure {
		p.StartTLS()
	} else {
		p.Start()
	}
	t.Cleanup(p.Close)
	return p
}

func (p *faultProxy) next(r *http.Request) fault {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.seen++
	if p.plan == nil {
		return fault{}
	}
	return p.plan(r)
}

// do sets the plan for all later requests, and resets the count.
func (p *faultProxy) do(plan func(*http.Request) fault) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.plan, p.seen = plan, 0
}

func (p *faultProxy) count() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.seen
}

// times injects a fault into the first n matching requests.
func times(n int, f fault, match func(*http.Request) bool) func(*http.Request) fault {
	return func(r *http.Request) fault {
		if n == 0 || !match(r) {
			return fault{}
		}
		n--
		return f
	}
}

type cutBody struct {
	io.ReadCloser
	left int
}

func (c *cutBody) Read(b []byte) (int, error) {
	if c.left == 0 {
		return 0, errors.New("cut")
	}
	n, err := c.ReadCloser.Read(b[:min(len(b), c.left)])
	c.left -= n
	return n, err
}

type cutAnswer struct {
	http.ResponseWriter
	left int
}

func (c *cutAnswer) WriteHeader(status int) {
	if c.left == 0 {
		panic(http.ErrAbortHandler)
	}
	c.ResponseWriter.WriteHeader(status)
}

func (c *cutAnswer) Write(b []byte) (int, error) {
	n, err := c.ResponseWriter.Write(b[:min(len(b), c.left)])
	c.left -= n
	if c.left == 0 {
		_ = http.NewResponseController(c.ResponseWriter).Flush() // or what was written would be lost, too
		panic(http.ErrAbortHandler)
	}
	return n, err
}
