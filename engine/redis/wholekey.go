package redis

import (
	"bytes"
	"errors"
	"strings"

	"pegasus/engine/redis/keystore"
	"pegasus/netcore/clusterversion"
)

// The internal commands with which tools write, check and repair whole keys; see
// keystore/remote.go.

func init() {
	register([]Command{
		{Name: keystore.KeyWrite, Arity: 3, Write: true, writeOnly: true, Keys: one, run: keywrite},
		{Name: keystore.KeyCheck, Arity: 3, run: keycheck},
		{Name: keystore.KeyRepair, Arity: 2, Write: true, writeOnly: true, Keys: one, Flags: ServersOnly, run: keyrepair},
	})
}

func keywrite(c *call) {
	if err := clusterversion.Require(c.Env.Version, clusterversion.StagedKeys, "writing a whole key"); err != nil {
		c.fail("ERR " + err.Error())
		return
	}
	p, err := keystore.DecodePiece(c.words[1], c.words[2])
	if err == nil {
		err = c.Tx.Write(&p)
	}
	switch {
	case err == nil:
		c.Out.Int(1)
	case errors.Is(err, keystore.ErrExists):
		c.Out.Int(0)
	default:
		c.fail("ERR " + err.Error())
	}
}

func keycheck(c *call) {
	count, ok := c.intAt(2)
	if !ok {
		return
	}
	var examined int64
	var found [][]byte
	var problems []string
	next := c.ScanKeys(c.words[1], int(max(count, 1)), nil, func(k *keystore.Candidate) bool {
		examined++
		if all := c.Check(k.Name); len(all) > 0 {
			found, problems = append(found, bytes.Clone(k.Name)), append(problems, strings.Join(all, "; "))
		}
		return true
	})
	c.Out.Array(2 + 2*len(found))
	c.Out.Bulk(c.SharedPosition(next))
	c.Out.Int(examined)
	for i, name := range found {
		c.Out.Bulk(name)
		c.Out.Text(problems[i])
	}
}

func keyrepair(c *call) { c.Out.Int(int64(c.Repair(c.words[1]))) }

// Receive evaluates a DUPLICATE for a partition that has Redis keys; see keystore.Tx.Receive.
func (w *Work) Receive(args []byte, newest int64) (stored []uint64, ready bool) {
	w.begin(nil)
	return w.Tx.Receive(args, newest)
}
