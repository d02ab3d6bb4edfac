package fromredis

import (
	"fmt"
	"io"
	"os"
	"sync"
	"time"
)

// spool buffers the unread replication stream in temporary files. Redis disconnects a replica whose
// output buffer grows too large, and sends faster than tables with synced writes accept data.
type spool struct {
	mu            sync.Mutex
	changed       sync.Cond
	files         []*os.File // the first has the byte at taken, the last that at filled
	taken, filled int64
	err           error // returned after the last byte
	arrivals      []arrival
}

// arrival records when the bytes from a position onward arrived.
type arrival struct {
	place int64
	at    time.Time
}

const (
	fileBytes = 16 << 20
	// arrivalStep is the resolution of the lag.
	arrivalStep = 100 * time.Millisecond
)

func newSpool() *spool {
	s := &spool{}
	s.changed.L = &s.mu
	return s
}

// fill copies until from fails or the spool is closed.
func (s *spool) fill(from io.Reader) {
	b := make([]byte, 256<<10)
	for err := error(nil); err == nil; {
		var n int
		n, err = from.Read(b[:min(int64(len(b)), fileBytes-s.filled%fileBytes)])
		s.mu.Lock()
		if s.err == nil && n > 0 {
			if failed := s.put(b[:n]); failed != nil {
				err = fmt.Errorf("cannot buffer the replication stream in $TMPDIR: %w", failed)
			}
		}
		if s.err == nil {
			s.err = err
		}
		err = s.err
		s.changed.Broadcast()
		s.mu.Unlock()
	}
}

func (s *spool) put(b []byte) error {
	if s.filled%fileBytes == 0 {
		f, err := os.CreateTemp("", "redis-import-")
		if err != nil {
			return err
		}
		s.files = append(s.files, f)
		if err := os.Remove(f.Name()); err != nil { // so that nothing remains if the process is killed
			return err
		}
	}
	if _, err := s.files[len(s.files)-1].Write(b); err != nil {
		return err
	}
	if n := len(s.arrivals); n == 0 || time.Since(s.arrivals[n-1].at) > arrivalStep {
		s.arrivals = append(s.arrivals, arrival{s.filled, time.Now()})
	}
	s.filled += int64(len(b))
	return nil
}

func (s *spool) Read(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.taken == s.filled {
		if s.err != nil {
			return 0, s.err
		}
		s.changed.Wait()
	}
	at := s.taken % fileBytes
	n, err := s.files[0].ReadAt(b[:min(int64(len(b)), s.filled-s.taken, fileBytes-at)], at)
	s.taken += int64(n)
	if at+int64(n) == fileBytes {
		_ = s.files[0].Close() // it has been read completely
		s.files = s.files[1:]
	}
	return n, err
}

// positions returns how many bytes have been read and how many have arrived.
func (s *spool) positions() (taken, filled int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.taken, s.filled
}

// behind returns how many bytes have arrived from a position onward, and the age of the first.
// Later calls must not ask for an earlier position.
func (s *spool) behind(place int64) (bytes int64, since time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.arrivals) > 1 && s.arrivals[1].place <= place {
		s.arrivals = s.arrivals[1:]
	}
	if place >= s.filled || len(s.arrivals) == 0 {
		return 0, 0
	}
	return s.filled - place, time.Since(s.arrivals[0].at)
}

func (s *spool) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range s.files {
		_ = f.Close()
	}
	s.files, s.taken, s.err = nil, s.filled, os.ErrClosed
	s.changed.Broadcast()
}
