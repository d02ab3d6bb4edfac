package diskio

import (
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"pegasus/netcore/testenv"
)

// holdsPerClass is how many operations of a class are held on each server in each stage. A class is
// a system call and a path without its numbers.
const holdsPerClass = 2

var (
	numbers   = regexp.MustCompile(`[0-9][0-9a-f]*`)
	serverDir = regexp.MustCompile(`/replica\d/`)
	exempt    = regexp.MustCompile(`^/(proc|sys|dev)/|/clock-shift$|\.hold$`) // not on a disk, or only in tests
	logCommit = regexp.MustCompile(`^(write|sync) .*\.log$`)
)

// holder decides which file operations are held, and notices those of event loops.
type holder struct {
	t *testing.T

	mu      sync.Mutex
	probe   func() error    // runs while an operation is held; nil: none is held
	loops   map[uint32]bool // threads
	counts  map[string]int  // by server and class, in this stage
	held    map[*operation]bool
	passed  map[string]bool // the classes that were held in this stage
	onLoops map[string]bool // the classes that were reported
	blocked bool            // a probe has failed
	holds   sync.WaitGroup
	total   int
}

func newHolder(t *testing.T) *holder {
	return &holder{t: t, loops: map[uint32]bool{}, held: map[*operation]bool{}, onLoops: map[string]bool{}}
}

func (h *holder) handle(op operation) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if op.kind == "open" && op.path == "/proc/thread-self/schedstat" { // see netcore/loop/policy.go
		h.loops[op.thread] = true
	}
	if h.probe == nil || exempt.MatchString(op.path) {
		op.proceed()
		return
	}
	class := op.kind + " " + numbers.ReplaceAllString(op.path, "N")
	if h.loops[op.thread] {
		if !h.onLoops[class] {
			h.onLoops[class] = true
			h.t.Errorf("an event loop performs a file operation: %s %s", op.kind, op.path)
		}
		op.proceed()
		return
	}
	key := fmt.Sprint(serverDir.FindString(op.path), op.number, class)
	limit := holdsPerClass
	if logCommit.MatchString(class) {
		limit = 1 // the writes of all other probes wait for these
	}
	if h.counts[key]++; h.counts[key] > limit {
		op.proceed()
		return
	}
	probe, passed := h.probe, h.passed
	h.held[&op] = true
	h.total++
	h.holds.Go(func() {
		err := probe()
		h.mu.Lock()
		defer h.mu.Unlock()
		if err != nil && !h.blocked {
			h.t.Errorf("%v, while these operations were held:\n%s", err, h.describeHeld())
			h.probe, h.blocked = nil, true
		}
		passed[class] = true
		delete(h.held, &op)
		op.proceed()
	})
}

func (h *holder) describeHeld() string {
	var lines []string
	for op := range h.held {
		lines = append(lines, fmt.Sprintf("%s %s", op.kind, op.path))
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// begin starts a stage, in which every class is held again.
func (h *holder) begin(probe func() error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.probe, h.counts, h.passed = probe, map[string]int{}, map[string]bool{}
}

// await waits until operations have been held in this stage. Each is a kind and a pattern for the
// last element of the path.
func (h *holder) await(operations ...string) {
	h.t.Helper()
	for _, want := range operations {
		kind, pattern, _ := strings.Cut(want, " ")
		testenv.Succeeds(h.t, "a held "+want, func() error {
			h.mu.Lock()
			defer h.mu.Unlock()
			for class := range h.passed {
				if ok, _ := filepath.Match(pattern, filepath.Base(class)); ok && strings.HasPrefix(class, kind+" ") {
					return nil
				}
			}
			if h.blocked {
				return nil // the test has failed already
			}
			return fmt.Errorf("held so far:\n%s", strings.Join(slices.Sorted(maps.Keys(h.passed)), "\n"))
		})
	}
}

// end holds no more operations, and waits for the probes.
func (h *holder) end() {
	h.mu.Lock()
	h.probe = nil
	h.mu.Unlock()
	h.holds.Wait()
}
