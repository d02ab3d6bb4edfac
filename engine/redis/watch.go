package redis

// Watched is the internal command that makes a transaction conditional on an unchanged key. Its
// arguments are the key and its earlier digest.
const Watched = "watched"

func watched(c *call) { c.Out.Bulk(c.Digest(c.words[1])) }
