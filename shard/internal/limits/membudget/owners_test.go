package membudget

import (
	"strconv"
	"testing"

	"pegasus/shard/internal/limits/fairshare"
)

// newOwnedBudget has 128 MiB for each kind.
func newOwnedBudget() *Budget { return New(Limits{Total: 320 * mib, Replies: 64 * mib}) }

// hoard opens small accounts of an owner until one is refused, and returns their MiB.
func hoard(b *Budget, k Kind, owner *fairshare.Owner) int {
	for held := 0; ; held += Little {
		a := b.Account(k, owner)
		if !a.Reserve(Little) {
			return held / mib
		}
	}
}

func TestHeaviestOwnerIsRefusedFirst(t *testing.T) {
	b := newOwnedBudget()
	noisy, quiet := b.Owners().Table(1), b.Account(Subscribers, b.Owners().Table(2))
	held := hoard(b, Subscribers, noisy)
	if held != 112 || quiet.Reserve(8*mib+1) || !quiet.Reserve(8*mib) {
		t.Errorf("beside %d MiB of another table, a table got %d bytes", held, quiet.Held())
	}
	quiet.Clear()
	heavy := b.Account(Subscribers, noisy)
	if !heavy.Crowds() || quiet.Crowds() {
		t.Error("the wrong table has to give up memory")
	}
}

func TestOwnerLeavesRoomAcrossKinds(t *testing.T) {
	b := newOwnedBudget()
	noisy, held := b.Owners().Table(1), 0
	for k := Input; k < Kinds; k++ {
		held += hoard(b, k, noisy)
	}
	quiet := b.Claim(Scripts, b.Owners().Table(2))
	if held != 224 || !quiet.ResizeWithin(15*mib) {
		t.Errorf("a table has taken %d MiB", held)
	}
}

func TestUserGainsLittleByManyTables(t *testing.T) {
	b := newOwnedBudget()
	user := b.Owners().Clients("ann", "")
	for i := range 100 {
		hoard(b, Transactions, b.Owners().Clients("ann", strconv.Itoa(i)))
	}
	other := b.Account(Transactions, b.Owners().Clients("bob", "0"))
	if user.Total() != 120*mib || !other.Reserve(4*mib) {
		t.Errorf("a user has taken %d bytes", user.Total())
	}
}

func TestMemoryBeyondAShareDisplacesNoLightOwner(t *testing.T) {
	b := newOwnedBudget()
	forced, oversized := b.Account(Requests, b.Owners().Table(1)), b.Account(Subscribers, b.Owners().Table(1))
	forced.Force(500 * mib)
	if !oversized.Reserve(200*mib) || forced.Reserve(1) {
		t.Fatal("the first reservation of a kind may have any size, and no other")
	}
	for _, k := range []Kind{Requests, Subscribers} {
		quiet := b.Account(k, b.Owners().Table(2))
		quiet.Force(1)
		if !quiet.Reserve(mib) {
			t.Errorf("another table got no memory for %v", k)
		}
		quiet.Clear()
	}
	forced.Clear()
	oversized.Clear()
	if b.used.Load() != 0 || b.excess.Load() != 0 {
		t.Errorf("%d bytes are left, %d as excess", b.used.Load(), b.excess.Load())
	}
}

func TestConnectionTakesItsMemoryToAnotherTenant(t *testing.T) {
	b := newOwnedBudget()
	conn, first, second := new(fairshare.Owner), b.Owners().Clients("ann", "a"), b.Owners().Clients("bob", "b")
	conn.MoveTo(first)
	small, overdraft := b.Claim(Transactions, conn), b.Claim(Transactions, conn)
	if !small.Resize(mib) || !overdraft.Resize(200*mib) {
		t.Fatal("refused")
	}
	conn.MoveTo(second)
	name, held := fairshare.Heaviest(b.Owners().Holdings(uint8(Transactions)))
	if name != second.Name() || held != 201*mib || first.Total() != 0 {
		t.Errorf("%+v holds %d bytes, and the first tenant %d", name, held, first.Total())
	}
	small.Clear()
	overdraft.Clear()
	if second.Total() != 0 {
		t.Errorf("%d bytes are left", second.Total())
	}
}
