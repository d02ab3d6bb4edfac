package admin

import (
	"context"
	"fmt"
	"strings"

	"pegasus/netcore/proto"
)

// ReplaceTable carries out a step of replacing a table by a copy, as the shell's merge and
// set_layout do. It returns the lease that proto.ReplaceBlock begins.
//
// The error matches proto.ErrNotImplemented below cluster version 6, and proto.ErrTryAgain if the
// lease has ended or the step has to wait for a split or another replacement.
func (a Admin) ReplaceTable(ctx context.Context, r proto.ReplaceRequest) (lease int64, err error) {
	answer, err := a.leaderCommand(ctx, "table.replace", string(r.Step), fmt.Sprint(r.Table), fmt.Sprint(r.Copy), fmt.Sprint(r.Lease))
	switch {
	case err == nil:
		return answer.Lease, nil
	case isUnknownCommand(err):
		return 0, failure{proto.ErrNotImplemented, "the meta leader runs a release before 1.5.0"}
	}
	for _, code := range []proto.ErrCode{proto.ErrNotImplemented, proto.ErrTryAgain} {
		if text, ok := strings.CutPrefix(err.Error(), code.String()+": "); ok {
			return 0, failure{code, text}
		}
	}
	return 0, err
}
