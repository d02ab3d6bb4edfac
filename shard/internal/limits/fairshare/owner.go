package fairshare

import (
	"sync"
	"sync/atomic"
)

// MaxKinds is the number of kinds of memory that an Owner can count.
const MaxKinds = 8

// Name identifies an owner of memory: a table, for the work of its partitions, or a user, for the
// connections of that user. A user's connections are divided by their selected table, so that one
// user can serve several tenants, but gains little by selecting many tables.
type Name struct {
	TableID  int32  // 0 for connections
	User     string // "" without a login
	Selected string // "" for all of the user's connections
}

// A table, or a user within one table, may take seven eighths of the memory, and a user in all
// tables together half of the rest.
const (
	tableFactor = 7
	userFactor  = 15
)

// Owner counts the memory of a table, a user or a connection, by kind. Its methods may be called
// from any goroutine, unless they say otherwise. A nil Owner is the server itself, and counts
// nothing. The zero Owner is a connection that belongs to no user yet.
type Owner struct {
	name   Name
	factor int64  // see Fits; 0 for a connection, which has no share of its own
	parent *Owner // counts the memory too
	held   [MaxKinds]atomic.Int64
	// overdrawn is memory outside the budget. It counts for no share, so that one huge request does
	// not make the owner's small ones fail.
	overdrawn [MaxKinds]atomic.Int64
}

// Add counts more bytes of a kind, or fewer.
func (o *Owner) Add(kind uint8, bytes int64) {
	for ; o != nil; o = o.parent {
		o.held[kind].Add(bytes)
	}
}

// Overdraw is Add for memory outside the budget.
func (o *Owner) Overdraw(kind uint8, bytes int64) {
	for ; o != nil; o = o.parent {
		o.overdrawn[kind].Add(bytes)
	}
}

// Held returns the bytes of a kind, within the budget or outside.
func (o *Owner) Held(kind uint8) int64 {
	if o == nil {
		return 0
	}
	return o.held[kind].Load() + o.overdrawn[kind].Load()
}

// Total returns the bytes of all kinds.
func (o *Owner) Total() (bytes int64) {
	for kind := range uint8(MaxKinds) {
		bytes += o.Held(kind)
	}
	return bytes
}

// Tenant returns the nearest owner that has a share, or nil. For a connection, only its goroutine
// may call it.
func (o *Owner) Tenant() *Owner {
	if o != nil && o.factor == 0 {
		return o.parent
	}
	return o
}

// Name returns the name of the tenant.
func (o *Owner) Name() Name {
	o = o.Tenant()
	if o == nil {
		return Name{}
	}
	return o.name
}

// Fits reports whether more bytes of a kind are within the owner's share, given the memory that
// would stay free of that kind and of all kinds.
func (o *Owner) Fits(kind uint8, more, freeOfKind, free int64) bool {
	for o = o.Tenant(); o != nil; o = o.parent {
		if !o.within(o.factor, kind, more, freeOfKind, free) {
			return false
		}
	}
	return true
}

// Light reports whether the owner, with more bytes, holds no more than would stay free. The server
// itself never is light.
func (o *Owner) Light(kind uint8, more, freeOfKind, free int64) bool {
	o = o.Tenant()
	return o != nil && o.within(1, kind, more, freeOfKind, free) && o.Fits(kind, more, freeOfKind, free)
}

func (o *Owner) within(factor int64, kind uint8, more, freeOfKind, free int64) bool {
	total := more
	for k := range o.held {
		total += o.held[k].Load()
	}
	return Fits(o.held[kind].Load()+more, freeOfKind, factor) && Fits(total, free, factor)
}

// MoveTo gives a connection and its memory to another tenant. Only the goroutine that counts the
// connection's memory may call it.
func (o *Owner) MoveTo(tenant *Owner) {
	for kind := range uint8(MaxKinds) {
		held, overdrawn := o.held[kind].Load(), o.overdrawn[kind].Load()
		if held+overdrawn != 0 {
			o.parent.Add(kind, -held)
			o.parent.Overdraw(kind, -overdrawn)
			tenant.Add(kind, held)
			tenant.Overdraw(kind, overdrawn)
		}
	}
	o.parent = tenant
}

// Owners are the tenants of a server. The zero value is ready, and any goroutine may use it. A nil
// Owners has none.
type Owners struct {
	mu     sync.Mutex
	byName weakMap[Name, Owner] // kept alive by connections, replicas and queued work
}

// Table returns the owner of the work of a table's partitions. Table 0 is the server itself.
func (s *Owners) Table(id int32) *Owner {
	if s == nil || id == 0 {
		return nil
	}
	return s.get(Name{TableID: id}, tableFactor, nil)
}

// Clients returns the tenant of a user's connections that have selected a table, or none.
func (s *Owners) Clients(user, selected string) *Owner {
	if s == nil {
		return nil
	}
	all := s.get(Name{User: user}, userFactor, nil)
	if selected == "" {
		return all
	}
	return s.get(Name{User: user, Selected: selected}, tableFactor, all)
}

func (s *Owners) get(name Name, factor int64, parent *Owner) *Owner {
	s.mu.Lock()
	defer s.mu.Unlock()
	o := s.byName.get(name)
	if o == nil {
		o = &Owner{name: name, factor: factor, parent: parent}
		s.byName.put(name, o)
	}
	return o
}

// Holdings returns the bytes of a kind that each tenant holds.
func (s *Owners) Holdings(kind uint8) map[Name]int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	holdings := map[Name]int64{}
	for name, pointer := range s.byName.entries {
		holdings[name] = pointer.Value().Held(kind)
	}
	return holdings
}

// Heaviest returns the tenant that holds the most. A user whose memory is nearly all in one table
// is named with that table.
func Heaviest(holdings map[Name]int64) (heaviest Name, bytes int64) {
	for name, held := range holdings {
		if name.Selected == "" && held > bytes {
			heaviest, bytes = name, held
		}
	}
	for name, held := range holdings {
		if heaviest.TableID == 0 && name.Selected != "" && name.User == heaviest.User && held > bytes-bytes/8 {
			return name, held
		}
	}
	return heaviest, bytes
}
