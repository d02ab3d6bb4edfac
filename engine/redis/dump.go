package redis

import (
	"bytes"
	"errors"
	"fmt"

	"pegasus/engine/redis/keystore"
	"pegasus/engine/redis/rdb"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

func init() {
	register([]Command{
		{Name: "dump", Arity: 2, Cost: LinearRead, Keys: one, Group: "keys", run: dump, Note: "in the oldest format that can hold the value"},
		{
			Name: "restore", Arity: -4, Cost: Linear, Write: true, writeOnly: true, Keys: one, Points: PointInPayload, Group: "keys", run: restore,
			Note: "IDLETIME and FREQ have no effect",
		},
	})
}

func dump(c *call) {
	e := rdb.Encoder{Body: new(bytes.Buffer), Newest: rdb.Newest}
	exists := false
	err := c.ReadAll(c.words[1], func(p *keystore.Piece) bool {
		if p.Kind == keystore.KindString && p.Extended {
			if p.First { // the head has the length, before the zeros are spelled out
				c.ChargeReply(len(c.Out.B) + int(c.Open(p.Key).Str().Len()))
			}
			c.Charge(int(p.StringLength()) / keystore.BytesPerUnit)
		}
		_ = e.Add(p) // a bytes.Buffer does not fail
		exists = p.Kind != keystore.KindNone
		c.ChargeReply(len(c.Out.B) + int(e.Size()))
		return true
	})
	switch {
	case err != nil:
		c.fail("ERR " + err.Error())
		return
	case !exists:
		c.Out.Null()
		return
	}
	v, err := e.Value()
	if err != nil {
		c.fail("ERR the key cannot be dumped: " + err.Error())
		return
	}
	c.Charge(int(v.PayloadSize()) / checksumBytesPerUnit)
	out := bytes.NewBuffer(fmt.Appendf(c.Out.B, "$%d\r\n", v.PayloadSize()))
	out.Grow(int(v.PayloadSize()) + 2)
	_ = v.WritePayload(out)
	c.Out.B = append(out.Bytes(), "\r\n"...)
}

// The bytes of a payload that one unit of work encodes and decodes. A compressed payload may have
// an element in each byte.
const (
	checksumBytesPerUnit = 256
	decodedBytesPerUnit  = 4
)

// restorePayload is the position of the payload in RESTORE.
const restorePayload = 3

func restore(c *call) {
	replace, u, ok := c.restoreOptions()
	if !ok {
		return
	}
	name := c.words[1]
	if !replace && c.Open(name).Exists() {
		c.fail("BUSYKEY Target key name already exists.")
		return
	}
	expires, ok := c.restoredExpiry(u)
	if !ok {
		return
	}
	c.Charge(len(c.words[restorePayload]) / decodedBytesPerUnit)
	p, err := rdb.DecodePayload(c.words[restorePayload])
	switch {
	case errors.Is(err, rdb.ErrFooter):
		c.fail("ERR DUMP payload version or checksum are wrong")
	case errors.Is(err, rdb.ErrTooLarge):
		c.fail(TooLarge)
	case err != nil:
		c.fail("ERR Bad data format")
	case !c.couldWrite(p):
		c.fail("ERR an element is larger than a write may be, see limits.max_write and limits.max_redis_write")
	default:
		p.Key, p.Expires = name, expires
		if err := c.Write(p); err != nil {
			c.fail("ERR " + err.Error())
			return
		}
		c.Out.Status("OK")
	}
}

// restoreOptions parses the options of RESTORE. u is the unit of its TTL.
func (c *call) restoreOptions() (replace bool, u unit, ok bool) {
	u = millis
	var idle, frequency bool // they exclude each other
	for i := restorePayload + 1; i < len(c.words); i++ {
		switch w, more := c.words[i], i+1 < len(c.words); {
		case isWord(w, "replace"):
			replace = true
		case isWord(w, "absttl"):
			u = sinceMS
		case isWord(w, "idletime") && more && !frequency, isWord(w, "freq") && more && !idle:
			i++
			n, ok := c.intAt(i)
			switch idle, frequency = isWord(w, "idletime"), isWord(w, "freq"); {
			case !ok:
				return false, u, false
			case idle && n < 0:
				c.fail("ERR Invalid IDLETIME value, must be >= 0")
				return false, u, false
			case frequency && (n < 0 || n > 255):
				c.fail("ERR Invalid FREQ value, must be >= 0 and <= 255")
				return false, u, false
			}
		default:
			c.fail(syntaxError)
			return false, u, false
		}
	}
	return replace, u, true
}

// restoredExpiry converts the TTL of RESTORE to Unix milliseconds, or to 0 for none.
func (c *call) restoredExpiry(u unit) (at int64, ok bool) {
	ttl, ok := c.intAt(2)
	switch {
	case !ok || ttl == 0:
		return 0, ok
	case ttl < 0:
		c.fail("ERR Invalid TTL value, must be >= 0")
		return 0, false
	}
	e, past, ok := c.expiryIn(ttl, u)
	if !ok {
		c.fail("ERR invalid expire time in 'restore' command")
	}
	if c.wholeSeconds && !past {
		return e.RoundedUp(), ok
	}
	return e.At, ok
}

// couldWrite reports whether other commands could have written every item. A larger one could not
// be copied to another table.
func (c *call) couldWrite(p *keystore.Piece) bool {
	for i := range p.Items {
		if c.Env.MaxWrite > 0 && p.Items[i].Size() > keystore.MaxItem(p.Kind, c.Env.MaxWrite) {
			return false
		}
	}
	return true
}

// PayloadBytes returns the size of the RESTORE payloads in a request. They do not count towards
// limits.max_write, because a client cannot divide them.
func PayloadBytes(code proto.Code, args []byte) (size int) {
	var req proto.RedisRequest
	if code != proto.CodeRedisWrite || req.DecodeArgs(args) != nil {
		return 0
	}
	parser := resp.Parser{MaxBytes: len(req.Commands)}
	for rest := req.Commands; len(rest) > 0; {
		n, _, err := parser.Next(rest)
		if err != nil || n == 0 {
			return 0
		}
		if w := parser.Words; len(w) > restorePayload && isWord(w[0], "restore") {
			size += len(w[restorePayload])
		}
		rest = rest[n:]
	}
	return size
}

// RestoredString returns the string that a RESTORE would write, or nil for any other value.
func RestoredString(words [][]byte) []byte { return rdb.StringOf(words[restorePayload]) }
