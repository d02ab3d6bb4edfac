package fromredis

import (
	"context"
	"errors"
	"strings"

	"pegasus/clientlib/internal/wholekey"
)

// The libraries of functions of a Redis serve all its databases, so every table gets them.

// function runs FUNCTION in all tables, and reports a refusal as an omission.
func (m *Import) function(ctx context.Context, args ...any) error {
	for db, table := range m.Tables {
		if table == nil {
			continue
		}
		err := wholekey.Function(ctx, table, args...)
		if refusal, ok := errors.AsType[wholekey.Refusal](err); ok && refusal == "Library not found" {
			continue
		} else if ok {
			err = m.omit(Omission{DB: db, Why: "a library of functions: " + string(refusal)})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// followFunction repeats a FUNCTION command of the stream. A table may also hold libraries from other
// sources, so they are never flushed.
func (m *Import) followFunction(ctx context.Context, w command) error {
	if len(w) < 2 {
		return nil
	}
	sub, last := strings.ToLower(string(w[1])), w[len(w)-1]
	if sub == "flush" || sub == "restore" && strings.EqualFold(string(last), "flush") {
		if err := m.omit(Omission{Why: "the flush of the libraries of functions"}); err != nil {
			return err
		}
	}
	switch {
	case sub == "load":
		return m.function(ctx, sub, "replace", last)
	case sub == "delete":
		return m.function(ctx, sub, last)
	case sub == "restore" && len(w) > 2:
		return m.function(ctx, sub, w[2], "replace")
	}
	return nil
}
