package redis

import (
	"bytes"
	"slices"
	"strconv"

	"pegasus/netcore/clusterversion"
	"pegasus/netcore/resp"
)

// A primary cannot answer INFO or PUBSUB for a script, and has the libraries of functions only if
// they are in its partition. It then stops the request without effect, and replies with a question.
// The Redis port sends the request again, with the answer in proto.RedisRequest.Answers.

// Question is a command that the Redis port has to answer: INFO, PUBSUB, FLUSHDB, or FCALL with the
// name of a function. The answer to the last is the source of the library, or empty if there is
// none.
type Question struct {
	Words [][]byte
	V3    bool
}

// FunctionQuestion returns the question for the library of a function.
func FunctionQuestion(name []byte) Question {
	return Question{Words: [][]byte{[]byte("fcall"), bytes.ToLower(name)}}
}

const (
	// questionPrefix is followed by the quoted question.
	questionPrefix = "ERR only the Redis port can complete this request; it had no effect: "
	// maxQuestion is the maximum size of a question, in bytes.
	maxQuestion = 1 << 20
)

func (q Question) encode() []byte {
	return resp.AppendCommand(strconv.AppendBool(nil, q.V3), q.Words...)
}

// QuestionIn recognizes a reply that is a question.
func QuestionIn(reply []byte) (q Question, ok bool) {
	quoted, ok := bytes.CutPrefix(reply, []byte("-"+questionPrefix))
	if !ok {
		return q, false
	}
	text, _ := strconv.Unquote(string(bytes.TrimSpace(quoted)))
	version, _, _ := bytes.Cut([]byte(text), []byte("*"))
	command, err := resp.Decode([]byte(text[len(version):]))
	for _, word := range command.Items {
		q.Words = append(q.Words, word.Text)
	}
	q.V3 = string(version) == "true"
	return q, err == nil && len(q.Words) > 0
}

// AppendAnswer adds the answer to a question to those of a request.
func (q Question) AppendAnswer(answers, answer []byte) []byte {
	w := resp.Writer{B: slices.Clip(answers)}
	w.Bulk(q.encode())
	w.Bulk(answer)
	return w.B
}

// AnswerIn finds the answer to a question among those of a request.
func (q Question) AnswerIn(answers []byte) (answer []byte, found bool) {
	for wanted := q.encode(); len(answers) > 0; {
		question, rest, _ := resp.Cut(answers)
		reply, rest, err := resp.Cut(rest)
		if err != nil {
			break
		} else if bytes.Equal(question.Text, wanted) {
			return reply.Text, true
		}
		answers = rest
	}
	return nil, false
}

// ask returns the answer to a question. If ok is false, the evaluation has stopped.
func (w *Work) ask(q Question) (answer []byte, ok bool) {
	if answer, ok = q.AnswerIn(w.answers); ok {
		return answer, true
	}
	if text := q.encode(); len(text) > maxQuestion {
		w.abort("ERR a script's call of " + string(q.Words[0]) + " is longer than 1 MiB; it had no effect")
	} else {
		w.abort(questionPrefix + strconv.Quote(string(text)))
	}
	return nil, false
}

// flushQuestion asks whether a script may flush its table. Any answer says that it may, so a
// request with one needs the permission of a flush; see Inspector.Guarded.
var flushQuestion = Question{Words: [][]byte{[]byte("flushdb")}}

// askToFlush returns the reason why a script cannot call FLUSHDB with some options, or else stops
// the evaluation unless the port has agreed.
func (w *Work) askToFlush(options [][]byte) (problem string) {
	err := clusterversion.Require(w.Env.Version, clusterversion.FurtherLocks, "'flushdb' in a script")
	switch {
	case err != nil:
		return "ERR " + err.Error()
	case !ValidFlushOptions(options):
		return syntaxError
	}
	w.ask(flushQuestion)
	return ""
}

// askPort runs a command that only the Redis port can answer.
func askPort(c *call) {
	if err := clusterversion.Require(c.Env.Version, clusterversion.PortCommandsInScripts, "'"+c.cmd.Name+"' in a script"); err != nil {
		c.fail("ERR " + err.Error())
	} else if reply, ok := c.ask(Question{c.words, c.Out.V3}); ok {
		if _, err := resp.Decode(reply); err != nil { // native clients can send any answer
			c.fail(syntaxError)
		} else {
			c.Out.Append(reply)
		}
	}
}
