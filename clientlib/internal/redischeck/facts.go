package redischeck

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"pegasus/clientlib/internal/redisconn"
	"pegasus/clientlib/internal/wholekey"
	"pegasus/netcore/resp"
)

// Facts describe a server and its use.
type Facts struct {
	Version string
	Cluster bool
	Replica bool
	// Commands has the commands that were called since the server's start or CONFIG RESETSTAT.
	Commands map[string]Use
	Keys     map[int]int64 // by database
	Sample   *Sample       // nil without Options.Monitor

	Scanned, Tagged int64 // keys; Tagged have a hash tag
	Unfit           []KeyGroup
	Sizes           Sizes

	Libraries     int64
	Scripts       int64 // cached scripts and functions
	Modules       []string
	Eviction      string // the policy, if the server can evict
	Evicted       int64
	Notifications string
}

// Use describes the use of a command.
type Use struct {
	Calls int64
	// Admin marks a command for administrators, and Data one that has keys or writes.
	Admin, Data bool
}

// Options configure Gather.
type Options struct {
	Skipped  []int // databases
	MaxWrite int
	// Rate limits the keys per second; 0: no limit.
	Rate int
	// Monitor is how long to sample the server's commands; 0: not at all.
	Monitor time.Duration
	// Done and All receive the progress, in keys.
	Done, All atomic.Int64
}

// Gather queries a server. It sends only commands that read.
func Gather(ctx context.Context, s *redisconn.Server, o *Options) (_ *Facts, err error) {
	// The sample comes first, so that the statistics include its calls.
	var sample *Sample
	if o.Monitor > 0 {
		if sample, err = monitor(ctx, s, o); err != nil {
			return nil, err
		}
	}
	c, err := s.Dial(ctx)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	f, err := describe(c)
	if err != nil {
		return nil, err
	}
	f.Sample = sample
	maps.DeleteFunc(f.Keys, func(db int, _ int64) bool { return slices.Contains(o.Skipped, db) })
	for _, keys := range f.Keys {
		o.All.Add(keys)
	}
	scan := keyScan{conn: c, facts: f, options: o}
	for _, db := range slices.Sorted(maps.Keys(f.Keys)) {
		err := scan.database(ctx, db)
		if ctx.Err() != nil { // it has closed the connection
			return nil, ctx.Err()
		} else if err != nil {
			return nil, err
		}
	}
	return f, nil
}

func describe(c *redisconn.Conn) (*Facts, error) {
	reply, err := c.Do(wholekey.Words("INFO", "all"))
	if err != nil {
		return nil, err
	}
	f := parseFacts(reply)
	for name, use := range f.Commands {
		r, err := c.Do(wholekey.Words("COMMAND", "INFO", name))
		if err != nil && !r.IsError() {
			return nil, err
		}
		const flagsAt, firstKeyAt = 2, 3
		entry := r.At(0)
		has := func(flag string) bool {
			return slices.ContainsFunc(entry.At(flagsAt).Items, func(r resp.Reply) bool { return string(r.Text) == flag })
		}
		use.Admin = has("admin")
		use.Data = entry.Count() == 0 || has("write") || has("movablekeys") || entry.At(firstKeyAt).Int() > 0
		f.Commands[name] = use
	}
	f.Notifications, err = c.Setting("notify-keyspace-events")
	return f, err
}

// parseFacts parses the reply to INFO.
func parseFacts(reply resp.Reply) *Facts {
	info := redisconn.ParseInfo(reply)
	number := func(name string) int64 {
		n, _ := strconv.ParseInt(info[name], 10, 64) // older releases lack some fields
		return n
	}
	f := &Facts{
		Version: info["redis_version"], Cluster: info["cluster_enabled"] == "1", Commands: map[string]Use{}, Keys: redisconn.Keyspace(info),
		Libraries: number("number_of_libraries"), Evicted: number("evicted_keys"),
		Replica: info["role"] == "slave", Scripts: number("number_of_cached_scripts") + number("number_of_functions"),
	}
	if policy := info["maxmemory_policy"]; number("maxmemory") > 0 && policy != "noeviction" {
		f.Eviction = policy
	}
	for field, value := range info {
		var calls int64
		if name, ok := strings.CutPrefix(field, "cmdstat_"); ok {
			_, _ = fmt.Sscanf(value, "calls=%d", &calls)
			if calls > 0 { // otherwise Redis has rejected them all
				f.Commands[strings.ToLower(name)] = Use{Calls: calls}
			}
		}
	}
	for line := range strings.Lines(string(reply.Text)) { // the field is repeated
		if rest, ok := strings.CutPrefix(line, "module:name="); ok {
			name, _, _ := strings.Cut(rest, ",")
			f.Modules = append(f.Modules, name)
		}
	}
	return f
}
