package keystore

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"slices"

	"pegasus/engine"
)

func (in *inspection) checkStream() {
	s := in.k.Stream()
	in.checkEntries(s)
	in.checkGroups(s)
	in.k.meta = encodeStreamRecord(s.code)
}

// correct replaces the value of a record, which may be absent, if it is not the wanted value.
func (in *inspection) correct(raw, value, want []byte, problem string) {
	if !bytes.Equal(value, want) && in.found(problem) {
		in.put(raw, want)
	}
}

const wrongNodes = "the nodes differ from the entries"

// checkEntries derives the nodes and the counters from the entries.
func (in *inspection) checkEntries(s *Stream) {
	k := in.k
	all := startingWith(s.raw([]byte(streamMarkEntry)))
	if k.trimmed != nil && in.reclaiming {
		all.lower = k.raw(k.trimmed)
	}
	epoch := keyRange{s.entryKey(StreamID{}), successor(s.entryKey(StreamID{math.MaxUint64, math.MaxUint64}))}
	if k.trimmed != nil && bytes.Compare(k.raw(k.trimmed), epoch.lower) > 0 {
		epoch.lower = k.raw(k.trimmed)
	}
	var n int64
	var first StreamID
	var numbers []int64 // of the nodes that have entries
	var node streamNode
	size := len(s.entryKey(first))
	in.each(all, func(raw []byte, v engine.Value) {
		if len(raw) != size || !epoch.contains(raw) {
			in.discard(raw, "trimmed entries remain")
			return
		}
		e := decodeStreamEntry(streamIDOf(raw), v.User)
		if n++; n == 1 {
			first, numbers = e.ID, append(numbers, e.node)
		}
		if e.node > s.tailNumber {
			in.found(wrongNodes)
			s.tailNumber, s.tail = e.node, streamNode{}
		}
		switch current := numbers[len(numbers)-1]; {
		case e.node > current:
			in.checkNode(s, current, node, e.ID)
			numbers, node = append(numbers, e.node), streamNode{}
		case e.node < current && in.found(wrongNodes):
			value := streamCodec{}
			value.ints(&current)
			v.User = append(value.b, e.fields...)
			in.put(raw, v.User)
		}
		node = streamNode{live: node.live + 1, added: node.added + 1, filled: node.filled + int64(len(v.User)), last: e.ID}
		in.checkExpiry(raw, v)
	})
	if s.Last.Less(node.last) {
		in.found("entries lie beyond the last ID")
		s.Last = node.last
	}
	firstNode := s.tailNumber
	if n > 0 {
		firstNode = numbers[0]
		in.checkNode(s, numbers[len(numbers)-1], node, s.Last.Next())
	}
	if (n == 0 || numbers[len(numbers)-1] < s.tailNumber) && s.tail.live != 0 {
		in.found(wrongNodes)
		s.tail = streamNode{}
	}
	in.each(startingWith(s.raw([]byte(streamMarkNode))), func(raw []byte, _ engine.Value) {
		if len(raw) != len(s.nodeKey(0)) {
			in.discard(raw, wrongNodes)
			return
		}
		number := nodeNumberOf(raw)
		if _, used := slices.BinarySearch(numbers, number); !used || number == s.tailNumber {
			in.discard(raw, wrongNodes)
		}
	})
	if s.First != first || n > 0 && s.firstNode != firstNode {
		in.found("the head names the wrong first entry")
		s.First, s.firstNode = first, firstNode
	}
	s.Added = max(s.Added+max(n-s.Length, 0), n)
	in.setCount(n)
	s.Length = n
}

// checkNode compares a stored node with its entries. Its last ID may be that of a deleted entry
// before next, the first ID after the node.
func (in *inspection) checkNode(s *Stream, number int64, want streamNode, next StreamID) {
	have := s.node(number)
	if have.live == want.live && !have.last.Less(want.last) && (have.last.Less(next) || !want.last.Less(next)) {
		return
	}
	if in.found(wrongNodes) {
		s.setNode(number, want)
	}
}

