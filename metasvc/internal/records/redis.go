package records

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"pegasus/engine/redis/keystore"
	"pegasus/metasvc/console"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

// The primary decodes Redis keys, as it does for the Redis port, which need not be enabled.

// commandError is an error reply.
type commandError string

func (e commandError) Error() string { return string(e) }

// evaluate runs a read command in the partition that has a hash.
func (r *reader) evaluate(hash uint64, hashKey []byte, words ...[]byte) (resp.Reply, error) {
	req := proto.RedisRequest{HashKey: hashKey, Commands: resp.AppendCommand(nil, words...)}
	result, err := r.call(proto.CodeRedisRead, hash, req.AppendArgs(nil))
	if err != nil {
		return resp.Reply{}, err
	}
	return decodeReply(result)
}

// decodeReply returns the reply to a Redis command. An error reply is a commandError.
func decodeReply(result []byte) (resp.Reply, error) {
	var m proto.ReadResponse
	if err := m.DecodeResult(result); err != nil {
		return resp.Reply{}, err
	}
	if m.Error != proto.StorageOK {
		return resp.Reply{}, fmt.Errorf("the command failed with storage status %v", m.Error)
	}
	answer, err := resp.Decode(m.Value)
	if answer.IsError() {
		return resp.Reply{}, commandError(answer.Text)
	}
	return answer, err
}

// command runs a read command on a key.
func (r *reader) command(name string, key []byte, args ...string) (resp.Reply, error) {
	words := [][]byte{[]byte(name), key}
	for _, a := range args {
		words = append(words, []byte(a))
	}
	hashKey := r.table.Layout.HashKey(key)
	return r.evaluate(proto.KeyHash(hashKey), hashKey, words...)
}

// redisKeys lists the keys that match the pattern. Its cursor is a partition and a raw key.
func (r *reader) redisKeys() error {
	r.page.Type = "keys"
	parts, part, from := r.table.Partitions, r.number, r.position
	for ; part < len(parts); part++ {
		for more := !parts[part].Unborn; more; more = len(from) > 0 {
			if moved := part != r.number || !bytes.Equal(from, r.position); moved && r.searchedEnough() {
				r.continueAt(part, from)
				return nil
			}
			// The count bounds the keys that are examined, so a search takes a whole page per step.
			count := pageRows
			if len(r.match) == 0 {
				count -= len(r.page.Rows)
			}
			found, err := r.evaluate(uint64(part), nil, []byte(keystore.KeyScan), from, []byte(strconv.Itoa(count)), r.match, nil)
			if err != nil {
				return err
			}
			for i := 1; i < len(found.Items); i++ {
				key := found.Items[i].Text
				kind, err := r.command("type", key)
				if err != nil {
					return err
				}
				r.add(console.Record{Key: r.linked(key, key), Label: string(kind.Text)})
			}
			from = found.At(0).Text
		}
	}
	return nil
}

// collection is a Redis type with elements.
type collection struct {
	length string // the command that counts the elements
	list   func(*reader) error
	// element returns the value of reader.element, nil if there is none.
	element func(*reader) ([]byte, error)
}

var collections = map[keystore.Kind]collection{
	keystore.KindHash:   {"hlen", (*reader).hashFields, valueBy("hget")},
	keystore.KindList:   {"llen", (*reader).listElements, valueBy("lindex")},
	keystore.KindSet:    {"scard", (*reader).setMembers, memberBy("sismember")},
	keystore.KindSorted: {"zcard", (*reader).sortedMembers, memberBy("zscore")},
	keystore.KindStream: {"xlen", (*reader).streamEntries, (*reader).streamValue},
}

// redisKey shows a string, a page of elements, or one element.
func (r *reader) redisKey() error {
	kind, err := r.command("type", r.key)
	if r.page.Type = string(kind.Text); err != nil || r.page.Type == "none" {
		return err
	}
	ttl, err := r.command("pttl", r.key)
	if err != nil {
		return err
	}
	if ms := ttl.Int(); ms >= 0 {
		r.page.Expires = r.table.At + ms
	}
	as, _ := keystore.KindNamed(r.page.Type)
	c, isCollection := collections[as]
	var value []byte
	switch {
	case !isCollection:
		return invalidIfRefused(r.redisString())
	case r.element != nil:
		value, err = c.element(r)
	default:
		// A hash that native clients wrote may be too large to count, and can still be listed.
		if length, err := r.command(c.length, r.key); err == nil {
			r.page.Length = length.Int()
		} else if !errors.As(err, new(commandError)) {
			return err
		}
		return invalidIfRefused(c.list(r))
	}
	if value == nil {
		r.page.Type = "none"
	} else {
		r.showValue(value)
	}
	return invalidIfRefused(err)
}

// redisString shows the part of a string that starts at the cursor. It reads no more, because a
// string may be larger than a reply.
func (r *reader) redisString() error {
	length, err := r.command("strlen", r.key)
	if err != nil {
		return err
	}
	from := min(r.number, int(length.Int()))
	part, err := r.command("getrange", r.key, strconv.Itoa(from), strconv.Itoa(from+chunkBytes))
	if err != nil {
		return err
	}
	shown := excerpt(part.Text, 0, chunkBytes)
	shown.From, shown.To, shown.Size = from, from+shown.To, int(length.Int())
	r.showExcerpt(shown)
	return nil
}

