package admin

import (
	"regexp"
	"strings"
	"time"

	"slices"

	"pegasus/netcore/jsonanswer"
	"pegasus/shard/internal/observability/monitor"
	"pegasus/shard/internal/request/session"
)

// perfMatcher builds a filter from a command's arguments. Without arguments it matches everything.
type perfMatcher func(args []string) (func(name string) bool, error)

func matchText(match func(name, arg string) bool) perfMatcher {
	return func(args []string) (func(string) bool, error) {
		return func(name string) bool {
			return len(args) == 0 || slices.ContainsFunc(args, func(a string) bool { return match(name, a) })
		}, nil
	}
}

// matchExpression takes basic regular expressions, in which brackets and some others are plain
// characters. An expression covers the whole name.
func matchExpression(args []string) (func(string) bool, error) {
	all := make([]*regexp.Regexp, len(args))
	for i, a := range args {
		e, err := regexp.Compile("^(?:" + extended(a) + ")$")
		if err != nil {
			return nil, err
		}
		all[i] = e
	}
	return func(name string) bool {
		return len(all) == 0 || slices.ContainsFunc(all, func(e *regexp.Regexp) bool { return e.MatchString(name) })
	}, nil
}

// extended converts a POSIX basic regular expression to Go's syntax. In a basic one, ( ) { } | + ?
// are literal, and so is a star with nothing to repeat.
func extended(basic string) string {
	var out strings.Builder
	for i := 0; i < len(basic); i++ {
		switch c := basic[i]; {
		case c == '\\' && i+1 < len(basic):
			i++
			if !strings.ContainsRune("(){}", rune(basic[i])) {
				out.WriteByte('\\')
			}
			out.WriteByte(basic[i])
		case strings.IndexByte("(){}|+?", c) >= 0, c == '*' && i == 0:
			out.WriteByte('\\')
			out.WriteByte(c)
		default:
			out.WriteByte(c)
		}
	}
	return out.String()
}

// perfCounters returns a command that lists counters. They are collected off the loops.
func perfCounters(matcher perfMatcher) func(*Server, Loop, *session.Call, []string) {
	return func(s *Server, home Loop, c *session.Call, args []string) {
		now := time.Now()
		answer := struct {
			Result    string                `json:"result"`
			Timestamp int64                 `json:"timestamp"`
			At        string                `json:"timestamp_str"`
			Counters  []monitor.PerfCounter `json:"counters"`
		}{"OK", now.Unix(), now.Format("2006-01-02 15:04:05"), []monitor.PerfCounter{}}
		match, err := matcher(args)
		if err != nil {
			answer.Result = "ERROR: invalid filter: " + err.Error()
		}
		asked := *c
		err = s.Pages.Submit(func() {
			if match != nil {
				answer.Counters = slices.DeleteFunc(s.Collector.PerfCounters(), func(p monitor.PerfCounter) bool { return !match(p.Name) })
			}
			text, err := jsonanswer.Marshal(&answer)
			if err != nil {
				text = []byte(err.Error())
			}
			home.Post(func() { answerText(home, &asked, string(text)) })
		})
		if err != nil {
			answerText(home, c, `{"result":"ERROR: too many pages are being made"}`)
		}
	}
}
