package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"pegasus/engine/objstore"
	"pegasus/netcore/proto"
)

// Partition identifies the archive of a partition. Root is the folder that contains the backups.
type Partition struct {
	Root string
	GPID proto.GPID
}

// Table returns the archive folder of a table.
func Table(root string, appID int32) string {
	return path.Join(root, "archive", strconv.Itoa(int(appID)))
}

// Dir is the folder of the partition.
func (p Partition) Dir() string {
	return path.Join(Table(p.Root, p.GPID.App), strconv.Itoa(int(p.GPID.Part)))
}

// Chain is an uninterrupted sequence of mutations.
type Chain struct {
	Begun int64 // when First was written, or would have been; microseconds since 1970
	First proto.Decree
}

// FromCreation is the Begun of a chain that starts with the first mutation of its partition: decree
// 1, or the decree after the split that created the partition.
const FromCreation = 1

// IsZero reports whether c is the zero Chain.
func (c Chain) IsZero() bool { return c == Chain{} }

func (c Chain) name() string { return numbers(c.Begun, int64(c.First)) }

// Span describes the content of a segment.
type Span struct {
	First, Last proto.Decree // Last is First-1 where there is no mutation
	Time        int64        // of the mutation Last; 0 where it is not known
	Until       int64        // all later mutations have later timestamps
	Partitions  int32        // the partition count after Last; 0 before the first split
}

func (s Span) name() string {
	name := numbers(int64(s.First), int64(s.Last), s.Time, s.Until)
	if s.Partitions > 0 {
		name += "-" + numbers(int64(s.Partitions))
	}
	return name
}

// hour is the folder of a segment.
func (s Span) hour() string { return time.UnixMicro(s.Until).UTC().Format(hourLayout) }

const hourLayout = "2006010215"

func numbers(all ...int64) string {
	words := make([]string, len(all))
	for i, n := range all {
		words[i] = fmt.Sprintf("%016d", n)
	}
	return strings.Join(words, "-")
}

// parse is the inverse of numbers; ok is false for any other name.
func parse(name string, into ...*int64) (ok bool) {
	words := strings.Split(name, "-")
	if len(words) != len(into) {
		return false
	}
	for i, w := range words {
		n, err := strconv.ParseInt(w, 10, 64)
		if err != nil || n < 0 || len(w) < 16 {
			return false
		}
		*into[i] = n
	}
	return true
}

// list lists a folder. A missing folder is empty.
func list(ctx context.Context, s objstore.Store, dir string) ([]objstore.Info, error) {
	found, err := s.List(ctx, dir)
	if errors.Is(err, objstore.ErrNotFound) {
		return nil, nil
	}
	return found, err
}

// Contents returns the chains of a partition, oldest first, and its periods.
func (p Partition) Contents(ctx context.Context, s objstore.Store) (chains []Chain, periods []Period, err error) {
	found, err := list(ctx, s, p.Dir())
	for _, f := range found {
		var begun, first int64
		if f.Folder && parse(f.Name, &begun, &first) {
			chains = append(chains, Chain{begun, proto.Decree(first)})
		} else if d, ok := parsePeriod(f.Name); ok {
			periods = append(periods, d)
		}
	}
	slices.SortFunc(chains, func(a, b Chain) int { return cmp.Or(cmp.Compare(a.Begun, b.Begun), cmp.Compare(a.First, b.First)) })
	return chains, periods, err
}

// hours are the folders with segments of a chain, oldest first.
func (p Partition) hours(ctx context.Context, s objstore.Store, c Chain) ([]string, error) {
	found, err := list(ctx, s, path.Join(p.Dir(), c.name()))
	var all []string
	for _, f := range found {
		if _, err := time.Parse(hourLayout, f.Name); err == nil && f.Folder {
			all = append(all, f.Name)
		}
	}
	slices.Sort(all)
	return all, err
}

// segments returns the segments of an hour, sorted by first decree.
func (p Partition) segments(ctx context.Context, s objstore.Store, c Chain, hour string) ([]Span, error) {
	found, err := list(ctx, s, path.Join(p.Dir(), c.name(), hour))
	var all []Span
	for _, f := range found {
		var first, last, at, until, count int64
		if !f.Folder && (parse(f.Name, &first, &last, &at, &until) || parse(f.Name, &first, &last, &at, &until, &count)) {
			all = append(all, Span{proto.Decree(first), proto.Decree(last), at, until, int32(count)})
		}
	}
	slices.SortFunc(all, byFirst)
	return all, err
}

func byFirst(a, b Span) int { return cmp.Or(cmp.Compare(a.First, b.First), a.compare(b)) }

// file returns the path of a segment.
func (p Partition) file(c Chain, s Span) string {
	return path.Join(p.Dir(), c.name(), s.hour(), s.name())
}

// Newest returns the end of a partition's archive: its newest chain and that chain's last segment.
// The chain is zero if nothing is archived.
func (p Partition) Newest(ctx context.Context, s objstore.Store) (Chain, Span, error) {
	chains, _, err := p.Contents(ctx, s)
	for ; err == nil && len(chains) > 0; chains = chains[:len(chains)-1] {
		c := chains[len(chains)-1]
		var hours []string
		hours, err = p.hours(ctx, s, c)
		for i := len(hours) - 1; err == nil && i >= 0; i-- {
			var all []Span
			if all, err = p.segments(ctx, s, c, hours[i]); len(all) > 0 && err == nil {
				return c, slices.MaxFunc(all, Span.compare), nil
			}
		}
	}
	return Chain{}, Span{}, err
}

// compare orders segments by how far they reach.
func (s Span) compare(o Span) int {
	return cmp.Or(cmp.Compare(s.Last, o.Last), cmp.Compare(s.Until, o.Until))
}
