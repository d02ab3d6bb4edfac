package redis

import (
	"errors"

	"pegasus/engine/redis/keystore"
	"pegasus/netcore/clusterversion"
)

// The internal commands with which tools write whole keys; see keystore/remote.go.

func init() {
	register([]Command{
		{Name: keystore.KeyWrite, Arity: 3, Write: true, writeOnly: true, Keys: one, run: keywrite},
	})
}

func keywrite(c *call) {
	if err := clusterversion.Require(c.Env.Version, clusterversion.LinkProbes, "writing a whole key"); err != nil {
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
