package redis

import (
	"math"
	"strings"

	"pegasus/engine/redis/keystore"
)

// HGETEX and HSETEX read or write fields and change their expiry in one step.

func init() {
	register([]Command{
		{Name: "hgetex", Arity: -5, Cost: PerElement, Write: true, Keys: one, Group: "hashes", run: hgetex},
		{Name: "hsetex", Arity: -6, Cost: PerElement, Write: true, writeOnly: true, Keys: one, Group: "hashes", run: hsetex},
	})
}

// maxFieldExpiry is the latest expiry of a field that Redis accepts, in Unix milliseconds.
const maxFieldExpiry = 1<<46 - 1

// fieldOptions are the arguments of HGETEX or HSETEX.
type fieldOptions struct {
	lifetime            // PERSIST gives the zero expiry
	fields     [][]byte // for HSETEX, each is followed by its value
	onlyNew    bool
	onlyStored bool
}

// parseFieldOptions returns the arguments, which may come in any order, or an error reply.
func (c *call) parseFieldOptions() (o fieldOptions, problem string) {
	sets, noExpiry, step := c.cmd.Name == "hsetex", "PERSIST", int64(1)
	if sets {
		noExpiry, step = "KEEPTTL", 2
	}
	for rest := c.words[2:]; len(rest) > 0 && problem == ""; {
		word := rest[0]
		option := strings.ToUpper(string(word))
		u, timed := lifetimes[option]
		switch rest = rest[1:]; {
		case option == "FIELDS" && o.fields != nil:
			problem = "ERR FIELDS keyword specified multiple times"
		case option == "FIELDS":
			o.fields, rest, problem = countedFields(rest, step)
		case (timed || option == noExpiry) && (o.given || o.keep):
			problem = "ERR Only one of EX, PX, EXAT, PXAT or " + noExpiry + " arguments can be specified"
		case timed && len(rest) == 0:
			problem = "ERR missing expire time"
		case timed:
			o.lifetime, problem = c.fieldLifetime(rest[0], u)
			rest = rest[1:]
		case option == noExpiry:
			o.keep, o.given = sets, !sets
		case !sets || option != "FNX" && option != "FXX":
			problem = "ERR unknown argument: " + string(word)
		case o.onlyNew || o.onlyStored:
			problem = "ERR Only one of FXX or FNX arguments can be specified"
		default:
			o.onlyNew, o.onlyStored = option == "FNX", option == "FXX"
		}
	}
	if problem == "" && o.fields == nil {
		problem = "ERR missing FIELDS argument"
	}
	return o, problem
}

// countedFields takes a count, and that many groups of step words.
func countedFields(words [][]byte, step int64) (fields, rest [][]byte, problem string) {
	const missing = "ERR wrong number of arguments"
	if len(words) < 2 {
		return nil, nil, missing
	}
	switch n, ok := strictInt(words[0]); {
	case !ok || n <= 0 || n > math.MaxInt32:
		return nil, nil, "ERR invalid number of fields"
	case n*step >= int64(len(words)):
		return nil, nil, missing
	default:
		return words[1 : 1+n*step], words[1+n*step:], ""
	}
}

func (c *call) fieldLifetime(word []byte, u unit) (l lifetime, problem string) {
	n, ok := strictInt(word)
	switch {
	case !ok:
		return l, notInteger
	case n < 0:
		return l, "ERR invalid expire time, must be >= 0"
	}
	if l.expiry, l.past, l.given = c.expiryIn(n, u); !l.given || l.expiry.At > maxFieldExpiry {
		return l, "ERR invalid expire time in '" + c.cmd.Name + "' command"
	}
	return l, ""
}

func hgetex(c *call) {
	k, ok := c.asHash(c.words[1])
	if !ok {
		return
	}
	o, problem := c.parseFieldOptions()
	if problem != "" {
		c.fail(problem)
		return
	}
	edits := c.Edits()
	c.Out.Array(len(o.fields))
	for _, name := range o.fields {
		v, exist := k.Field(name)
		c.stringOrNull(v.User, exist)
		switch {
		case !exist || !o.given:
		case o.past:
			k.RemoveField(name)
		case o.expiry.At != 0:
			k.ExpireField(name, v.User, o.expiry.At)
		case k.FieldExpiry(name, v.Expire).At != 0:
			k.PutField(name, v.User, 0)
		}
	}
	k.EndChanges(c.Edits() > edits)
	if o.given && o.expiry.At == 0 {
		c.keepFieldsPersistent()
	}
}

func hsetex(c *call) {
	o, problem := c.parseFieldOptions()
	if problem != "" {
		c.fail(problem)
		return
	}
	k, ok := c.asHash(c.words[1])
	if !ok {
		return
	}
	for i := 0; i < len(o.fields) && (o.onlyNew || o.onlyStored); i += 2 {
		if _, exist := k.Field(o.fields[i]); exist == o.onlyNew {
			c.Out.Int(0)
			return
		}
	}
	if !o.past {
		k.Create()
	}
	edits := c.Edits()
	for i := 0; i < len(o.fields); i += 2 {
		name, value := o.fields[i], o.fields[i+1]
		switch {
		case o.past:
			k.RemoveField(name)
		case o.given:
			k.ExpireField(name, value, o.expiry.At)
		case o.keep:
			k.PutField(name, value, keptExpiry(k, name))
		default:
			k.PutField(name, value, 0)
		}
	}
	k.EndChanges(c.Edits() > edits)
	c.Out.Int(1)
}

// keptExpiry returns a field's own deadline, or 0.
func keptExpiry(k keystore.Hash, name []byte) int64 {
	if old, exist := k.Field(name); exist {
		return k.FieldExpiry(name, old.Expire).At
	}
	return 0
}

// fieldEvent returns the notification for the change of expiry by HGETEX or HSETEX, or "".
func (c *call) fieldEvent() string {
	switch o, _ := c.parseFieldOptions(); {
	case !o.given:
		return ""
	case o.past:
		return "hdel"
	case o.expiry.At == 0:
		return "hpersist"
	}
	return "hexpire"
}
