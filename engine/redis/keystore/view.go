package keystore

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strconv"

	"pegasus/engine"
	"pegasus/netcore/proto"
)

// Content says which part of a Redis key a record holds.
type Content uint8

// The contents of records.
const (
	ContentInternal Content = iota // an index, a script or other bookkeeping
	ContentString
	ContentHead
	ContentElement // a field or member
	ContentListItem
	ContentStreamEntry
	ContentChunk // a part of a string
)

// View is a record as a tool shows it. Its slices may alias the record.
type View struct {
	Key     []byte // nil for a script or an entry of the due index
	Content Content
	// Element is a field, a member, or the text of a list position, a stream ID or a chunk's offset.
	Element []byte
}

// View interprets the key of a record. ok is false if Redis commands never read it. A single record
// does not show whether its generation is the current one.
func (l Layout) View(hash, sort []byte) (v View, ok bool) {
	name, home, ok := l.locate(hash, sort)
	if role, _, _ := RoleOf(hash, sort); !ok || role == RoleDue {
		return View{}, role == RoleDue || role == RoleScript
	}
	v.Key = name
	const numberLen, idLen = 8, 16
	switch generation := len(markGeneration) + numberLen; {
	case len(home) == 0:
		v.Content = ContentString
	case string(home) == markHead:
		v.Content = ContentHead
	case bytes.HasPrefix(home, []byte(markGeneration)) && len(home) > generation:
		home = home[generation:]
		fallthrough
	default:
		position, isItem := bytes.CutPrefix(home, []byte(markList))
		offset, isChunk := chunkOffset(home)
		switch {
		case isChunk:
			v.Content, v.Element = ContentChunk, strconv.AppendInt(nil, offset, 10)
		case roleInKey(home) == RoleElement:
			v.Content, v.Element = ContentElement, bytes.TrimPrefix(home, []byte(markName))
		case isItem && len(position) == numberLen:
			v.Content, v.Element = ContentListItem, strconv.AppendInt(nil, int64(binary.BigEndian.Uint64(position)^1<<63), 10)
		case isItem && len(position) == 2*numberLen:
			place, _ := parseListPlace(position)
			v.Content, v.Element = ContentListItem, place.appendTo(nil)
		case bytes.HasPrefix(home, []byte(markStream+streamMarkEntry)) && len(home) > idLen:
			v.Content, v.Element = ContentStreamEntry, streamIDOf(home).AppendTo(nil)
		}
	}
	return v, true
}

// HeadKind returns the type in the value of a head. It is KindNone for a deleted key.
func HeadKind(value []byte) Kind { return parseHead(value).kind }

// HeadChunks returns the lengths of a string and of its chunks, given the value of its head.
func HeadChunks(value []byte) (length, chunk int64) {
	h := parseHead(value)
	return h.size, h.chunk
}

// EntryFields returns the fields and values in the value of a stream entry.
func EntryFields(value []byte) [][]byte {
	var node uint64
	c := readingCodec(value)
	c.uint(&node)
	return slices.Collect(Entry{fields: c.b}.Fields())
}

// Range returns the hash key and the range of sort keys that hold a Redis key. A nil stop is the
// end of the hash key, and the range then includes other keys.
func (l Layout) Range(name []byte) (hash, start, stop []byte) {
	hash = l.HashKey(name)
	_, start, _ = engine.SplitKey(AppendStringKey(nil, hash, name))
	if len(start) > 0 {
		stop = engine.AppendNext(nil, start)
	}
	return hash, start, stop
}

// Uses reports whether the layout stores Redis keys under a hash key.
func (l Layout) Uses(hash []byte) bool {
	switch {
	case l.Single:
		return bytes.Equal(hash, singleKey)
	case l.BySlot:
		return bytes.Equal(hash, slotKeys()[slotOfHash(proto.KeyHash(hash))].text)
	}
	return true
}
