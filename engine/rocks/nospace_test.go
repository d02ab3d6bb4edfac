//go:build system

package rocks_test

import (
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"pegasus/engine"
	"pegasus/engine/rocks"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// smallDiskEnv is set in a child that has the right to mount.
const smallDiskEnv = "PEGASUS_ROCKS_SMALL_DISK"

// onSmallDisk runs body with the folder of a disk of its own. Whoever may not mount one gets it in
// a child with a user namespace.
func onSmallDisk(t *testing.T, size string, body func(t *testing.T, dir string)) {
	t.Helper()
	dir := t.TempDir()
	err := unix.Mount("tmpfs", dir, "tmpfs", 0, "size="+size)
	if err == nil {
		t.Cleanup(func() {
			if err := unix.Unmount(dir, unix.MNT_DETACH); err != nil {
				t.Error(err)
			}
		})
		body(t, dir)
		return
	}
	if os.Getenv(smallDiskEnv) != "" {
		t.Fatal(err)
	}
	cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v")
	cmd.Env = append(os.Environ(), smallDiskEnv+"=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  unix.CLONE_NEWUSER | unix.CLONE_NEWNS,
		UidMappings: []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}},
	}
	out, runErr := cmd.CombinedOutput()
	var exit *exec.ExitError
	if runErr != nil && !errors.As(runErr, &exit) {
		t.Skipf("needs the right to mount a tmpfs, or a user namespace: %v; %v", err, runErr)
	}
	t.Logf("%s", out)
	if runErr != nil {
		t.Fatal(runErr)
	}
}

// fill leaves no more than free bytes on the disk of dir, and returns the name of the file that
// takes the rest. It may be called again.
func fill(t *testing.T, dir string, free int64) string {
	t.Helper()
	name := filepath.Join(dir, "ballast")
	f, err := os.OpenFile(name, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		t.Fatal(err)
	}
	if n := int64(st.Bavail)*st.Bsize - free; n > 0 {
		if _, err := io.CopyN(f, zeros{}, n); err != nil && !errors.Is(err, unix.ENOSPC) {
			t.Fatal(err)
		}
	}
	return name
}

type zeros struct{}

func (zeros) Read(p []byte) (int, error) { clear(p); return len(p), nil }

// putsAgain waits until a store takes and flushes writes after its disk has been full. A put alone
// proves too little: a background job may report the full disk after space was freed.
func putsAgain(t *testing.T, s engine.Store, put func() error) {
	t.Helper()
	testenv.Succeeds(t, "a put and a flush to succeed", func() error {
		err := put()
		if err == nil {
			err = checkedFlush(s)
		}
		if err != nil && !errors.Is(err, engine.ErrNoSpace) {
			t.Fatal(err)
		}
		return err
	})
}

// On a full disk Apply says so and writes nothing; when there is space again the open store goes on
// by itself.
func TestNoSpace(t *testing.T) {
	t.Parallel()
	onSmallDisk(t, "24m", func(t *testing.T, dir string) {
		s := mustOpen(t, filepath.Join(dir, "rdb"), rocks.Options{WriteBufferBytes: 1 << 20})
		defer s.Close()
		ballast := fill(t, dir, 8<<20)
		random := rand.NewChaCha8([32]byte{1})
		put := func() error { return putRandom(s, random, crashSlots, 100<<10) }
		var applied proto.Decree
		var err error
		for range 400 {
			applied = s.AppliedDecree()
			if err = put(); err != nil {
				break
			}
			if _, ferr := s.Flush(); ferr != nil && !errors.Is(ferr, engine.ErrNoSpace) {
				t.Fatal(ferr)
			}
		}
		if !errors.Is(err, engine.ErrNoSpace) || s.AppliedDecree() != applied {
			t.Fatalf("apply after %d: %v, and %d is applied", applied, err, s.AppliedDecree())
		}
		if err := os.Remove(ballast); err != nil {
			t.Fatal(err)
		}
		putsAgain(t, s, put)
	})
}

// A disk that fills up while compactions run stops its own stores only, and those only while it is
// full.
func TestNoSpaceForCompaction(t *testing.T) {
	t.Parallel()
	// RocksDB resumes only when the input of the failed compactions fits into the free space. With
	// lagging compactions that is the whole store, up to twice the 20 MB written.
	onSmallDisk(t, "128m", func(t *testing.T, dir string) {
		s := mustOpen(t, filepath.Join(dir, "rdb"), rocks.Options{WriteBufferBytes: 128 << 10, TargetFileBytes: 256 << 10, LevelBaseBytes: 1 << 20})
		defer s.Close()
		other := mustOpen(t, filepath.Join(t.TempDir(), "rdb"), rocks.Options{WriteBufferBytes: 64 << 10})
		defer other.Close()
		random := rand.NewChaCha8([32]byte{2})
		put := func() error { return putRandom(s, random, crashSlots, 20<<10) }
		for range 1000 {
			if err := put(); err != nil {
				t.Fatal(err)
			}
		}
		flushesAll(t, s)
		ballast := fill(t, dir, 3<<20)
		var err error
		for n := 0; err == nil; n++ {
			if n == 20000 {
				t.Fatal("the disk never got full")
			}
			fill(t, dir, int64(max(0, 3<<20-n<<10))) // or compactions could free enough space forever
			err = put()
		}
		if !errors.Is(err, engine.ErrNoSpace) {
			t.Fatal(err)
		}
		for range 20 {
			if err := putRandom(other, random, crashSlots, 20<<10); err != nil {
				t.Fatal(err)
			}
		}
		flushesAll(t, other)
		if err := os.Remove(ballast); err != nil {
			t.Fatal(err)
		}
		putsAgain(t, s, put)
	})
}

