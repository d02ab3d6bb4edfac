package fairshare

// Fits is the rule for every resource that is held, and not used in turns: an owner may hold at
// most a multiple of the amount that stays free. The heaviest owner is thus refused first, while
// some of the resource is left, and no owner needs a quota. One that is alone gets
// factor/(factor+1) of it.
func Fits(held, free, factor int64) bool { return free >= 0 && held <= factor*free }

// poolFactor gives one table three quarters of a Pool.
const poolFactor = 3

// Pool counts the use of a bounded resource of one loop by table. The zero value is empty.
type Pool struct {
	used int
	// first is the table that has found the pool empty. It holds all that the others do not, so a
	// table that is alone needs no lookup.
	first  int32
	others map[int32]int
}

// Used returns the amount that all tables hold.
func (p *Pool) Used() int { return p.used }

// Admits reports whether a table may hold more of a pool of some size.
func (p *Pool) Admits(table int32, more, size int) bool {
	return (p.used+more)*(poolFactor+1) <= size*poolFactor || p.admitsWhenShort(table, more, size)
}

func (p *Pool) admitsWhenShort(table int32, more, size int) bool {
	held := p.others[table]
	if table == p.first {
		held = p.used
		for _, other := range p.others {
			held -= other
		}
	}
	return Fits(int64(held+more), int64(size-p.used-more), poolFactor)
}

// Add counts more for a table, or less.
func (p *Pool) Add(table int32, amount int) {
	if table != p.first {
		p.addOther(table, amount)
	}
	p.used += amount
}

func (p *Pool) addOther(table int32, amount int) {
	held := p.others[table] + amount
	switch {
	case p.used == 0:
		p.first = table
	case held == 0:
		delete(p.others, table)
	case p.others == nil:
		p.others = map[int32]int{table: held}
	default:
		p.others[table] = held
	}
}
