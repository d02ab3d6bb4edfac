// Package counts is the regression gate that does not depend on the speed of the host. It reads the
// callgrind profiles of TestCountedLoads in package shard, and compares the counts per operation of
// two builds. It starts no program: .ci/perf does.
package counts

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
)

// Kind is a counted quantity.
type Kind int

// The kinds, in the order of the report.
const (
	Instructions Kind = iota
	SystemCalls
	ClockReads
	CgoCalls
	Allocations
	CAllocations
	RecordsRead
	RecordsWritten
	LogBytes
	kinds
)

func (k Kind) String() string {
	return [kinds]string{
		"instructions", "system calls", "clock reads", "cgo calls", "allocations", "C allocations",
		"records read", "records written", "log bytes",
	}[k]
}

// Load has the counts per operation of one load.
type Load struct {
	Name       string
	Operations float64
	Counts     [kinds]float64
}

// countedCalls are the functions whose calls are counted.
var countedCalls = map[string]Kind{
	"time.now":                 ClockReads,
	"time.runtimeNano":         ClockReads,
	"clock_gettime":            ClockReads,
	"runtime.cgocall":          CgoCalls,
	"runtime.mallocgc":         Allocations,
	"malloc":                   CAllocations,
	"rocksdb::DBImpl::GetImpl": RecordsRead,
	"rocksdb::MemTable::Add":   RecordsWritten,
}

var (
	// Some work depends on the speed of the host or on chance: the Go scheduler's, the growth of
	// heap and stacks, the filling of the caches of type assertions, the periods of fairshare, and
	// the search of malloc's free lists.
	ignoredFile = regexp.MustCompile(
		`runtime/(proc|lock_\w+|os_linux|preempt|mgc\w*|mheap|mpage\w+|mem_linux|stack|stkframe|symtab|traceback)\.go$`)
	ignoredFunction = regexp.MustCompile(
		`^runtime\.(futex|osyield|usleep|procyield|morestack|mcall|gogo|nanotime|madvise|typeAssert|getitab|\(\*itabTableType)` +
			`|fairshare\.(\(\*Ledger\)\.classify|\(\*Activity\))|^(_int_malloc|_int_free|unlink_chunk|malloc_consolidate)`)
	// These functions enter the kernel only under Valgrind, which hides the vDSO.
	vdsoFunction = regexp.MustCompile(`^time\.now|clock_gettime|gettimeofday|sched_getcpu`)
	// suffix matches the parameters of a C++ function, and the version of a symbol.
	suffix = regexp.MustCompile(`[(@].*`)
)

// function has the costs of a function's instructions, by address.
type function struct {
	file string
	// entry is the lowest target of a call, because callgrind takes some returns for calls.
	entry uint64
	costs map[uint64]cost
}

// cost belongs to one instruction. Callgrind counts calls and system calls even while collection is
// off, so both are derived from executions.
type cost struct{ executions, systemCalls uint64 }

type profile struct {
	label     string
	functions map[string]*function
}

func (p *profile) function(name string) *function {
	name, _, _ = strings.Cut(name, "'") // the depth of a recursion
	f := p.functions[name]
	if f == nil {
		f = &function{entry: math.MaxUint64, costs: map[uint64]cost{}}
		p.functions[name] = f
	}
	return f
}

// parseProfile reads the output of callgrind with the options of .ci/perf.
func parseProfile(r io.Reader) (*profile, error) {
	p := &profile{functions: map[string]*function{}}
	var file string
	var current, callee *function
	var inclusive, complete bool
	lines := bufio.NewScanner(r)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		line := lines.Text()
		switch key, value, _ := strings.Cut(line, "="); {
		case strings.HasPrefix(line, "desc: Trigger: Client Request: "):
			p.label = strings.TrimPrefix(line, "desc: Trigger: Client Request: ")
		case strings.HasPrefix(line, "events:") && !strings.HasPrefix(line, "events: Ir sysCount"):
			return nil, fmt.Errorf("unexpected %q", line)
		case strings.HasPrefix(line, "totals:"):
			complete = true
		case key == "fl":
			file = value
		case key == "fn":
			current = p.function(value)
			current.file = file
		case key == "cfn":
			callee = p.function(value)
		case key == "calls" && callee != nil:
			var calls, target uint64
			if _, err := fmt.Sscan(value, &calls, &target); err != nil {
				return nil, fmt.Errorf("%q: %w", line, err)
			}
			callee.entry, inclusive = min(callee.entry, target), true
		case !strings.HasPrefix(line, "0x") || current == nil:
		case inclusive: // the cost of a call, which the callee has too
			inclusive = false
		default:
			if err := current.add(line); err != nil {
				return nil, err
			}
		}
	}
	if lines.Err() == nil && !complete {
		return nil, errors.New("the profile is incomplete")
	}
	return p, lines.Err()
}

// add takes a line of address, source line and events. Trailing zeros are omitted.
func (f *function) add(line string) error {
	fields := append(strings.Fields(line), "0", "0", "0")
	address, err0 := strconv.ParseUint(fields[0], 0, 64)
	executions, err1 := strconv.ParseUint(fields[2], 10, 64)
	systemCalls, err2 := strconv.ParseUint(fields[3], 10, 64)
	c := f.costs[address]
	f.costs[address] = cost{c.executions + executions, c.systemCalls + systemCalls}
	return errors.Join(err0, err1, err2)
}

func (p *profile) load() (Load, error) {
	var l Load
	_, err := fmt.Sscanf(p.label, "%s operations=%g log-bytes=%g", &l.Name, &l.Operations, &l.Counts[LogBytes])
	if err != nil || l.Operations <= 0 {
		return l, fmt.Errorf("invalid label %q", p.label)
	}
	for name, f := range p.functions {
		if ignoredFile.MatchString(f.file) || ignoredFunction.MatchString(name) {
			continue
		}
		var executions, systemCalls float64
		for _, c := range f.costs {
			executions += float64(c.executions)
			// After a switch of threads, callgrind may charge a system call to any instruction.
			if 2*c.systemCalls >= c.executions {
				systemCalls += float64(c.executions)
			}
		}
		l.Counts[Instructions] += executions
		if !vdsoFunction.MatchString(name) {
			l.Counts[SystemCalls] += systemCalls
		}
		if kind, ok := countedCalls[suffix.ReplaceAllString(name, "")]; ok {
			l.Counts[kind] += float64(f.costs[f.entry].executions)
		}
	}
	if l.Counts[Instructions] == 0 {
		return l, fmt.Errorf("%s has no instructions", l.Name)
	}
	for k := range l.Counts {
		l.Counts[k] /= l.Operations
	}
	return l, nil
}

// ReadFolder returns the loads of the files profile.1, profile.2 and so on.
func ReadFolder(dir string) ([]Load, error) {
	var loads []Load
	for i := 1; ; i++ {
		path := filepath.Join(dir, "profile."+strconv.Itoa(i))
		load, err := readFile(path)
		if errors.Is(err, os.ErrNotExist) {
			return loads, nil
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		loads = append(loads, load)
	}
}

func readFile(path string) (Load, error) {
	f, err := os.Open(path)
	if err != nil {
		return Load{}, err
	}
	defer f.Close()
	p, err := parseProfile(f)
	if err != nil {
		return Load{}, err
	}
	return p.load()
}
