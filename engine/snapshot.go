package engine

// AtomicKeys is the number of keys that Store.MultiGet with TierAll reads from one state of the
// store while another goroutine writes. More keys need a Snapshot.
const AtomicKeys = 32

// Reader is the part of a Store that reads records.
type Reader interface {
	MultiGet(b *GetBatch, tier Tier)
	NewIterator(o IterOptions) (Iterator, error)
}

// Snapshot reads a store as it was when the snapshot was taken. It is meant for blocking reads
// (TierAll). Close it after its iterators and before the store.
type Snapshot interface {
	Reader
	Close()
}

// Snapshotter is a Store that offers snapshots, from any goroutine.
type Snapshotter interface {
	Snapshot() (Snapshot, error)
}