// endsWithNoSpace repeats op until it fails, which it must do with ErrNoSpace instead of blocking.
func endsWithNoSpace(t *testing.T, op func() error) {
	t.Helper()
	ended := make(chan error, 1)
	go func() {
		var err error
		for err == nil {
			err = op()
		}
		ended <- err
	}()
	select {
	case err := <-ended:
		if !errors.Is(err, engine.ErrNoSpace) {
			t.Fatalf("got %v, want %v", err, engine.ErrNoSpace)
		}
	case <-time.After(testenv.Timeout):
		t.Fatal("blocked on a full disk")
	}
}

// A flush that waits for a compaction gets the error of that compaction.
func TestNoSpaceDuringFlushStall(t *testing.T) {
	t.Parallel()
	onSmallDisk(t, "32m", func(t *testing.T, dir string) {
		s := mustOpen(t, filepath.Join(dir, "rdb"), rocks.Options{WriteBufferBytes: 2 << 20, L0Compact: 4, L0Slowdown: 5})
		defer s.Close()
		random := rand.NewChaCha8([32]byte{5})
		put := func() error { return putRandom(s, random, 1<<40, 100<<10) }
		if err := s.SetUsageScenario(rocks.ScenarioPreferWrite); err != nil {
			t.Fatal(err)
		}
		for range 4 {
			for range 10 {
				if err := put(); err != nil {
					t.Fatal(err)
				}
			}
			flushesAll(t, s)
		}
		ballast := fill(t, dir, 2<<20)
		// This starts a compaction of 4 MB, and another file at level 0 would delay writes.
		if err := s.SetUsageScenario(rocks.ScenarioNormal); err != nil && !errors.Is(err, engine.ErrNoSpace) {
			t.Fatal(err)
		}
		endsWithNoSpace(t, func() error {
			if err := put(); err != nil {
				return err
			}
			return checkedFlush(s)
		})
		endsWithNoSpace(t, func() error { return s.Compact(engine.CompactOptions{}) })
		if err := os.Remove(ballast); err != nil {
			t.Fatal(err)
		}
		putsAgain(t, s, put)
	})
}

// A write that waits for a flush gets the error of that flush.
func TestNoSpaceDuringWriteStall(t *testing.T) {
	t.Parallel()
	onSmallDisk(t, "32m", func(t *testing.T, dir string) {
		// The rate limit lets both memtables fill up before the first flush fails.
		slow, err := rocks.NewShared(rocks.SharedOptions{IOBytesPerSecond: 1 << 20})
		if err != nil {
			t.Fatal(err)
		}
		defer slow.Close()
		s := mustOpen(t, filepath.Join(dir, "rdb"), rocks.Options{Shared: slow, WriteBufferBytes: 2 << 20, WriteBuffers: 2})
		defer s.Close()
		ballast := fill(t, dir, 1<<20)
		random := rand.NewChaCha8([32]byte{4})
		put := func() error { return putRandom(s, random, 1<<40, 100<<10) }
		endsWithNoSpace(t, put)
		if err := os.Remove(ballast); err != nil {
			t.Fatal(err)
		}
		// Enough puts for another stall, which must not report the old error.
		putsAgain(t, s, func() (err error) {
			for n := 0; n < 50 && err == nil; n++ {
				err = put()
			}
			return err
		})
	})
}

// A store on a full disk opens or says that there is no space, as often as it is tried, and opens
// when there is.
func TestOpenWithoutSpace(t *testing.T) {
	onSmallDisk(t, "16m", func(t *testing.T, dir string) {
		path := filepath.Join(dir, "rdb")
		s := mustOpen(t, path, rocks.Options{})
		if err := putRandom(s, rand.NewChaCha8([32]byte{3}), 1, 1<<20); err != nil {
			t.Fatal(err)
		}
		flushesAll(t, s)
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		ballast := ""
		refused := 0
		for range 8 {
			ballast = fill(t, dir, 0) // an attempt may remove files
			s, err := rocks.Open(path, rocks.Options{Shared: shared})
			if err == nil {
				err = s.Close()
			} else if errors.Is(err, engine.ErrNoSpace) {
				refused, err = refused+1, nil
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		if refused == 0 {
			t.Fatal("the disk was not full")
		}
		if err := os.Remove(ballast); err != nil {
			t.Fatal(err)
		}
		s = mustOpen(t, path, rocks.Options{})
		defer s.Close()
		if s.AppliedDecree() != 1 || len(content(t, s)) != 1 {
			t.Fatalf("came back with decree %d and %d records", s.AppliedDecree(), len(content(t, s)))
		}
	})
}
