package archive

import "pegasus/netcore/proto"

// The provider knows where an archive ends. If it is unreachable or rejects writes, a new primary
// would start its lag at 0, although the same writes may have waited for days. So the primary uses
// the age of the first write that the log has kept for the archive. While neither is known, the lag
// is 0.

// Reign changes whenever the known state of the archive is invalidated.
func (p *Position) Reign() int { return p.reign }

// Oldest returns the first decree that may not be archived yet, or 0 if all are.
func (p *Position) Oldest(log Log, g proto.GPID, committed proto.Decree) proto.Decree {
	first := log.First(g)
	if first > 0 && p.pin != nil {
		first = max(first, p.pin.Next())
	}
	if first > committed {
		return 0
	}
	return first
}

// WaitsSince sets the timestamp of that write, in microseconds since 1970; 0 means not known yet.
// It is used only if the provider does not report the end of the archive, because the log keeps
// more than is needed.
func (p *Position) WaitsSince(at int64) {
	if p.chain.IsZero() && p.trouble == "" {
		at = 0 // the provider is being queried
	}
	p.since = at
}
