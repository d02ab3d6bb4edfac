package serversim

import (
	"maps"
	"slices"
	"time"

	"pegasus/netcore/resp"
)

// startCache adds a client that caches the strings of one table. It never reads a cached key again,
// so an entry whose invalidation was lost is still there at the end.
func startCache(w *world) {
	r := w.newRandom()
	c, table, cache := w.newClient("cache", r, reader), r.IntN(sharedTables), map[string]string{}
	mode := pick(r, []string{"client", "tracking", "on"}, []string{"client", "tracking", "on", "bcast"})
	if slices.Contains(mode, "bcast") {
		w.Counts["broadcast caches"]++
	}
	c.onConnect = func() bool {
		clear(cache)
		return c.use(table) && c.send(mode...)
	}
	c.onPush = func(push resp.Reply) {
		w.Counts["invalidations"]++
		if push.At(1).IsNull() {
			clear(cache)
		}
		for _, key := range push.At(1).Items {
			delete(cache, string(key.Text))
		}
	}
	w.spawn(&w.clients, func(r random) {
		for w.goesOn(r.between(0, w.think), draining) {
			key := w.history.sequence(pick(r, stringNames...))
			if _, cached := cache[key]; cached {
				c.do(table, "ping") // to read the pushes
			} else if value, result := c.do(table, "get", key); result == succeeded {
				cache[key] = string(value.Text)
			}
		}
	})
	w.cleanups = append(w.cleanups, c.hangUp)
	w.audits = append(w.audits, func() {
		w.sleep(time.Second)
		c.insist(table, "ping")
		auditor := w.newClient("auditor", r, writer)
		defer auditor.hangUp()
		for _, key := range slices.Sorted(maps.Keys(cache)) {
			if value := string(auditor.insist(table, "get", key).Text); value != cache[key] {
				w.fail("cache", "%s of %s is cached as %q with %v, and is %q", key, tableNames[table], cache[key], mode, value)
			}
		}
	})
}

// deliveryTime bounds the wait for a message or for the notification of an expiry.
const deliveryTime = 3 * time.Second

// startSubscriber adds a client that publishes messages and lets keys expire, and one that waits for
// the pushes. They are never repeated, and lost only through a disturbance.
func startSubscriber(w *world) {
	r := w.newRandom()
	publisher, subscriber, received := w.newClient("publisher", r, writer), w.newClient("subscriber", r, reader), map[string]bool{}
	subscriber.onConnect = func() bool {
		return subscriber.send("subscribe", "news") && subscriber.send("psubscribe", "__keyevent@*__:expired")
	}
	subscriber.onPush = func(push resp.Reply) {
		kind, text := string(push.At(0).Text), string(push.At(len(push.Items)-1).Text)
		if kind != "message" && kind != "pmessage" {
			return
		}
		if received[kind+text] && (kind == "message" || len(w.disturbances) == 0) {
			w.fail("once", "the %s %q arrives twice", kind, text)
		}
		received[kind+text] = true
		w.Counts[kind+"s"]++
	}
	w.spawn(&w.clients, func(r random) {
		defer publisher.hangUp()
		defer subscriber.hangUp()
		for w.goesOn(r.between(0, w.think), draining) {
			began, text := w.now(), w.unique()
			if !subscriber.connect() || !subscriber.send("ping") {
				continue
			}
			words, want := []string{"publish", "news", text}, "message"+text
			if r.oneIn(2) {
				words, want = []string{"set", text, "v", "px", "10"}, "pmessage"+text
			}
			if _, result := publisher.do(r.IntN(sharedTables), words...); result != succeeded {
				continue
			}
			for end := w.now() + deliveryTime; !received[want] && w.now() < end && subscriber.send("ping"); {
				w.sleep(50 * time.Millisecond)
			}
			if !received[want] && !w.mayFail(began, outage|shedding) && !w.disturbances.during(began, w.now(), reshaping) {
				w.fail("progress", "no push follows %v at %v", words, began)
			}
		}
	})
}
