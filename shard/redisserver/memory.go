package redisserver

// ReplyMemory is the part of a Host that accounts for the memory of replies.
type ReplyMemory interface {
	// Crowded reports whether a further request has to wait for replies, or for the client to read
	// them. Unlike Full, it does not pause the input.
	Crowded() bool
	// Queued counts more or fewer bytes of replies that wait for their turn.
	Queued(bytes int)
	// MayKeep reports whether there is memory for more bytes of replies. next says that they wait
	// for no earlier reply.
	MayKeep(bytes int, next bool) bool
}
