package redis

import (
	"bytes"

	"pegasus/engine/watch"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

// Watched is the internal command behind WATCH. With a key, it begins a watch and replies with a
// token. In a transaction it has the key and the token, and aborts if the key was modified.
const Watched = "watched"

// watchState is the watch that a read has begun before its evaluation.
type watchState struct {
	watchBegun  bool
	watchSerial uint64 // 0: the key already counts as modified
}

var watchedPrefix = []byte("*2\r\n$7\r\n" + Watched + "\r\n")

// beginWatch begins the watch of a read that is a Watched. It runs on the event loop, before the
// read takes a snapshot, so that every write is either in that snapshot or ends the watch.
func (w *Work) beginWatch(req *proto.RedisRequest) {
	rest, ok := bytes.CutPrefix(req.Commands, watchedPrefix)
	if !ok {
		return
	}
	name, _, _ := resp.Cut(rest)
	w.watchBegun = true
	// The client's next read may not see a write that is in flight.
	if key := watch.KeyOf(name.Text); !w.Env.Watches.InFlight(key) {
		w.watchSerial = w.Env.Watches.Add(key, w.Now())
	}
}

func watched(c *call) {
	name, serial := c.words[1], c.watchSerial
	if !c.watchBegun {
		serial = c.Env.Watches.Add(watch.KeyOf(name), c.Now())
	}
	c.Out.Bulk(c.WatchToken(name, serial))
}