// invalidIfRefused marks an error reply, which a malformed element or cursor causes, as permanent.
func invalidIfRefused(err error) error {
	if errors.As(err, new(commandError)) {
		return fmt.Errorf("%w: %w", ErrQuery, err)
	}
	return err
}

func valueBy(command string) func(*reader) ([]byte, error) {
	return func(r *reader) ([]byte, error) {
		value, err := r.command(command, r.key, string(r.element))
		return value.Text, err
	}
}

// memberBy returns the member itself if a command finds it.
func memberBy(command string) func(*reader) ([]byte, error) {
	return func(r *reader) ([]byte, error) {
		found, err := r.command(command, r.key, string(r.element))
		if found.Text == nil || r.page.Type == "set" && found.Int() == 0 {
			return nil, err
		}
		return r.element, err
	}
}

func (r *reader) hashFields() error {
	return r.byName("hscan", 2, func(e []resp.Reply) console.Record {
		return console.Record{Name: preview(e[0].Text), Value: r.linked(e[1].Text, e[0].Text)}
	})
}

func (r *reader) setMembers() error {
	return r.byName("sscan", 1, func(e []resp.Reply) console.Record {
		return console.Record{Value: r.linked(e[0].Text, e[0].Text)}
	})
}

// byName lists elements of width items each, in the order of their names. Its cursor is a position
// of the scan. One step of a scan returns at least a page, unless the key ends.
func (r *reader) byName(command string, width int, row func([]resp.Reply) console.Record) error {
	cursor := keystore.FirstCursor
	if len(r.position) > 0 {
		cursor = string(r.position)
	}
	step, err := r.command(command, r.key, cursor)
	if err != nil {
		return err
	}
	items, next := step.At(1).Items, step.At(0).Text
	for i := 0; i+width <= len(items); i += width {
		if r.full() {
			next = append([]byte{keystore.CursorMark}, items[i-width].Text...)
			break
		}
		r.add(row(items[i : i+width]))
	}
	if string(next) != keystore.FirstCursor {
		r.continueAt(0, next)
	}
	return nil
}

func (r *reader) listElements() error {
	return r.byRank("lrange", nil, func(rank int, e []resp.Reply) console.Record {
		index := strconv.Itoa(rank)
		return console.Record{Label: index, Value: r.linked(e[0].Text, []byte(index))}
	})
}

func (r *reader) sortedMembers() error {
	return r.byRank("zrange", []string{"withscores"}, func(_ int, e []resp.Reply) console.Record {
		return console.Record{Label: string(e[1].Text), Value: r.linked(e[0].Text, e[0].Text)}
	})
}

// byRank lists elements by position; each option adds an item to them. Its cursor is a rank.
func (r *reader) byRank(command string, options []string, row func(int, []resp.Reply) console.Record) error {
	width := 1 + len(options)
	for rank := r.number; ; {
		bounds := []string{strconv.Itoa(rank), strconv.Itoa(rank + batchRows - 1)}
		batch, err := r.command(command, r.key, append(bounds, options...)...)
		for i := 0; i+width <= len(batch.Items); i, rank = i+width, rank+1 {
			if r.full() {
				r.continueAt(rank, nil)
				return nil
			}
			r.add(row(rank, batch.Items[i:i+width]))
		}
		if err != nil || len(batch.Items) < batchRows*width {
			return err
		}
	}
}

// streamEntries lists a row for each field of each entry. Its cursor is a field's index and an ID.
func (r *reader) streamEntries() error {
	from := "-"
	if len(r.position) > 0 {
		from = string(r.position)
	}
	for {
		batch, err := r.command("xrange", r.key, from, "+", "count", strconv.Itoa(batchRows))
		for _, entry := range batch.Items {
			id, fields, first := entry.At(0).Text, entry.At(1).Items, 0
			if bytes.Equal(id, r.position) {
				first = r.number
			}
			for i := first; i < len(fields)/2; i++ {
				if r.full() {
					r.continueAt(i, id)
					return nil
				}
				value := r.linked(fields[2*i+1].Text, fmt.Appendf(nil, "%s/%d", id, i))
				r.add(console.Record{Label: string(id), Name: preview(fields[2*i].Text), Value: value})
			}
			from = "(" + string(id)
		}
		if err != nil || len(batch.Items) < batchRows || from == "("+keystore.MaxStreamID.String() { // it has no successor
			return err
		}
	}
}

// streamValue returns the value of the element ID/INDEX.
func (r *reader) streamValue() ([]byte, error) {
	id, index, _ := strings.Cut(string(r.element), "/")
	i, err := strconv.ParseUint(index, 10, 30)
	if err != nil {
		return nil, fmt.Errorf("%w: an element of a stream is ID/INDEX", ErrQuery)
	}
	entries, err := r.command("xrange", r.key, id, id, "count", "1")
	return entries.At(0).At(1).At(2*int(i) + 1).Text, err
}
