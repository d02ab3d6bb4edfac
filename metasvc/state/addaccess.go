package state

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"pegasus/netcore/access"
)

// AddAccess adds users and grants from a backup. It changes no user or grant that exists when it is
// applied.
type AddAccess struct {
	Users  []access.User  `thrift:"1,opt"`
	Grants []access.Grant `thrift:"2,opt"`
}

func (c *AddAccess) apply(s *State, d *Delta) Result {
	return s.updateACL(d, func(b *access.Snapshot) Result {
		b.Users = union(b.Users, c.Users, func(x, y access.User) int { return strings.Compare(x.Name, y.Name) })
		b.Grants = union(b.Grants, c.Grants, func(x, y access.Grant) int {
			return cmp.Or(strings.Compare(x.To, y.To), strings.Compare(x.On, y.On))
		})
		return Result{}
	})
}

// Try returns the result that the command would have, without changing s.
func (c *AddAccess) Try(s *State) Result { return c.apply(&State{book: s.book}, new(Delta)) }

// union returns the sorted elements of both lists. Of equal elements it keeps the first.
func union[T any](first, second []T, compare func(T, T) int) []T {
	all := slices.Concat(first, second)
	slices.SortStableFunc(all, compare)
	return slices.CompactFunc(all, func(x, y T) bool { return compare(x, y) == 0 })
}

func (c *AddAccess) tell(*State, *Delta) (kind, text string) {
	return "access", fmt.Sprintf("%d users and %d grants were restored from a backup", len(c.Users), len(c.Grants))
}
