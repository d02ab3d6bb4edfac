package netlab

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// Relay injects faults into an onebox.Network. Routing rules divert the packets of a faulty path
// through a TUN device to this process, which delays or drops them. All other packets stay in the
// kernel. netem and nftables could do the same, but many kernels are built without netem.
type Relay struct {
	t       testing.TB
	device  *os.File
	running sync.WaitGroup

	all, dropped atomic.Int64 // packets

	mu       sync.Mutex
	faults   []*injected // the newest last
	lastRule int         // the preference of the newest routing rule
}

// injected is a fault in force.
type injected struct {
	path    Path
	shaper  shaper
	transit [2]chan delayed // by direction
}

type delayed struct {
	due    time.Time
	packet []byte
}

const (
	tunFile    = "/dev/net/tun"
	deviceName = "relay0"
	relayTable = "100"

	// The preferences of routing rules. The cuts of onebox.Network come before all of them.
	returnRule = 20
	localRule  = 32000

	queueLength = 4096 // packets in transit, like a switch's buffer
	maxPacket   = 64 << 10
)

// NeedRelay skips the test where TUN devices cannot be created.
func NeedRelay(t testing.TB) {
	t.Helper()
	f, err := os.OpenFile(tunFile, os.O_RDWR, 0)
	if err != nil {
		t.Skipf("network faults need a TUN device: %v", err)
	}
	f.Close()
}

// NewRelay starts the relay of an isolated process, after its clusters. It ends with the test.
func NewRelay(t testing.TB) *Relay {
	t.Helper()
	if os.Getenv(envIsolated) == "" {
		t.Fatal("a relay changes the routes of its network namespace: call Isolate first")
	}
	device, err := openTUN(deviceName)
	if err != nil {
		t.Fatal(err)
	}
	r := &Relay{t: t, device: device, lastRule: returnRule}
	t.Cleanup(func() {
		device.Close()
		r.running.Wait()
	})
	if err := divertable(); err != nil {
		t.Fatal(err)
	}
	r.running.Go(r.receive)
	return r
}

// divertable prepares the routes, so that a rule can divert any packet, including packets from or
// to the clients, whose address is local.
func divertable() error {
	settings := map[string]string{
		"conf/*/rp_filter":    "0",
		"conf/*/accept_local": "1", // the clients' packets return from the device
		"ip_early_demux":      "0", // it would deliver to a connected socket without consulting the rules
	}
	for pattern, value := range settings {
		files, _ := filepath.Glob("/proc/sys/net/ipv4/" + pattern) // the patterns are valid
		for _, file := range files {
			if err := os.WriteFile(file, []byte(value), 0); err != nil {
				return err
			}
		}
	}
	return ip(
		fmt.Sprintf("link set %s txqueuelen %d up", deviceName, queueLength),
		"route add default dev "+deviceName+" table "+relayTable,
		fmt.Sprintf("rule add pref %d lookup local", localRule),
		"rule del pref 0",
		fmt.Sprintf("rule add pref %d iif %s goto %d", returnRule, deviceName, localRule),
	)
}

// Inject applies a fault to a path until end is called. Where paths overlap, the newest fault
// applies.
func (r *Relay) Inject(p Path, f Fault) (end func()) {
	r.t.Helper()
	in := &injected{path: p, shaper: shaper{Fault: f}}
	for i := range in.transit {
		in.transit[i] = make(chan delayed, queueLength)
		r.running.Go(func() { r.deliver(in.transit[i]) })
	}
	r.mu.Lock()
	r.faults = append(r.faults, in)
	r.lastRule++
	preference := r.lastRule
	r.mu.Unlock()

	changeRules := func(verb string) {
		var commands []string
		for _, selector := range p.selectors() {
			// Only TCP: the kernel answers ARP requests only if its rules call the address local.
			commands = append(commands, fmt.Sprintf("rule %s pref %d %s ipproto 6 lookup %s", verb, preference, selector, relayTable))
		}
		if err := ip(commands...); err != nil {
			r.t.Error(err)
		}
	}
	changeRules("add")
	end = sync.OnceFunc(func() {
		changeRules("del")
		r.mu.Lock()
		defer r.mu.Unlock()
		r.faults = slices.DeleteFunc(r.faults, func(other *injected) bool { return other == in })
		for _, queue := range in.transit {
			close(queue)
		}
	})
	r.t.Cleanup(end)
	return end
}

// String counts the packets that were subject to a fault.
func (r *Relay) String() string {
	return fmt.Sprintf("the relay dropped %d of %d packets", r.dropped.Load(), r.all.Load())
}

func (r *Relay) receive() {
	buf := make([]byte, maxPacket)
	for {
		n, err := r.device.Read(buf)
		if err != nil {
			r.report(err)
			return
		}
		if h, ok := parseHeader(buf[:n]); ok && !r.intercept(h, buf[:n]) {
			r.send(buf[:n])
		}
	}
}

// intercept queues or drops a packet, and returns false if no fault applies to it.
func (r *Relay) intercept(h header, packet []byte) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, in := range slices.Backward(r.faults) {
		direction, ok := in.path.direction(h.flow)
		if !ok {
			continue
		}
		r.all.Add(1)
		queue := in.transit[direction]
		if due, passes := in.shaper.schedule(h, direction, time.Now()); passes && len(queue) < cap(queue) {
			queue <- delayed{due, bytes.Clone(packet)}
		} else {
			r.dropped.Add(1)
		}
		return true
	}
	return false
}

func (r *Relay) deliver(queue <-chan delayed) {
	for d := range queue {
		time.Sleep(time.Until(d.due))
		r.send(d.packet)
	}
}

func (r *Relay) send(packet []byte) {
	_, err := r.device.Write(packet)
	r.report(err)
}

func (r *Relay) report(err error) {
	if err != nil && !errors.Is(err, os.ErrClosed) {
		r.t.Errorf("relay: %v", err)
	}
}

func openTUN(name string) (*os.File, error) {
	fd, err := unix.Open(tunFile, unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", tunFile, err)
	}
	request, err := unix.NewIfreq(name)
	if err == nil {
		request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
		err = unix.IoctlIfreq(fd, unix.TUNSETIFF, request)
	}
	if err != nil {
		unix.Close(fd)
		return nil, fmt.Errorf("create the TUN device %s: %w", name, err)
	}
	return os.NewFile(uintptr(fd), name), nil // only pollable after the ioctl
}

func ip(commands ...string) error {
	batch := exec.Command("ip", "-batch", "-")
	batch.Stdin = strings.NewReader(strings.Join(commands, "\n") + "\n")
	if out, err := batch.CombinedOutput(); err != nil {
		return fmt.Errorf("ip %q: %w: %s", commands, err, out)
	}
	return nil
}
