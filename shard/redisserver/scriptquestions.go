package redisserver

import (
	"bytes"
	"regexp"
	"strings"

	"pegasus/engine/redis"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

// A primary may reply to a script with a redis.Question. The request is then sent again with the
// answer, so no later command of the connection may have begun.

// scriptUse describes the scripts and functions of a command or transaction.
type scriptUse struct {
	runsScript       bool                // it runs a script or function
	mayAsk           bool                // a question is expected
	changesLibraries bool                // it may change libraries
	functions        map[scriptID][]byte // the names of those that it calls, if answers lacks them
	answers          []byte
}

// questionPattern matches a source that probably calls INFO, PUBSUB or FLUSHDB.
var questionPattern = regexp.MustCompile(`\(\s*["'](?i:info|pubsub|flushdb)["']`)

const (
	// maxQuestions limits how often a request runs again.
	maxQuestions          = 100
	tooManyQuestionsReply = "-ERR the scripts of a request may use 100 different functions and calls of INFO and PUBSUB; it had no effect\r\n"
	questionTooLateReply  = "-TRYAGAIN the script needs a reply from this server, but later commands have begun; it had no effect\r\n"
)

// start starts the call of a command or transaction. With exclusive, later commands wait for it.
func (u scriptUse) start(c *Conn, call *Call, exclusive bool) {
	for _, name := range u.functions {
		found, leased := c.scripts.leasedLibrary(name)
		u.mayAsk = u.mayAsk || found.mayAsk || !leased
		if leased && !c.db.layout.Single {
			u.answers = redis.FunctionQuestion(name).AppendAnswer(u.answers, found.text)
		}
	}
	if u.runsScript || u.changesLibraries {
		d := &scriptCall{conn: c, call: call, firstSeq: call.firstSeq, changesLibraries: u.changesLibraries, nextConverter: call.convertReply}
		call.convertReply = d.convertReply
		if len(u.answers) > 0 {
			d.setAnswers(u.answers)
		}
	}
	if exclusive || u.mayAsk || u.changesLibraries {
		c.calls.startExclusive(call)
	} else {
		c.calls.start(call)
	}
}

// scriptCall intercepts the replies to a call with scripts or functions. It answers their
// questions, and delays the reply to a change of libraries until all leases have ended.
type scriptCall struct {
	conn             *Conn
	call             *Call
	firstSeq         int32
	nextConverter    func(*Call, []byte) ([]byte, bool) // the previous Call.convertReply, or nil
	answers          []byte
	questions        int
	changesLibraries bool
}

func (d *scriptCall) convertReply(call *Call, reply []byte) ([]byte, bool) {
	c := d.conn
	switch q, asked := redis.QuestionIn(reply); {
	case asked && d.questions == maxQuestions:
		reply = []byte(tooManyQuestionsReply)
	case asked && !call.isExclusive && !c.mayBecomeExclusive(call):
		reply = []byte(questionTooLateReply)
	case asked:
		if _, answered := q.AnswerIn(d.answers); !answered { // otherwise the script has imitated it
			d.resendWithAnswer(q)
			return nil, false
		}
	case d.changesLibraries && reply[0] != '-' && !call.layout.Single:
		d.changesLibraries, reply = false, bytes.Clone(reply)
		d.suspend()
		c.host.After(scriptLease+scriptLease/100, func() { // clocks run at slightly different rates
			d.resume(func() { c.calls.finish(call, reply) })
		})
		return nil, false
	}
	if d.nextConverter == nil {
		return reply, true
	}
	return d.nextConverter(call, reply)
}

// mayBecomeExclusive reports whether no later command that depends on a call has begun. In the
// spread layout those wait for every script. A SELECT whose reply is muted leaves no trace in the
// reply queue.
func (c *Conn) mayBecomeExclusive(call *Call) bool {
	return (call.replyNumber+1 == c.replies.nextNumber() || call.layout.Spread) && call.table == c.db.table
}

// suspend keeps the call from being sent or timing out until resume.
func (d *scriptCall) suspend() {
	if !d.call.isExclusive {
		d.call.isExclusive = true
		d.conn.order.BeginExclusive()
	}
	d.call.isSuspended, d.call.wasAttempted = true, false
}

// resume continues unless the call has ended with its connection.
func (d *scriptCall) resume(then func()) {
	if d.conn.calls.find(d.firstSeq) == d.call {
		d.call.isSuspended = false
		then()
	}
}

func (d *scriptCall) setAnswers(answers []byte) {
	var req proto.RedisRequest
	_ = req.DecodeArgs(d.call.Args) // the connection has encoded it
	d.answers, req.Answers = answers, answers
	d.call.Args = req.AppendArgs(nil)
}

// resendWithAnswer sends the request again with the answer to a question.
func (d *scriptCall) resendWithAnswer(q redis.Question) {
	c := d.conn
	d.questions++
	d.suspend()
	c.host.After(0, func() { // it may send, which it must not during the delivery of a reply
		c.answerQuestion(q, func(r scriptResult) {
			d.resume(func() {
				if r.failure != nil {
					c.calls.finish(d.call, r.failure)
					return
				}
				d.setAnswers(q.AppendAnswer(d.answers, r.text))
				c.calls.sendNext(d.call)
			})
		})
	})
}

// answerQuestion needs no check of permissions, because the primary has let the user read the
// table.
func (c *Conn) answerQuestion(q redis.Question, done func(scriptResult)) {
	w := resp.Writer{V3: q.V3}
	switch name := strings.ToLower(string(q.Words[0])); {
	case c.closed:
	case name == "fcall" && len(q.Words) == 2:
		c.scripts.fetchLibrary(q.Words[1], done)
		return
	case name == "pubsub" && len(q.Words) > 1:
		query, problem := parsePubSub(q.Words)
		if problem == proceed {
			c.broadcastQuery(query, func(reply []byte) { done(scriptResult{text: reply}) })
			return
		}
		w.Error(string(problem))
	case name == "flushdb" && !c.server.AllowFlush:
		done(scriptResult{failure: []byte("-" + flushDisabled + "\r\n")})
		return
	case name == "flushdb":
		auditFlush(c, c.db.table, "started")
	case name == "info":
		c.infoForScript(q, done)
		return
	}
	done(scriptResult{text: w.B})
}

// infoForScript answers INFO as in a transaction, in the protocol version of the script.
func (c *Conn) infoForScript(q redis.Question, done func(scriptResult)) {
	c.publishState()
	r := &infoRequest{words: q.Words, missingResults: 1}
	r.inquiry = &inquiry{conn: c, clusterWide: c.seesAllServers(), sendReply: func([]byte) {
		w := resp.Writer{V3: q.V3}
		w.Verbatim(r.text.String())
		done(scriptResult{text: w.B})
	}}
	r.collectStats()
}
