package counts

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// sample is a profile of ten operations. Its counts of calls and system calls include events
// outside the counted region, as callgrind's do.
const sample = `desc: Trigger: Client Request: put-1 operations=10 log-bytes=1500
positions: instr line
events: Ir sysCount sysTime
fl=pegasus/shard/writes.go
fn=pegasus/shard.(*partition).write
0x10 5 1000 3 1
cfn=runtime.mallocgc
calls=900 0x20 7
0x14 6 5000
cfn=runtime.mallocgc
calls=3 0x24 8
0x16 6 5000
cfn=rocksdb::MemTable::Add(unsigned long, rocksdb::ValueType)
calls=30 0x70 0
0x18 6 5000
fl=runtime/malloc.go
fn=runtime.mallocgc
0x20 7 15
0x24 8 60
fn=runtime.mallocgc'2
0x20 7 5
fl=???
fn=rocksdb::MemTable::Add(unsigned long, rocksdb::ValueType)
0x70 0 30
fl=internal/runtime/syscall/linux/asm_linux_amd64.s
fn=internal/runtime/syscall/linux.Syscall6
0x30 34 40
0x34 35 40 700 9
fl=runtime/sys_linux_amd64.s
fn=runtime.nanotime1.abi0
0x48 297 10 80 1
cfn=time.now
calls=80 0x40 297
0x49 297 10
fn=time.now
0x40 297 10 80 1
fn=runtime.futex.abi0
0x50 569 77 77 1
fl=runtime/proc.go
fn=runtime.findRunnable
0x60 1 9999
totals: 11276 857 11
`

func folderWith(t *testing.T, profile string) string {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "profile.1"), []byte(profile), 0o600); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestReadFolder(t *testing.T) {
	loads, err := ReadFolder(folderWith(t, sample))
	want := Load{Name: "put-1", Operations: 10, Counts: [kinds]float64{
		Instructions: 120, SystemCalls: 4, ClockReads: 1, Allocations: 2, RecordsWritten: 3, LogBytes: 150,
	}}
	if err != nil || len(loads) != 1 || loads[0] != want {
		t.Errorf("got %v, %v, want %v", loads, err, want)
	}
	if loads, err := ReadFolder(t.TempDir()); err != nil || len(loads) > 0 {
		t.Errorf("an empty folder gives %v, %v", loads, err)
	}
}

func TestInvalidProfilesAreRefused(t *testing.T) {
	for _, c := range []struct{ from, to, want string }{
		{"totals:", "", "incomplete"},
		{"operations=10", "operations=0", "invalid label"},
		{"Ir sysCount", "Ir Dr", "unexpected"},
		{"5 1000", "5 many", "invalid syntax"},
		{"\n0x", "\n+", "no instructions"},
	} {
		_, err := ReadFolder(folderWith(t, strings.ReplaceAll(sample, c.from, c.to)))
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("with %q for %q: got %v, want %q", c.to, c.from, err, c.want)
		}
	}
}

func TestCompare(t *testing.T) {
	load := func(name string, instructions, allocations float64) Load {
		return Load{Name: name, Operations: 2048, Counts: [kinds]float64{Instructions: instructions, Allocations: allocations}}
	}
	get, put := load("get", 1000, 0), load("put", 5000, 0)
	for _, c := range []struct {
		name            string
		base, head      []Load
		report, failure string
	}{
		{"within the limits", []Load{get}, []Load{load("get", 1009, 0.009)}, "ok, instructions +0.90 %", ""},
		{"a gain", []Load{get}, []Load{load("get", 500, 0)}, "ok, instructions -50.00 %", ""},
		{"instructions", []Load{put, get}, []Load{load("get", 1011, 0), put}, "REGRESSED",
			"get: instructions per operation rose from 1000 to 1011"},
		{"an allocation in each turn", []Load{get}, []Load{load("get", 1000, 1.0/64)}, "REGRESSED",
			"get: allocations per operation rose from 0.000 to 0.016"},
		{"a new load", []Load{get}, []Load{get, put}, "the base lacks this load", ""},
		{"a removed load", []Load{get, put}, []Load{get}, "the working tree lacks this load", ""},
		{"no common load", nil, []Load{get}, "the base lacks this load", "nothing was compared: no load is in both builds"},
	} {
		var report strings.Builder
		failure := ""
		if err := Compare(&report, c.base, c.head); err != nil {
			failure = err.Error()
		}
		if failure != c.failure || !strings.Contains(report.String(), c.report) {
			t.Errorf("%s: failure %q, want %q and %q in\n%s", c.name, failure, c.failure, c.report, &report)
		}
	}
}
