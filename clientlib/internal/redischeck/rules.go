// Package redischeck finds the uses of a live Redis server that a cluster would not support.
//
// Gather collects facts and changes nothing in Redis. Assess compares them with the command table
// and the limits of package redis, and Conclude names the layout that they call for. The package
// knows neither clusters nor the shell.
package redischeck

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"pegasus/engine/redis"
)

// Level is the weight of a Finding.
type Level string

// The levels.
const (
	Problem Level = "problem" // it will fail
	Warning Level = "warning" // it may fail; the statistics are inconclusive
	Note    Level = "note"    // it concerns operators, not applications
)

// Finding is a use of Redis that needs attention.
type Finding struct {
	Level Level
	// Topic is one of command, layout, database, key, function, module and setting.
	Topic   string
	Subject string
	Text    string
}

// Table is the table of a database.
type Table struct {
	Name    string
	Missing bool
	Layout  string
}

// Target describes where the keys would go.
type Target struct {
	// Tables is empty if the user has named none. Skipped databases are in neither it nor Facts.
	Tables   map[int]Table
	MaxWrite int
}

type findings []Finding

func (all *findings) add(level Level, topic, subject, format string, args ...any) {
	*all = append(*all, Finding{level, topic, subject, fmt.Sprintf(format, args...)})
}

// Assess returns the findings, the gravest first.
func Assess(f *Facts, t Target) []Finding {
	var all findings
	for _, name := range slices.Sorted(maps.Keys(f.Commands)) {
		all.command(name, f.Commands[name])
	}
	all.layout(f, t)
	all.databases(f, t)
	all.keys(f)
	all.server(f)
	order := []Level{Problem, Warning, Note}
	slices.SortStableFunc(all, func(a, b Finding) int { return slices.Index(order, a.Level) - slices.Index(order, b.Level) })
	return all
}

// subcommandWord matches the subcommands in the note of a command that has only some.
var subcommandWord = regexp.MustCompile(`\b[A-Z][A-Z-]+\b`)

// supported returns the entry for a name in the statistics, such as "get" or "client|id", or nil.
func supported(name string) *redis.Command {
	name, sub, isSub := strings.Cut(name, "|")
	c := redis.FindPublic([]byte(name))
	if c != nil && isSub {
		if some := subcommandWord.FindAllString(c.Note, -1); len(some) > 0 && !slices.Contains(some, strings.ToUpper(sub)) {
			return nil
		}
	}
	return c
}

func shown(name string) string { return strings.ToUpper(strings.Replace(name, "|", " ", 1)) }

func (all *findings) command(name string, use Use) {
	switch c := supported(name); {
	case c == nil && use.Admin:
		all.add(Note, "command", shown(name), "this command for administrators is not supported; calls: %d", use.Calls)
	case c == nil && use.Data:
		all.add(Problem, "command", shown(name), "not supported; calls: %d", use.Calls)
	case c == nil:
		all.add(Warning, "command", shown(name), "not supported, but the caller may be a tool; calls: %d", use.Calls)
	case c.Write && c.Route == redis.ToTable:
		all.add(Note, "command", shown(name), "supported: %s", c.Note)
	}
}

func (all *findings) databases(f *Facts, t Target) {
	for _, db := range slices.Sorted(maps.Keys(t.Tables)) {
		if t.Tables[db].Missing {
			all.add(Problem, "database", fmt.Sprint(db), "the table %s does not exist", t.Tables[db].Name)
		}
	}
	for _, db := range slices.Sorted(maps.Keys(f.Keys)) {
		level := Problem
		if len(t.Tables) == 0 {
			level = Note
		}
		if _, named := t.Tables[db]; !named && (db > 0 || level == Problem) {
			all.add(level, "database", fmt.Sprint(db), "it needs a table of its own: pass --db %d=TABLE or --skip_db %d; keys: %d", db, db, f.Keys[db])
		}
	}
}

func (all *findings) keys(f *Facts) {
	for _, g := range f.Unfit {
		for _, key := range g.Examples {
			all.add(g.Level, "key", key, "%s", g.Why)
		}
		if more := g.Count - int64(len(g.Examples)); more > 0 {
			all.add(g.Level, "key", fmt.Sprintf("%d more", more), "%s", g.Why)
		}
	}
}

func (all *findings) server(f *Facts) {
	if f.Libraries > 0 {
		all.add(Note, "function", "libraries", "each table gets its own copy, so later changes must be made in each; libraries: %d", f.Libraries)
	}
	for _, name := range f.Modules {
		all.add(Note, "module", name, "modules are not supported; its commands and keys are listed if they are in use")
	}
	if f.Eviction != "" {
		all.add(Warning, "setting", "maxmemory-policy "+f.Eviction, "a table evicts nothing, so its keys need an expiry or a default_ttl; evicted keys: %d", f.Evicted)
	}
	if _, ok := redis.ParseEventClasses(f.Notifications); !ok {
		all.add(Warning, "setting", "notify-keyspace-events "+f.Notifications, "some of these classes are not supported")
	} else if f.Notifications != "" {
		all.add(Note, "setting", "notify-keyspace-events "+f.Notifications, "set %s on the table", redis.EnvNotifications)
	}
	if f.Cluster {
		all.add(Note, "setting", "cluster-enabled", "this is one node of a Redis Cluster: check each master")
	}
	if len(f.Commands) == 0 {
		all.add(Warning, "command", "all", "the server reports no command statistics, so commands were not checked")
	}
}
