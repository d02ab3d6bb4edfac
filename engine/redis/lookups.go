package redis

import (
	"slices"

	"pegasus/engine/redis/keystore"
)

// Inspected is implemented by the reads of NewRead.
type Inspected interface {
	Excerpt() []string
	Lookups() *keystore.Lookups
}

func (r *read) Excerpt() []string { return Excerpt(r.request.Commands, r.request.Together) }

func (r *read) Lookups() *keystore.Lookups { return r.work.Lookups() }

// readingWrites are the write commands whose keys count for the hit rate.
var readingWrites = []string{"getdel", "getex", "getset"}

// countsLookups reports whether the keys that a command opens count for the hit rate.
func (c *Command) countsLookups(words [][]byte) bool {
	if c.Writes(words) {
		return slices.Contains(readingWrites, c.Name)
	}
	return c.Route == ToKeys && c.Group != "" && c.Group != ScriptGroup && c.Name != "memory"
}
