// Package records reads the pages of the console's record browser. It sends ordinary read requests
// to the primaries in the name of the viewer, so each primary checks the viewer's permissions and
// applies the table's limits. It also sends the requests of the job check_keys, in the name of the
// meta server. It knows neither HTTP nor the cluster state.
package records

import (
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/metasvc/console"
	"pegasus/netcore/proto"
)

const (
	pageRows = 50
	// pageBytes ends a page of large values early. Requests ask for batchRows records at a time, so
	// a page reads little more than that.
	pageBytes = 4 << 20
	batchRows = 10
	// searchRequests ends a listing of a sparse table, which the next page continues.
	searchRequests = 500
)

// Errors that repeating the request does not resolve.
var (
	ErrQuery  = errors.New("invalid request")
	ErrDenied = errors.New("the replica server denied the permission to read this table")
)

// Table is the routing of a table.
type Table struct {
	ID         int32
	Layout     keystore.Layout
	Partitions []Partition
	At         int64 // the cluster time of this routing, in Unix milliseconds
}

// Partition is the routing of a partition.
type Partition struct {
	Primary string // "" if there is none
	Unborn  bool   // a child of a split whose parent still has its records
}

// Sender sends a request to a server and returns the result; nil for CLEAR_SCANNER, which has none.
type Sender func(address string, req *proto.Request) ([]byte, error)

// Browser is safe for concurrent use, and the zero value is ready.
type Browser struct {
	long keystore.Cursors // keys that do not fit into a URL
}

// reader reads one page.
type reader struct {
	*Browser
	table *Table
	send  Sender
	query
	page     console.Records
	bytes    int // of the keys and values behind page.Rows
	requests int
}

// query holds the parameters of a request.
type query struct {
	redis               bool
	key, element, match []byte // nil if absent
	// A cursor is a number and a position. Their meanings depend on the type of the page.
	number   int
	position []byte
}

// Read returns the page that the parameters ask for; see conf/docs/reference/http-api.md.
func (b *Browser) Read(t *Table, send Sender, args url.Values) (*console.Records, error) {
	r := &reader{Browser: b, table: t, send: send}
	r.page.Rows = []console.Record{}
	if err := r.parse(args); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrQuery, err)
	}
	var err error
	switch {
	case r.redis && r.key == nil:
		err = r.redisKeys()
	case r.redis:
		err = r.redisKey()
	case r.element != nil:
		err = r.record()
	case len(r.key) == 0: // the records of the empty hash key are spread over all partitions
		err = r.allRecords()
	default:
		err = r.hashKey()
	}
	return &r.page, err
}

func (r *reader) parse(args url.Values) (err error) {
	switch as := args.Get("as"); as {
	case "", "records":
	case "redis":
		r.redis = true
	default:
		return fmt.Errorf("as=%s: want records or redis", proto.Printable(as))
	}
	for name, to := range map[string]*[]byte{"key": &r.key, "element": &r.element, "match": &r.match} {
		if args.Has(name) {
			if *to, err = r.resolve(args.Get(name)); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
		}
	}
	if len(r.key) > engine.MaxHashKeyLen {
		return fmt.Errorf("the key is longer than %d bytes", engine.MaxHashKeyLen)
	}
	if cursor := args.Get("cursor"); cursor != "" {
		number, position, _ := strings.Cut(cursor, "/")
		n, err := strconv.ParseUint(number, 10, 31)
		if err != nil {
			return errors.New("the cursor is malformed")
		}
		r.number = int(n)
		if r.position, err = r.resolve(position); err != nil {
			return fmt.Errorf("cursor: %w", err)
		}
	}
	return nil
}

func (r *reader) full() bool { return len(r.page.Rows) >= pageRows || r.bytes >= pageBytes }

func (r *reader) searchedEnough() bool { return r.full() || r.requests >= searchRequests }

func (r *reader) add(row console.Record) {
	for _, b := range []*console.Bytes{row.Key, row.Name, row.Value} {
		if b != nil {
			r.bytes += b.Size
		}
	}
	r.page.Rows = append(r.page.Rows, row)
}

func (r *reader) continueAt(number int, position []byte) {
	r.page.Next = strconv.Itoa(number) + "/" + r.ref(position)
}

// call sends a request to the primary of the partition that has a hash.
func (r *reader) call(code proto.Code, hash uint64, args []byte) ([]byte, error) {
	parts := r.table.Partitions
	part := int(hash % uint64(len(parts)))
	if parts[part].Unborn {
		part -= len(parts) / 2
	}
	if parts[part].Primary == "" {
		return nil, fmt.Errorf("partition %d has no primary", part)
	}
	r.requests++
	g := proto.GPID{App: r.table.ID, Part: int32(part)}
	result, err := r.send(parts[part].Primary, &proto.Request{Code: code, GPID: g, Hash: hash, Args: args})
	if err != nil && !errors.Is(err, ErrDenied) {
		err = fmt.Errorf("cannot read partition %d at %s: %w", part, parts[part].Primary, err)
	}
	return result, err
}
