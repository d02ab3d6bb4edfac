package perf

import (
	"errors"
	"strings"

	"pegasus/clientlib"
)

// errLate ends an operation that succeeded after Config.Timeout.
var errLate = errors.New("perf: the reply came after the timeout")

// errNoConnection ends an operation whose connection could not be opened.
var errNoConnection = errors.New("perf: no connection")

// Unsent returns the number of failed operations that never left the load generator.
func (r *Report) Unsent() (n int64) {
	for text, count := range r.Errors {
		for _, err := range []error{errOverload, errNoConnection, clientlib.ErrPipelineFull} {
			if strings.Contains(text, err.Error()) {
				n += count
				break
			}
		}
	}
	return n
}
