package loop

import (
	"net"
	"slices"
	"testing"
)

// offeredPort stands for a listener on a port that the kernel has chosen.
type offeredPort struct {
	net.Listener
	port   int
	closed *[]int
}

func (o offeredPort) Addr() net.Addr { return &net.TCPAddr{Port: o.port} }

func (o offeredPort) Close() error {
	*o.closed = append(*o.closed, o.port)
	return nil
}

func TestFreePortAvoidsServerPorts(t *testing.T) {
	for name, offers := range map[string][]int{
		"a free port":       {40003},
		"default ports":     {34801, 34601, 34611, 34901, 40003},
		"a configured port": {40001, 40003},
		"no other port":     slices.Repeat([]int{34700}, maxRejectedPorts+1),
	} {
		var closed []int
		ln, err := firstUnreserved([]string{"", "0.0.0.0:40001"}, func() (net.Listener, error) {
			return offeredPort{port: offers[len(closed)], closed: &closed}, nil
		})
		if err != nil {
			t.Fatal(err)
		}
		if last := len(offers) - 1; portOf(ln.Addr().String()) != offers[last] || !slices.Equal(closed, offers[:last]) {
			t.Errorf("%s: listens on %v after closing %v", name, ln.Addr(), closed)
		}
	}
}
