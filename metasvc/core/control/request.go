package control

import (
	"fmt"
	"slices"
	"strings"

	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

// Decision is a controller's response to a request, or to the result of a task that a request
// started. The first field that is set counts.
type Decision struct {
	// Task runs outside the loop; its result is decided on in turn.
	Task any
	// Command is proposed, and the caller gets its result.
	Command state.Body
	Result  state.Result
}

// Reject answers a request with an error.
func Reject(err proto.ErrCode, format string, args ...any) Decision {
	return Decision{Result: state.Result{Err: err, Hint: fmt.Sprintf(format, args...)}}
}

// Refuse returns the refusal of a function that turns a request into a command.
func Refuse(err proto.ErrCode, format string, args ...any) (state.Body, state.Result) {
	return nil, state.Result{Err: err, Hint: fmt.Sprintf(format, args...)}
}

func HintOf(res state.Result) *string {
	if res.Hint == "" {
		return nil
	}
	return &res.Hint
}

// JoinPath appends a folder to a path that may be empty.
func JoinPath(path, folder string) string {
	for len(path) > 0 && path[len(path)-1] == '/' {
		path = path[:len(path)-1]
	}
	if path == "" {
		return folder
	}
	return path + "/" + folder
}

// CheckPaths returns why the folders that a request names at a provider are refused, or "".
func CheckPaths(paths ...string) string {
	for _, p := range paths {
		if slices.Contains(strings.Split(p, "/"), "..") || proto.Printable(p) != p {
			return fmt.Sprintf(`path %.300q: want no ".." and no control characters`, p)
		}
	}
	return ""
}

// CheckNewName returns why a table cannot be given a name, or "". Tables that got other names from
// earlier releases or from Apache Pegasus keep them, so only new names are checked.
func CheckNewName(name string) string {
	if err := proto.CheckTableName(name); err != nil {
		return err.Error()
	}
	return ""
}

func NoSuchApp(name string) string { return fmt.Sprintf("app(%s) does not exist", name) }

func MatchName(name, pattern string, t proto.PatternMatchType) (matched bool, hint string) {
	switch t {
	case proto.PMTMatchAll:
		return true, ""
	case proto.PMTMatchExact:
		return name == pattern, ""
	case proto.PMTMatchAnywhere:
		return strings.Contains(name, pattern), ""
	case proto.PMTMatchPrefix:
		return strings.HasPrefix(name, pattern), ""
	case proto.PMTMatchPostfix:
		return strings.HasSuffix(name, pattern), ""
	}
	str := "invalid"
	if t == proto.PMTMatchRegex {
		str = "regex"
	}
	return false, fmt.Sprintf("match_type is not supported: val=%d, str=%s", t, str)
}

// HintFrozen is the reason for ERR_STATE_FREEZED.
const HintFrozen = "current meta function level is freezed, since there are too few alive nodes"
