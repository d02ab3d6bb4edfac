package wholekey

import (
	"context"
	"errors"
	"strings"

	"pegasus/clientlib"
	"pegasus/engine/redis/keystore"
)

// Function runs FUNCTION with its arguments in a table. The change must be idempotent. Unlike on the
// Redis port, servers may run the old code for half a second more.
func Function(ctx context.Context, t *clientlib.Table, args ...any) error {
	command := append(Words("scriptstore", keystore.ScriptsKey, "function"), Words(args...)...)
	_, err := Remote{t, []byte(keystore.ScriptsKey)}.Do(ctx, command)
	return err
}

// CopyScript stores a record of keystore.RoleScript, which may also be part of a library of
// functions. With keep, an existing library stays.
func (t *Target) CopyScript(ctx context.Context, r *clientlib.Record, keep bool) error {
	switch {
	case keystore.IsFunction(r.SortKey): // loading the library writes it
		return nil
	case !keystore.IsLibrary(r.SortKey):
		return t.LoadScript(ctx, r)
	case !keep:
		return Function(ctx, t.Table, "load", "replace", r.Value)
	}
	err := Function(ctx, t.Table, "load", r.Value)
	if refusal, ok := errors.AsType[Refusal](err); ok && strings.HasPrefix(string(refusal), "Library '") { // it exists
		return nil
	}
	return err
}
