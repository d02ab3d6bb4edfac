package perf

import (
	"bufio"
	"context"
	_ "embed" // the source of a member
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"pegasus/netcore/proto"
)

//go:embed floor/replica.c
var replicaSource []byte

//go:embed floor/rows.cc
var rowsSource []byte

// FloorGroup is a cluster of three C programs (floor/replica.c says what they leave out) that serves gets and puts of any client
// of Apache Pegasus: what a replicated, synced put and a get cost this machine at least. Each is a meta server, too, which
// names them as the primaries of a table in turn.
type FloorGroup struct{ members []*member }

// FloorGroupOptions say where a group lives and what it answers.
type FloorGroupOptions struct {
	Dir        string // folder to build and to put logs in
	LogMiB     int    // size of each log; 0: 64
	ValueSize  int    // of every record, bytes; 60,000 at most
	Partitions int    // of the table; 0: 8

	// Stores is set for gets that get a record each, from the stores of one server per member,
	// which rest; its Server is the folder that has those of all, replica1 to replica3.
	Stores *StoreReader
	// Rows, in place of Stores, gives each member a RocksDB of its own.
	Rows *FloorRows
}

// FloorRows is what such a RocksDB holds (floor/rows.cc).
type FloorRows struct {
	CXXFlags, LDFlags []string // find a RocksDB; empty: that of the system
	CacheMiB          int
	Records           uint64
	SortKeys, Times   int // of a hash key; how often each record is written
	Compacted         bool
}

func (r *FloorRows) args(folder string) []string {
	compacted := 0
	if r.Compacted {
		compacted = 1
	}
	return append([]string{strconv.Itoa(r.CacheMiB), folder}, strings.Fields(fmt.Sprintln(r.Records, r.SortKeys, r.Times, compacted))...)
}

const (
	floorMembers    = 3
	floorLogMiB     = 64
	floorPartitions = 8
	floorMaxValue   = 60_000
)

// StartFloorGroup builds the program and starts three of it. They end with Close, or with ctx.
func StartFloorGroup(ctx context.Context, o FloorGroupOptions) (g *FloorGroup, err error) {
	if o.LogMiB == 0 {
		o.LogMiB = floorLogMiB
	}
	if o.Partitions == 0 {
		o.Partitions = floorPartitions
	}
	if o.ValueSize < 0 || o.ValueSize > floorMaxValue {
		return nil, fmt.Errorf("values of %d bytes: want 0 to %d", o.ValueSize, floorMaxValue)
	}
	program, err := o.compile(ctx)
	if err != nil {
		return nil, err
	}
	g = &FloorGroup{}
	defer func() {
		if err != nil {
			err = errors.Join(err, g.Close())
		}
	}()
	for i := range floorMembers {
		args := []string{filepath.Join(o.Dir, "log"+strconv.Itoa(i+1)), strconv.Itoa(o.LogMiB)}
		if o.Stores != nil {
			stores, err := storesOf(filepath.Join(o.Stores.Server, "replica"+strconv.Itoa(i+1)))
			if err != nil {
				return g, err
			}
			args = append(append(args, strconv.Itoa(o.Stores.CacheMiB)), stores...)
		}
		if o.Rows != nil {
			args = append(args, o.Rows.args(filepath.Join(o.Dir, "rows"+strconv.Itoa(i+1)))...)
		}
		m, err := startMember(ctx, program, args)
		if err != nil {
			return g, err
		}
		g.members = append(g.members, m)
	}
	for i, m := range g.members {
		if err := m.configure(g.members[:i], g.replies(o)); err != nil {
			return g, err
		}
	}
	for _, m := range g.members {
		if line, err := m.stdout.ReadString('\n'); line != "ready\n" {
			return g, fmt.Errorf("a member of the floor says %q: %w", line, err)
		}
	}
	return g, nil
}

func (o *FloorGroupOptions) compile(ctx context.Context) (program string, err error) {
	source, flags, found := readerSource, []string{"-DSTORE"}, o.Stores
	if o.Rows != nil {
		source, flags, found = rowsSource, append(flags, "-DROWS"), &StoreReader{CXXFlags: o.Rows.CXXFlags, LDFlags: o.Rows.LDFlags}
	} else if o.Stores == nil {
		return compile(ctx, o.Dir, "replica", ".c", replicaSource, "gcc", nil, nil)
	}
	store, err := compile(ctx, o.Dir, "store.o", ".cc", source, "g++", append([]string{"-c", "-DPART"}, found.CXXFlags...), nil)
	if err != nil {
		return "", err
	}
	return compile(ctx, o.Dir, "replica", ".c", replicaSource, "gcc", flags, slices.Concat([]string{store}, found.ld(), []string{"-lstdc++", "-lm"}))
}

