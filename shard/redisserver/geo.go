package redisserver

import (
	"errors"
	"slices"
	"strconv"

	"pegasus/engine"
	"pegasus/engine/geoindex"
	"pegasus/engine/redis"
	"pegasus/netcore/resp"
)

// In a geo table (redis.geo), a member is a key whose string holds coordinates, and the key
// argument of GEOADD and its relatives is ignored. This file has the commands that read points;
// geowrites.go has those that change them.

// geoExecutor executes the commands of a connection on a geo table, one at a time.
type geoExecutor struct {
	conn      *Conn
	tasks     []*geoTask // of the current command
	sendReply func()     // sends its reply
}

// read replies with the output of query, or with its error.
func (p *geoExecutor) read(query func(*geoindex.Tables, *resp.Writer) error) verdict {
	w := p.conn.newReply(nil)
	p.runTasks(1, p.conn.host.Now()+int64(p.conn.server.Limits.Reply), func(t *geoindex.Tables) {
		if err := query(t, &w); err != nil {
			w = resp.Writer{B: errorReply(err)}
		}
	}, func() []byte { return p.conn.endReply(&w) })
	return proceed
}

func errorReply(err error) []byte {
	var text encodedError
	if errors.As(err, &text) {
		return text
	}
	w := resp.Writer{}
	w.Error("ERR " + err.Error())
	return w.B
}

var errLongKey = errors.New("the key is longer than " + strconv.Itoa(engine.MaxHashKeyLen) + " bytes")

// valuesOf reads the strings of members.
func valuesOf(t *geoindex.Tables, members ...[]byte) ([][]byte, error) {
	keys := make([]geoindex.Key, len(members))
	for i, name := range members {
		if len(name) > engine.MaxHashKeyLen {
			return nil, errLongKey
		}
		keys[i] = redis.StringKey(name)
	}
	return t.Values(keys...)
}

func (p *geoExecutor) positions(_ *redis.Command, words [][]byte) verdict {
	return p.replyForEachMember(words[2:], redis.OfPoints.AppendPoint)
}

func (p *geoExecutor) hashes(_ *redis.Command, words [][]byte) verdict {
	return p.replyForEachMember(words[2:], func(w *resp.Writer, at geoindex.Point) { w.Text(redis.GeoHash(at)) })
}

func (p *geoExecutor) replyForEachMember(members [][]byte, write func(*resp.Writer, geoindex.Point)) verdict {
	return p.read(func(t *geoindex.Tables, w *resp.Writer) error {
		w.Array(len(members))
		for some := range slices.Chunk(members, geoindex.Batch) {
			values, err := valuesOf(t, some...)
			if err != nil {
				return err
			}
			for _, value := range values {
				if at, ok := t.Position(value); ok {
					write(w, at)
				} else {
					w.Null()
				}
			}
		}
		return nil
	})
}

func (p *geoExecutor) distance(_ *redis.Command, words [][]byte) verdict {
	metres, problem := redis.OfPoints.DistUnit(words)
	if problem != "" {
		return verdict(problem)
	}
	return p.read(func(t *geoindex.Tables, w *resp.Writer) error {
		values, err := valuesOf(t, words[2:4]...)
		if err != nil {
			return err
		}
		a, hasA := t.Position(values[0])
		b, hasB := t.Position(values[1])
		switch {
		case values[0] == nil || values[1] == nil:
			w.Null()
		case !hasA || !hasB:
			return geoindex.ErrNoCoordinates
		default:
			redis.OfPoints.AppendDistance(w, geoindex.Earth.Distance(a, b)/metres)
		}
		return nil
	})
}

var errNoMember = errors.New("not found")

func (p *geoExecutor) search(cmd *redis.Command, words [][]byte) verdict {
	q, problem := redis.OfPoints.ReadGeoQuery(cmd, words)
	if problem == "" && q.Store != nil {
		problem = "ERR results cannot be stored in a table of points, see redis.geo"
	}
	if problem != "" {
		return verdict(problem)
	}
	return p.read(func(t *geoindex.Tables, w *resp.Writer) error {
		results, err := search(t, q)
		for i := range results {
			results[i].Hash = redis.NameOf(results[i].Key)
		}
		q.AppendReply(w, results)
		return err
	})
}

func search(t *geoindex.Tables, q *redis.GeoQuery) ([]geoindex.Result, error) {
	query := q.Query
	if q.Member != nil {
		values, err := valuesOf(t, q.Member)
		if err != nil {
			return nil, err
		}
		var ok bool
		query.Center, ok = t.Position(values[0])
		if values[0] == nil {
			return nil, errNoMember
		} else if !ok {
			return nil, geoindex.ErrNoCoordinates
		}
	}
	if q.None {
		return nil, nil
	}
	if !q.Any {
		return t.Search(query)
	}
	query.Order = geoindex.Unordered
	results, err := t.Search(query)
	q.Order.Sort(results)
	return results, err
}
