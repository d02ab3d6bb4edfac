package inspect

import "pegasus/shard/internal/observability/slowlog"

// SlowCommand is an entry of the slow log that a Redis command has caused.
type SlowCommand struct {
	// ID is the time of the reply in Unix microseconds, raised if the server has used that ID.
	ID    int64    `thrift:"1"`
	Nanos int64    `thrift:"2"`
	Words []string `thrift:"3"`
	// Table, Allowed and Original form the access.Table that decides who may see the entry.
	Table    string   `thrift:"4"`
	Allowed  []string `thrift:"5,opt"`
	Original string   `thrift:"6,opt"`
}

func slowCommands(log *slowlog.Log) (found []SlowCommand) {
	entries, _ := log.Newest(slowlog.Kept)
	for i := range entries {
		if e := &entries[i]; len(e.Command) > 0 && !e.Traced {
			found = append(found, SlowCommand{ID: e.ID, Nanos: e.Total, Words: e.Command, Table: e.Table, Allowed: e.Allowed, Original: e.Original})
		}
	}
	return found
}
