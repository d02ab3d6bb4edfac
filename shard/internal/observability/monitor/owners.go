package monitor

import (
	"cmp"
	"strconv"

	"pegasus/netcore/proto"
	"pegasus/shard/internal/limits/fairshare"
	"pegasus/shard/internal/limits/membudget"
)

// heaviestOwner describes the table or user that holds the most of a kind, or returns "".
func heaviestOwner(snapshots []*Snapshot, budget *membudget.Budget, k membudget.Kind) (owner string, bytes int64) {
	holdings := budget.Owners().Holdings(uint8(k))
	if k == membudget.Replies {
		addReplies(holdings, snapshots)
	}
	name, bytes := fairshare.Heaviest(holdings)
	switch {
	case bytes == 0:
		return "", 0
	case name.TableID != 0:
		return "table " + tableName(snapshots, name.TableID), bytes
	case name.User == "":
		owner = "clients without a login"
	default:
		owner = "user " + proto.Printable(name.User)
	}
	if name.Selected != "" { // any client can choose this text
		owner += " in table " + strconv.Quote(name.Selected[:min(len(name.Selected), maxSelectedShown)])
	}
	return owner, bytes
}

const maxSelectedShown = 100

func addReplies(holdings map[fairshare.Name]int64, snapshots []*Snapshot) {
	for _, s := range snapshots {
		if s == nil {
			continue
		}
		for name, bytes := range s.Replies {
			holdings[name] += bytes
			if name.Selected != "" {
				holdings[fairshare.Name{User: name.User}] += bytes
			}
		}
	}
}

func tableName(snapshots []*Snapshot, id int32) (name string) {
	for _, s := range snapshots {
		if s != nil {
			name = cmp.Or(name, s.Accounts[id].Table)
		}
	}
	return cmp.Or(name, strconv.Itoa(int(id)))
}
