package redis

import (
	"bytes"
	"math"
	"strconv"
	"strings"
	"time"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/resp"
)

// Every command takes the same steps, whether a client sends it alone, queues it in a transaction
// or calls it from a script: FindPublic, Authorize and Place, and Substitute unless it is alone.

// Context is the situation in which a command is called.
type Context struct {
	Anonymous   bool // the client has yet to authenticate
	Subscribed  bool // the connection has subscriptions and speaks RESP2
	Transaction bool // the connection has sent MULTI
	Script      bool
	Points      bool // the table is a table of points
	Layout      bool // the table has a layout; needed only for a command with Plain
	ReadOnly    bool
}

// Authorize returns the error reply for a command that cannot be called with these words in a
// context, or "". c is nil for an unknown command. The user's permissions are not checked here: the
// primary derives them from Writes and NeedsRead.
func Authorize(c *Command, words [][]byte, in Context) (problem string) {
	switch {
	case in.Anonymous && !c.Has(BeforeLogin):
		return "NOAUTH Authentication required."
	case in.Subscribed && !c.Has(WhileSubscribed):
		return "ERR Can't execute '" + strings.ToLower(string(words[0])) +
			"': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context"
	case c == nil && in.Script:
		return unknownInScript
	case c == nil:
		return "ERR unknown command '" + string(words[0]) + "'"
	}
	arity := c
	if in.Points && c.proxy != nil {
		arity = c.proxy
	}
	switch fits := arity.AcceptsArity(len(words)); {
	case !fits && in.Script:
		return scriptArity
	case !fits && in.Layout:
		return (&Command{Name: c.Name}).ArityError(nil)
	case !fits:
		return arity.ArityError(words[0])
	case in.Script && c.Has(NoScripts):
		return notInScript
	case in.Transaction && c.NoMulti != "":
		return NotInTransaction(words[0])
	case in.Points && c.Points != PointUnaffected:
		return c.refusalOnPoints(in)
	case in.ReadOnly && c.Writes(words):
		if in.Script {
			return scriptWrites
		}
		return readOnly
	case c.timeout != 0:
		_, problem = c.Timeout(words)
	}
	return problem
}

// NotInTransaction returns the error for a command that a transaction cannot contain.
func NotInTransaction(name []byte) string {
	return "ERR '" + string(name) + "' is not allowed in transactions"
}

func (c *Command) refusalOnPoints(in Context) string {
	const where = " on a table of points, see redis.geo"
	switch {
	case c.Group == ScriptGroup:
		return "ERR scripts are not allowed" + where
	case in.Transaction: // the index is another table
		return NotInTransaction([]byte(c.Name)) + where
	case c.Points == PointRefused:
		return "ERR '" + c.Name + "' is not allowed" + where + ": the index could not follow"
	}
	return ""
}

// Blocks reports whether an authorized command may wait for a key when it is sent alone.
func (c *Command) Blocks(words [][]byte) bool {
	if !c.Has(Blocking) || c.timeout != 0 {
		return c.timeout != 0
	}
	_, _, blocks := StreamWait(words)
	return blocks
}

// Timeout returns the timeout of a blocking pop or move, or an error reply. 0 means no limit.
func (c *Command) Timeout(words [][]byte) (timeout time.Duration, problem string) {
	switch seconds, ok := resp.ParseFloat(words[(c.timeout+len(words))%len(words)]); {
	case !ok:
		return 0, "ERR timeout is not a float or out of range"
	case seconds > 1e9:
		return 0, "ERR timeout is out of range"
	case seconds < 0:
		return 0, "ERR timeout is negative"
	default:
		return time.Duration(math.Ceil(seconds * float64(time.Second))), ""
	}
}

// Substitute returns the form in which a primary evaluates an authorized command within a
// transaction or script. Most commands stay as they are; a blocking one becomes a single attempt.
func (c *Command) Substitute(words [][]byte) (*Command, [][]byte) {
	if c.substitute == nil {
		return c, words
	}
	words = c.substitute(words)
	return Find(words[0]), words
}

// replacedBy returns a substitute that consists of head and the arguments apart from the first
// front and the last back ones.
func replacedBy(head string, front, back int) func([][]byte) [][]byte {
	return func(words [][]byte) [][]byte {
		return append(bytes.Fields([]byte(head)), words[1+front:len(words)-back]...)
	}
}

// Placement says where the keys of a command are.
type Placement struct {
	Keys  int
	First []byte // the first key
	Hash  []byte // its hash key; without keys, that of the empty key
	// Spread says that the command also needs other hash keys.
	Spread bool
}

// Within reports whether the command needs no hash key but the given one.
func (p *Placement) Within(hash []byte) bool {
	return !p.Spread && (p.Keys == 0 || bytes.Equal(p.Hash, hash))
}

// Place locates the keys of an authorized command, or returns an error reply.
func (c *Command) Place(l keystore.Layout, words [][]byte) (p Placement, problem string) {
	long := false
	valid := c.EachKey(words, func(i int) bool {
		hash := l.HashKey(words[i])
		if p.Keys == 0 {
			p.First, p.Hash = words[i], hash
		} else if !bytes.Equal(hash, p.Hash) {
			p.Spread = true
		}
		p.Keys++
		long = long || len(words[i]) > engine.MaxHashKeyLen
		return true
	})
	if l.Spread && c.Flags&HiddenKeys != 0 {
		if key := c.hiddenKey(words); key != nil {
			p.Spread, long = p.Spread || !bytes.Equal(l.HashKey(key), p.Hash), long || len(key) > engine.MaxHashKeyLen
		}
	}
	switch {
	case !valid:
		return p, c.badKeyCount(words)
	case long:
		return p, "ERR the key is longer than " + strconv.Itoa(engine.MaxHashKeyLen) + " bytes"
	case p.Keys == 0:
		p.Hash, p.Spread = l.HashKey(nil), c.Route == ToTable && !l.Single
	}
	return p, ""
}

// badKeyCount returns the error for words that EachKey rejects.
func (c *Command) badKeyCount(words [][]byte) string {
	if c.locate != nil {
		_, errText := c.locate(words)
		return errText
	}
	switch n, ok := strictInt(words[c.Keys.First]); {
	case ok && n > 0:
		return "ERR Number of keys can't be greater than number of args"
	case ok && c.Keys.Optional:
		return "ERR Number of keys can't be negative"
	case c.Keys.Optional:
		return notInteger
	case ok && c.Keys.inputs:
		return "ERR at least 1 input key is needed for '" + c.Name + "' command"
	}
	return "ERR numkeys should be greater than 0"
}
