package monitor

import (
	"fmt"
	"hash/maphash"
	"time"

	"pegasus/metasvc/console"
	"pegasus/metasvc/internal/server"
	"pegasus/netcore/httpfront"
	"pegasus/netcore/jsonanswer"
)

// Answers of the API are made once for all who look, and not at all for those who have them already: an answer names itself by a
// hash of what it says, and who asks with that name is told in a hundred bytes that it is still so.

const (
	// An answer looks at every partition, at worst. It is made again when it is as old as answerAge and as answerShare times what it
	// took to make: however large the cluster and however many look at it, that is the share of the loop that it costs.
	answerAge   = time.Second
	answerShare = 50
	// maxAnswers bounds those that are kept: the overview, the map, and one for every table and node that somebody looks at.
	maxAnswers = 64
)

// answerCache has answers by the names of their requests. Only a leader has some.
type answerCache map[string]*answer

type answer struct {
	body []byte // the fields of a JSON object, and its last brace
	etag string
	At   int64 // loop time
	cost int64 // what it took of the loop
}

var etagSeed = maphash.MakeSeed() // other processes have other names for the same

// Fresh returns an answer that was made a moment ago, or nil.
func (w *Watcher) Fresh(name string) *answer {
	a := w.Cache[name]
	if a != nil && w.s.Loop.ReadClock()-a.At > max(int64(answerAge), answerShare*a.cost) {
		delete(w.Cache, name)
		return nil
	}
	return a
}

// Make makes an answer of what look says, in the lane, unless whoever asked before has had it made
// meanwhile: all answers are made one after the other. It is nil when look has nothing to say, and
// lost when this meta does not lead any more.
func (w *Watcher) Make(name string, look func(*server.Survey) (any, bool)) (a *answer, lost bool, err error) {
	by := &server.Survey{Server: w.s}
	if !by.Turn(func() { a = w.Fresh(name) }) || a != nil {
		return a, by.Over, nil
	}
	v, ok := look(by)
	if by.Over || !by.Leads {
		return nil, true, nil
	}
	if !ok {
		return nil, false, nil
	}
	body, err := jsonanswer.Marshal(v)
	if err != nil {
		return nil, false, err
	}
	a = &answer{body: body[1:], etag: fmt.Sprintf("%x", maphash.Bytes(etagSeed, body)), cost: by.Cost}
	return a, !by.Turn(func() {
		if len(w.Cache) >= maxAnswers {
			clear(w.Cache)
		}
		a.At = w.s.Loop.ReadClock()
		w.Cache[name] = a
	}), nil
}

// Page is the answer for one who knows it by etag, or does not. more are fields that are not part of what the etag names; without
// them somebody who knows the answer learns nothing new.
func (a *answer) Page(etag string, now int64, more *console.News) httpfront.Response {
	if etag == a.etag && (more == nil || len(more.Events) == 0) {
		return httpfront.Response{Status: 204}
	}
	head, err := jsonanswer.Marshal(console.Head{Etag: a.etag, Now: now, News: more})
	if err != nil {
		return httpfront.Text(500, err.Error())
	}
	body := make([]byte, 0, len(head)+len(a.body))
	body = append(append(body, head[:len(head)-1]...), ',')
	return httpfront.Response{ContentType: "application/json", Body: append(body, a.body...)}
}
