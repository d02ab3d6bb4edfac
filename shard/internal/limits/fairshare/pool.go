package fairshare

import "slices"

// Fits is the rule for every resource that is held, and not used in turns: an owner may hold at most
// a multiple of the amount that stays free. The heaviest owner is thus refused first, while some of
// the resource is left, and no owner needs a quota. One that is alone gets factor/(factor+1) of it.
func Fits(held, free, factor int64) bool { return free >= 0 && held <= factor*free }

// poolFactor gives one table three quarters of a Pool.
const poolFactor = 3

// Pool counts the use of a bounded resource of one loop by table. The zero value is empty.
type Pool struct {
	used   int
	tables []holding // few, so a list is faster than a map
}

type holding struct {
	table int32
	held  int
}

func (p *Pool) find(table int32) int {
	return slices.IndexFunc(p.tables, func(h holding) bool { return h.table == table })
}

// Used returns the amount that all tables hold.
func (p *Pool) Used() int { return p.used }

// Admits reports whether a table may hold more of a pool of some size.
func (p *Pool) Admits(table int32, more, size int) bool {
	held, i := more, p.find(table)
	if i >= 0 {
		held += p.tables[i].held
	}
	return Fits(int64(held), int64(size-p.used-more), poolFactor)
}

// Add counts more for a table, or less.
func (p *Pool) Add(table int32, amount int) {
	i := p.find(table)
	if i < 0 {
		i, p.tables = len(p.tables), append(p.tables, holding{table: table})
	}
	p.used += amount
	p.tables[i].held += amount
	if p.tables[i].held == 0 {
		last := len(p.tables) - 1
		p.tables[i], p.tables = p.tables[last], p.tables[:last]
	}
}
