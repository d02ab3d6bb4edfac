package tracking

import (
	"cmp"
	"container/heap"
	"container/list"
	"slices"

	"pegasus/netcore/proto"
	"pegasus/shard/internal/limits/membudget"
)

// Estimated bytes of a tracked key besides its name, and of each of its readers.
const (
	keyBytes    = 224
	readerBytes = 32
)

// maxReaders bounds the time to add a reader to a key.
const maxReaders = 16 << 10

// reader is a connection that has read a key.
type reader struct{ subscription, client int64 }

func readerOf(t proto.Tracker) reader { return reader{t.Subscription, t.Client} }

func (r reader) compare(other reader) int {
	return cmp.Or(cmp.Compare(r.subscription, other.subscription), cmp.Compare(r.client, other.client))
}

// key is a key that a cache may hold.
type key struct {
	name     string
	readers  []reader // sorted
	deadline int64    // Unix milliseconds at which it changes by itself; 0: never
	position int      // in keySet.expiring, if it has a deadline
	age      *list.Element
}

// keySet holds the tracked keys of a partition.
type keySet struct {
	memory   membudget.Account
	byName   map[string]*key
	byAge    list.List // of *key, least recently read first
	expiring deadlines
}

// add records a reader, unless that is the zero value, and a deadline, unless it is 0. It returns
// false, and changes nothing, if there is no room.
func (s *keySet) add(name []byte, r reader, deadline int64) bool {
	k, bytes := s.byName[string(name)], 0
	fresh := k == nil
	if fresh {
		k, bytes = &key{name: string(name)}, keyBytes+len(name)
	}
	at, known := slices.BinarySearchFunc(k.readers, r, reader.compare)
	joins := !known && r != reader{}
	if joins {
		bytes += readerBytes
	}
	if joins && len(k.readers) == maxReaders || bytes > 0 && !s.memory.Reserve(bytes) {
		return false
	}
	if joins {
		k.readers = slices.Insert(k.readers, at, r)
	}
	if fresh {
		if s.byName == nil {
			s.byName = map[string]*key{}
		}
		s.byName[k.name], k.age = k, s.byAge.PushBack(k)
	} else {
		s.byAge.MoveToBack(k.age)
	}
	switch {
	case deadline == 0:
	case k.deadline == 0:
		k.deadline = deadline
		heap.Push(&s.expiring, k)
	case deadline < k.deadline:
		k.deadline = deadline
		heap.Fix(&s.expiring, k.position)
	}
	return true
}

func (s *keySet) remove(k *key) {
	delete(s.byName, k.name)
	s.byAge.Remove(k.age)
	if k.deadline != 0 {
		heap.Remove(&s.expiring, k.position)
	}
	s.memory.Release(keyBytes + len(k.name) + readerBytes*len(k.readers))
}

// oldest returns the least recently read key, or nil.
func (s *keySet) oldest() *key {
	if first := s.byAge.Front(); first != nil {
		return first.Value.(*key)
	}
	return nil
}

// expired returns a key whose deadline has come, or nil.
func (s *keySet) expired(nowMillis int64) *key {
	if len(s.expiring) > 0 && s.expiring[0].deadline <= nowMillis {
		return s.expiring[0]
	}
	return nil
}

func (s *keySet) clear() {
	s.memory.Clear()
	s.byName, s.expiring = nil, nil
	s.byAge.Init()
}

// deadlines implements heap.Interface.
type deadlines []*key

func (d deadlines) Len() int           { return len(d) }
func (d deadlines) Less(i, j int) bool { return d[i].deadline < d[j].deadline }

func (d deadlines) Swap(i, j int) {
	d[i], d[j] = d[j], d[i]
	d[i].position, d[j].position = i, j
}

func (d *deadlines) Push(k any) {
	k.(*key).position = len(*d)
	*d = append(*d, k.(*key))
}

func (d *deadlines) Pop() any {
	last := len(*d) - 1
	k := (*d)[last]
	(*d)[last], *d = nil, (*d)[:last]
	return k
}