// replies are those that a member knows, ready-made.
func (g *FloorGroup) replies(o FloorGroupOptions) [][]byte {
	table := proto.QueryCfgResponse{AppID: 1, PartitionCount: int32(o.Partitions), IsStateful: true}
	for i := range o.Partitions {
		c := proto.PartitionConfiguration{PID: proto.GPID{App: 1, Part: int32(i)}, Ballot: 1, MaxReplicaCount: floorMembers}
		for j, m := range g.members {
			if j == i%len(g.members) {
				c.Primary = m.address
			} else {
				c.Secondaries = append(c.Secondaries, m.address)
			}
		}
		table.Partitions = append(table.Partitions, c)
	}
	scanned := proto.ScanResponse{KVs: floorRows(o, appendRaw(nil, make([]byte, 32), nil)), Context: 1, Server: someServer} // without end
	alive := proto.Request{Code: proto.CodeTTL}                                                                             // what our client asks a server that has been silent
	return [][]byte{
		okReply(proto.CodeCMQueryPartitionConfigByIndex, func(dst []byte) []byte { return proto.AppendResult(dst, &table) }),
		getReply(o.ValueSize),
		putReply(),
		okReply(proto.CodeMultiPut, (&proto.UpdateResponse{Decree: 1, Server: someServer}).AppendResult),
		okReply(proto.CodeIncr, (&proto.IncrResponse{NewValue: 1, Decree: 1, Server: someServer}).AppendResult),
		okReply(proto.CodeMultiGet, (&proto.MultiGetResponse{KVs: floorRows(o, nil), Server: someServer}).AppendResult),
		okReply(proto.CodeGetScanner, scanned.AppendResult),
		okReply(proto.CodeScan, scanned.AppendResult),
		proto.AppendErrorReply(nil, &alive, proto.ErrHandlerNotFound, 0),
	}
}

// floorRows are those of a reply with several: a hundred, or as many as a frame of the program
// holds.
func floorRows(o FloorGroupOptions, prefix []byte) (rows proto.List) {
	for i := range min(scanBatch, floorMaxValue/(o.ValueSize+len(prefix)+4*SortKeyLen)) {
		rows.AddKeyValue(proto.KeyValue{Key: appendKey(slices.Clone(prefix), uint64(i), SortKeyLen), Value: make([]byte, o.ValueSize)})
	}
	return rows
}

// Metas returns the addresses by which clients find the table, whatever they call it.
func (g *FloorGroup) Metas() (out []string) {
	for _, m := range g.members {
		out = append(out, m.address.String())
	}
	return out
}

// Processes are the members, for Config. Their counters are those of FloorGroup.Counters.
func (g *FloorGroup) Processes() (out []Process) {
	for i, m := range g.members {
		out = append(out, Process{PID: m.cmd.Process.Pid, Name: "floor" + strconv.Itoa(i+1), member: m})
	}
	return out
}

// RedisTarget returns a member for clients of Redis. It takes every command for a write, so it is a
// floor only for those that RedisCommand.Writes accepts.
func (g *FloorGroup) RedisTarget() RedisTarget {
	return RedisTarget{Address: g.members[0].address.String(), Processes: g.Processes()}
}

// Writes reports whether the command changes data.
func (c RedisCommand) Writes() bool { return c.fill == "" }

// Close ends the members.
func (g *FloorGroup) Close() error {
	var errs []error
	for _, m := range g.members {
		errs = append(errs, m.close())
	}
	return errors.Join(errs...)
}

// member is one program of a FloorGroup. It is asked from one goroutine at a time.
type member struct {
	cmd     *exec.Cmd
	stdin   io.WriteCloser
	stdout  *bufio.Reader
	stderr  strings.Builder
	address proto.RPCAddress
}

func startMember(ctx context.Context, program string, args []string) (*member, error) {
	m := &member{cmd: exec.CommandContext(ctx, program, args...)}
	m.cmd.Stderr = &m.stderr
	var err error
	if m.stdin, err = m.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	out, err := m.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	m.stdout = bufio.NewReader(out)
	if err := m.cmd.Start(); err != nil {
		return nil, err
	}
	var port uint16
	if _, err := fmt.Fscanf(m.stdout, "%d\n", &port); err != nil {
		return nil, errors.Join(fmt.Errorf("a member of the floor says no port: %w", err), m.close())
	}
	m.address = proto.NewRPCAddress(netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), port))
	return m, nil
}

// configure tells a member which others to dial, and its replies.
func (m *member) configure(others []*member, replies [][]byte) error {
	out := binary.NativeEndian.AppendUint32(nil, uint32(len(others)))
	for _, o := range others {
		out = binary.NativeEndian.AppendUint32(out, uint32(o.address.Port()))
	}
	for _, r := range replies {
		out = append(out, r...)
	}
	_, err := m.stdin.Write(append(out, 0, 0, 0, 0))
	return err
}

// counters asks for what it has done since it began: requests, puts of clients, log_syncs.
func (m *member) counters() (map[string]uint64, error) {
	if _, err := m.stdin.Write([]byte("\n")); err != nil {
		return nil, err
	}
	line, err := m.stdout.ReadString('\n')
	if err != nil {
		return nil, err
	}
	words := strings.Fields(line)
	out := map[string]uint64{}
	for i := 1; i < len(words); i += 2 {
		if out[words[i-1]], err = strconv.ParseUint(words[i], 10, 64); err != nil {
			return nil, err
		}
	}
	return out, nil
}

func (m *member) close() error {
	err := errors.Join(m.stdin.Close(), m.cmd.Wait())
	if m.stderr.Len() > 0 {
		err = errors.Join(err, errors.New(m.stderr.String()))
	}
	return err
}
