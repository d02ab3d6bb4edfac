package redischeck

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"pegasus/clientlib/internal/redisconn"
	"pegasus/clientlib/internal/wholekey"
	"pegasus/engine/redis"
	"pegasus/engine/redis/keystore"
)

// Sample summarizes the commands that MONITOR has shown. Unlike the statistics, they have keys.
type Sample struct {
	// Calls counts the commands by name.
	Calls    map[string]int64
	Refusals []Refusal
}

// Refusal counts the calls of a command in one database that the spread layout would refuse.
type Refusal struct {
	Command string
	DB      int
	Why     string
	Count   int64
	Example string // of the first call; it has names, but no values
}

// The uses that only the single layout allows, as the end of a sentence about a call.
const (
	usesUndeclaredKey = "uses a key whose hash tag it has not declared"
	usesWholeTable    = "contains a command on the whole table"
	blocksAcrossTags  = "blocks on keys of several hash tags"
	sortsByOtherTags  = "has a BY or GET pattern outside the hash tag of its key"
)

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

// sampler applies the rules of the spread layout to the output of MONITOR.
type sampler struct {
	Sample
	skipped []int
	// transactions has the clients between MULTI and its end, and whether a refusal was counted.
	transactions map[string]bool
	script       script
}

// script is the script whose commands follow. Redis shows them directly after its call.
type script struct {
	command string // empty if there is none, or its refusal was counted
	tags    []string
}

func newSampler(skipped []int) *sampler {
	return &sampler{Sample: Sample{Calls: map[string]int64{}}, skipped: skipped, transactions: map[string]bool{}}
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
	inScript := m.client == "lua"
	if !inScript {
		s.script = script{}
	}
	c := redis.FindPublic(m.words[0])
	switch {
	case c == nil || !c.AcceptsArity(len(m.words)):
		return
	case c.Name == "multi":
		s.transactions[m.client] = false
	case c.Name == "exec" || c.Name == "discard" || c.Name == "reset":
		delete(s.transactions, m.client)
	}
	if slices.Contains(s.skipped, m.db) {
		return
	}
	s.Calls[c.Name]++
	if pattern := foreignPattern(c, m.words); pattern != nil {
		s.refuse(c.Name, m.db, sortsByOtherTags, fmt.Sprintf("%.100q", pattern))
	}
	if inScript {
		s.takeOfScript(c, &m)
	} else {
		s.takeOfClient(c, &m)
	}
}

func (s *sampler) takeOfClient(c *redis.Command, m *monitored) {
	switch counted, inTransaction := s.transactions[m.client]; {
	case runsScript(c):
		s.script.command = c.Name
		for _, key := range keysOf(c, m.words) {
			s.script.tags = append(s.script.tags, string(keystore.HashKey(key)))
		}
	case inTransaction && !counted && c.Route == redis.ToTable:
		s.transactions[m.client] = true
		s.refuse("exec", m.db, usesWholeTable, shown(c.Name))
	case !inTransaction && waitsForAnyKey(c) && c.Blocks(m.words):
		keys := keysOf(c, m.words)
		if i := slices.IndexFunc(keys, func(key []byte) bool { return !sameTag(key, keys[0]) }); i > 0 {
			s.refuse(c.Name, m.db, blocksAcrossTags, fmt.Sprintf("%.100q and %.100q", keys[0], keys[i]))
		}
	}
}

func (s *sampler) takeOfScript(c *redis.Command, m *monitored) {
	if s.script.command == "" {
		return
	}
	if c.Route == redis.ToTable {
		s.refuse(s.script.command, m.db, usesWholeTable, shown(c.Name))
		s.script = script{}
		return
	}
	for _, key := range keysOf(c, m.words) {
		switch tag := string(keystore.HashKey(key)); {
		case len(s.script.tags) == 0: // a script without declared keys may use one hash tag
			s.script.tags = []string{tag}
		case !slices.Contains(s.script.tags, tag):
			s.refuse(s.script.command, m.db, usesUndeclaredKey, fmt.Sprintf("%.100q", key))
			s.script = script{}
			return
		}
	}
}

func (s *sampler) refuse(command string, db int, why, example string) {
	i := slices.IndexFunc(s.Refusals, func(r Refusal) bool { return r.Command == command && r.DB == db && r.Why == why })
	if i < 0 {
		i, s.Refusals = len(s.Refusals), append(s.Refusals, Refusal{Command: command, DB: db, Why: why, Example: example})
	}
	s.Refusals[i].Count++
}

func keysOf(c *redis.Command, words [][]byte) (keys [][]byte) {
	c.EachKey(words, func(i int) bool {
		keys = append(keys, words[i])
		return true
	})
	return keys
}

func sameTag(a, b []byte) bool { return bytes.Equal(keystore.HashKey(a), keystore.HashKey(b)) }

// foreignPattern returns a pattern of SORT that may name keys of another hash tag, or nil.
func foreignPattern(c *redis.Command, words [][]byte) []byte {
	for i := 2; sorts(c) && i+1 < len(words); i++ {
		switch strings.ToLower(string(words[i])) {
		case "store":
			i++
		case "by", "get":
			i++
			prefix, _, starred := bytes.Cut(words[i], []byte("*"))
			if tagged := len(keystore.HashKey(prefix)) < len(prefix); starred && !(tagged && sameTag(prefix, words[1])) {
				return words[i]
			}
		}
	}
	return nil
}
