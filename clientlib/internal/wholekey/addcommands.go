package wholekey

import "pegasus/engine/redis/keystore"

// AddCommands returns the ordinary commands that add the items of a piece to a hash, set, sorted
// set or list that has a number of them.
func AddCommands(p *keystore.Piece, before int) []Command {
	all, fields := elementCommands(p, before)
	return append(all, fields...)
}
