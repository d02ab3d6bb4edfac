package perf

import (
	"bufio"
	"context"
	_ "embed" // the source of the reader
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"time"
)

//go:embed floor/reader.cc
var readerSource []byte

// StoreReader reads records from the stores of an idle server, with a C++ program that does nothing
// else.
type StoreReader struct {
	Dir               string   // to build in
	CXXFlags, LDFlags []string // locate RocksDB; empty: the system's
	Server            string   // folder of the server
	CacheMiB          int
	Duration          time.Duration // of a run, unless Ops is set
	Ops               int64         // gets, or batches of a scan
}

// storesOf returns the folders of all stores of a server.
func storesOf(server string) (out []string, err error) {
	err = TableFiles(server, func(path string, _ int64) error {
		out = append(out, filepath.Dir(path))
		return nil
	})
	slices.Sort(out)
	return slices.Compact(out), err
}

// StoreReads is the result of a run.
type StoreReads struct {
	PerSec, USPerOp float64
	P99             time.Duration
}

func (s *StoreReader) ld() []string {
	if len(s.LDFlags) == 0 {
		return []string{"-lrocksdb", "-lpthread"}
	}
	return s.LDFlags
}

// Scan reads all records in their order, by one thread.
func (s *StoreReader) Scan(ctx context.Context) (StoreReads, error) {
	return s.Read(ctx, 0, func() error { return nil })
}

// Read gets records on the given number of threads. ready is called when the stores are open,
// before the first get.
func (s *StoreReader) Read(ctx context.Context, threads int, ready func() error) (r StoreReads, err error) {
	program := filepath.Join(s.Dir, "reader")
	if _, err := exec.LookPath(program); err != nil {
		if program, err = compile(ctx, s.Dir, "reader", ".cc", readerSource, "g++", s.CXXFlags, s.ld()); err != nil {
			return r, err
		}
	}
	stores, err := storesOf(s.Server)
	if err != nil {
		return r, err
	}
	args := []string{strconv.Itoa(threads), strconv.FormatFloat(s.Duration.Seconds(), 'f', 3, 64), strconv.FormatInt(s.Ops, 10), strconv.Itoa(s.CacheMiB)}
	cmd := exec.CommandContext(ctx, program, append(args, stores...)...)
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return r, err
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return r, err
	}
	if err := cmd.Start(); err != nil {
		return r, err
	}
	defer func() {
		if ended := cmd.Wait(); ended != nil {
			err = fmt.Errorf("reader: %w", errors.Join(err, ended))
		}
	}()
	out := bufio.NewReader(stdout)
	if _, err := out.ReadString('\n'); err != nil {
		return r, err
	}
	if err := ready(); err != nil {
		return r, errors.Join(err, cmd.Process.Kill())
	}
	if err := stdin.Close(); err != nil {
		return r, err
	}
	var micros float64
	_, err = fmt.Fscan(out, &r.PerSec, &r.USPerOp, &micros)
	r.P99 = time.Duration(micros * float64(time.Microsecond))
	return r, err
}
