package state

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"pegasus/netcore/proto"
)

// maxDatabases bounds the list, which every replica server is sent.
const maxDatabases = 4096

// Databases is the cluster's list of Redis databases, which every replica server follows.
type Databases struct {
	// Tables has the table of each number, which need not exist. While it is empty, each server
	// uses its own redis.tables. It is replaced as a whole, so it may be shared.
	Tables []string `thrift:"1"`
	// Pinned says that an operator has set the list. Configuration files can then only extend it.
	Pinned bool `thrift:"2,opt"`
}

// Databases returns the list of Redis databases.
func (s *State) Databases() Databases { return s.databases }

// Includes reports whether the list gives each table of another list the same number.
func (d Databases) Includes(tables []string) bool {
	return len(tables) <= len(d.Tables) && slices.Equal(tables, d.Tables[:len(tables)])
}

// DatabasesFrom returns the list that results from the redis.tables of some servers. If those are
// all servers with a Redis port and have one list, it replaces a list that is not pinned.
// Otherwise the files can only append tables, and only if no number changes its meaning.
func (s *State) DatabasesFrom(files [][]string, allServers bool) []string {
	current := s.databases
	if len(files) == 0 {
		return current.Tables
	}
	differs := func(file []string) bool { return !slices.Equal(file, files[0]) }
	if allServers && !current.Pinned && !slices.ContainsFunc(files, differs) {
		return files[0]
	}
	longest, shortest := current, maxDatabases
	for _, file := range files {
		shortest = min(shortest, len(file))
		switch next := (Databases{Tables: file}); {
		case longest.Includes(file), !next.Includes(current.Tables):
		case next.Includes(longest.Tables):
			longest = next
		default:
			return current.Tables // two files give a new number to different tables
		}
	}
	numbered := func(name string) bool {
		a := s.names[name]
		return a != nil && a.Info.RedisNumbered()
	}
	first := len(current.Tables)
	if first == 0 {
		first = shortest
	}
	for i := first; i < len(longest.Tables); i++ {
		table, byName := longest.Tables[i], "db"+strconv.Itoa(i)
		if table != byName && (numbered(byName) || numbered(table)) {
			return current.Tables
		}
	}
	return longest.Tables
}

// SetDatabases replaces the list of Redis databases.
type SetDatabases struct {
	Tables []string `thrift:"1"`
	// Pin marks an operator's command. Without it, the list was derived from configuration files,
	// and is void unless From is still the list in force.
	Pin  bool      `thrift:"2,opt"`
	From Databases `thrift:"3"`
}

func (c *SetDatabases) check(s *State) (Result, bool) {
	refuse := func(format string, args ...any) (Result, bool) {
		return Result{Err: proto.ErrInvalidParameters, Hint: fmt.Sprintf(format, args...)}, true
	}
	if len(c.Tables) == 0 || len(c.Tables) > maxDatabases {
		return refuse("want 1 to %d tables", maxDatabases)
	}
	seen := make(map[string]bool, len(c.Tables))
	for _, table := range c.Tables {
		if table == "" || len(table) > MaxNameLen {
			return refuse("want table names of 1 to %d bytes", MaxNameLen)
		}
		if seen[table] {
			return refuse("table %s is named twice", proto.Printable(table))
		}
		seen[table] = true
	}
	current := s.databases
	if !c.Pin && (c.From.Pinned != current.Pinned || !slices.Equal(c.From.Tables, current.Tables)) {
		return Result{Err: proto.ErrInvalidVersion}, true
	}
	return Result{}, slices.Equal(c.Tables, current.Tables) && (current.Pinned || !c.Pin)
}

func (c *SetDatabases) apply(s *State, _ *Delta) Result {
	s.revision++
	s.databases = Databases{Tables: c.Tables, Pinned: c.Pin || s.databases.Pinned}
	return Result{}
}

func (c *SetDatabases) tell(*State, *Delta) (kind, text string) {
	if c.Pin {
		return "config", "an operator set the tables of the Redis databases to " + strings.Join(c.Tables, ", ")
	}
	return "config", fmt.Sprintf("the configuration of the servers changed the tables of the Redis databases from %s to %s",
		cmp.Or(strings.Join(c.From.Tables, ", "), "none"), strings.Join(c.Tables, ", "))
}
