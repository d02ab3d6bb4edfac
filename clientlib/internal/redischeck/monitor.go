package redischeck

import (
	"context"
	"crypto/sha1"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"pegasus/clientlib/internal/redisconn"
	"pegasus/clientlib/internal/wholekey"
	"pegasus/engine/redis"
)

// Sample summarizes the commands that MONITOR has shown. Unlike the statistics, they have keys.
type Sample struct {
	// Largest has the most keys and bytes of a call, by command. A transaction is a call of EXEC.
	Largest map[string]Call
	// Scripts has the SHA-1 or name of each script or function whose commands were shown.
	Scripts map[string]bool
}

// Call is the size of a command, or of a transaction or script with its commands.
type Call struct {
	Command     string
	Keys, Bytes int64 // Keys is anyKeys or more if it may use them all.
	Truncated   bool  // MONITOR has left out arguments.
}

const anyKeys = math.MaxInt32

// pingInterval keeps the connection to an idle server within its I/O timeout.
const pingInterval = 10 * time.Second

// monitor samples the commands of a server for Options.Monitor.
func monitor(ctx context.Context, s *redisconn.Server, o *Options) (*Sample, error) {
	open, closeConn := context.WithCancel(ctx)
	var pinger sync.WaitGroup
	defer pinger.Wait()
	defer closeConn()
	c, err := s.Dial(open)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	if _, err := c.Do(wholekey.Words("MONITOR")); err != nil {
		return nil, err
	}
	defer time.AfterFunc(o.Monitor, closeConn).Stop()
	pinger.Go(func() {
		for tick := time.Tick(pingInterval); ; {
			select {
			case <-open.Done():
				return
			case <-tick:
				_ = c.Send(wholekey.Words("PING")) // the read reports a lost connection
			}
		}
	})
	for sampler := newSampler(o.Skipped); ; {
		line, err := c.In.ReadString('\n')
		if open.Err() != nil {
			return &sampler.Sample, ctx.Err()
		} else if err != nil {
			return nil, err
		}
		sampler.take(line)
	}
}

// sampler measures the calls in the output of MONITOR.
type sampler struct {
	Sample
	skipped      []int
	transactions map[string]*Call // by client, from MULTI on
	// script identifies the latest script, and callers has its call and that of its transaction.
	// Redis shows the commands of a script directly after its call.
	script  string
	callers []*Call
}

func newSampler(skipped []int) *sampler {
	return &sampler{Largest: map[string]Call{}, Scripts: map[string]bool{}, skipped: skipped, transactions: map[string]*Call{}}
}

// monitored is a line such as `+1.5 [0 127.0.0.1:5000] "get" "k"`.
type monitored struct {
	db     int
	client string
	words  [][]byte
}

func parseMonitored(line string) (m monitored, ok bool) {
	head, rest, ok := strings.Cut(line, `] "`)
	var at string
	if _, err := fmt.Sscanf(head, "%s [%d %s", &at, &m.db, &m.client); !ok || err != nil {
		return m, false
	}
	for rest = line[len(line)-len(rest)-1:]; strings.HasPrefix(rest, `"`); {
		quoted, err := strconv.QuotedPrefix(rest)
		if err != nil {
			return m, false
		}
		word, _ := strconv.Unquote(quoted) // QuotedPrefix has checked it
		m.words, rest = append(m.words, []byte(word)), strings.TrimPrefix(rest[len(quoted):], " ")
	}
	return m, true
}

func (s *sampler) take(line string) {
	m, ok := parseMonitored(line)
	if !ok {
		return
	}
	if m.client != "lua" {
		s.script, s.callers = "", nil
	} else if s.script != "" {
		s.Scripts[s.script] = true
	}
	c := redis.FindPublic(m.words[0])
	switch {
	case c == nil || !c.AcceptsArity(len(m.words)):
		return
	case c.Name == "multi":
		s.transactions[m.client] = &Call{Command: "exec"}
	case c.Name == "exec" || c.Name == "discard" || c.Name == "reset":
		delete(s.transactions, m.client)
		return
	}
	calls := append([]*Call{{Command: c.Name}}, s.callers...)
	if transaction := s.transactions[m.client]; transaction != nil {
		calls = append(calls, transaction)
	}
	if c.Name == "eval" || c.Name == "eval_ro" {
		s.script, s.callers = fmt.Sprintf("%x", sha1.Sum(m.words[1])), calls
	} else if runsScript(c) {
		s.script, s.callers = strings.ToLower(string(m.words[1])), calls
	}
	if slices.Contains(s.skipped, m.db) {
		return
	}
	keys, size := measure(c, m.words)
	truncated := strings.Contains(line, ` more bytes)"`) || strings.Contains(line, ` more arguments)"`) // see redis.Abbreviate
	for _, call := range calls {
		call.Keys, call.Bytes = call.Keys+keys, call.Bytes+size
		old := s.Largest[call.Command]
		s.Largest[call.Command] = Call{call.Command, max(old.Keys, call.Keys), max(old.Bytes, call.Bytes), old.Truncated || truncated}
	}
}

// measure counts the keys of a command, and each argument as a record of the longest key.
func measure(c *redis.Command, words [][]byte) (keys, size int64) {
	overhead := int64(0)
	c.EachUsedKey(words, func(key []byte) { keys, overhead = keys+1, max(overhead, recordOverhead(key)) })
	for _, word := range words {
		size += int64(len(word)) + overhead
		if c.Route == redis.ToTable || strings.HasPrefix(c.Name, "sort") && slices.Contains(word, '*') {
			keys = anyKeys
		}
	}
	return keys, size
}
