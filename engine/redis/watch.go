package redis

// Watched is the internal command that makes a transaction conditional on an unchanged key. Its
// arguments are the key and its earlier digest.
const Watched = "watched"

func watched(c *call) { c.Out.Bulk(c.watchDigest(c.words[1])) }

func (w *Work) watchDigest(name []byte) []byte {
	if w.ReadOnly {
		return w.Digest(name, w.Env.PendingSince)
	}
	return w.Digest(name, 0)
}