func (in *inspection) checkGroups(s *Stream) {
	groups := s.AllGroups()
	used := map[int64]bool{}
	for _, g := range groups {
		if g.number >= s.nextGroup {
			in.found("the head misses a group")
			s.nextGroup = g.number + 1
		}
	}
	if int64(len(groups)) != s.GroupCount {
		in.found(fmt.Sprintf("the head counts %d groups, and there are %d", s.GroupCount, len(groups)))
		s.GroupCount = int64(len(groups))
	}
	for _, g := range groups {
		before := encodeStreamRecord(g.code)
		if used[g.number] { // two clusters have created a group each
			g.number, s.nextGroup = s.nextGroup, s.nextGroup+1
		}
		used[g.number] = true
		in.checkPending(g)
		in.correct(s.groupKey(g.Name), before, encodeStreamRecord(g.code), "a group differs from its consumers and pending entries")
	}
	members := startingWith(s.raw([]byte(streamMarkMembers)))
	in.walk(part{lower: members.lower, upper: members.upper}, func(raw []byte, _ engine.Value) bool {
		if rest := raw[len(members.lower):]; len(rest) <= 8 || !used[int64(binary.BigEndian.Uint64(rest))] {
			in.discard(raw, "records of a destroyed group remain")
		}
		return true
	})
}

// relinked is a pending entry whose links are being derived.
type relinked struct {
	Pending
	stored []byte
}

// checkPending derives the lists of a group and its consumers from the pending entries. It keeps
// only the last entry of each consumer in memory.
func (in *inspection) checkPending(g *Group) {
	const problem = "the lists of pending entries are broken"
	type consumer struct {
		Consumer
		stored []byte
		last   *relinked
	}
	consumers := map[string]*consumer{}
	all := startingWith(g.memberKey(streamMarkConsumer, nil))
	in.each(all, func(raw []byte, v engine.Value) {
		m := &consumer{stored: bytes.Clone(v.User)}
		m.code(readingCodec(v.User))
		m.PendingList = PendingList{}
		consumers[string(raw[len(all.lower):])] = m
	})
	finish := func(p *relinked) {
		if p != nil {
			in.correct(g.pendingKey(p.ID), p.stored, encodeStreamRecord(p.code), problem)
		}
	}
	link := func(list *PendingList, scope pendingScope, last, p *relinked) {
		list.Count, list.Last = list.Count+1, p.ID
		if last == nil {
			list.First = p.ID
		} else {
			last.next[scope], p.prev[scope] = p.ID, last.ID
		}
	}
	var last *relinked
	g.PendingList = PendingList{}
	size := len(g.pendingKey(StreamID{}))
	in.each(startingWith(g.memberKey(streamMarkPending, nil)), func(raw []byte, v engine.Value) {
		if len(raw) != size {
			in.discard(raw, problem)
			return
		}
		p := &relinked{Pending{ID: streamIDOf(raw)}, bytes.Clone(v.User)}
		p.code(readingCodec(p.stored))
		p.prev, p.next = [2]StreamID{}, [2]StreamID{}
		m := consumers[string(p.Consumer)]
		if m == nil {
			m = &consumer{Consumer: Consumer{Seen: p.Delivered, Active: p.Delivered}}
			consumers[string(p.Consumer)] = m
		}
		link(&g.PendingList, inGroup, last, p)
		link(&m.PendingList, inConsumer, m.last, p)
		finish(m.last)
		last, m.last = p, p
	})
	for _, name := range slices.Sorted(maps.Keys(consumers)) {
		m := consumers[name]
		finish(m.last)
		in.correct(g.memberKey(streamMarkConsumer, []byte(name)), m.stored, encodeStreamRecord(m.code), problem)
	}
	g.ConsumerCount = int64(len(consumers))
}
