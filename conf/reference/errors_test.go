package reference

import (
	"testing"
	"time"

	"pegasus/clientlib/route"
	"pegasus/netcore/proto"
)

// causes describes the codes with which a replica server refuses a data request.
var causes = map[proto.ErrCode]string{
	proto.ErrTimeout:                "The server does not know the outcome, for example after a fail-over.",
	proto.ErrInvalidState:           "The replica is not the primary, or the table denies such requests.",
	proto.ErrObjectNotFound:         "The server has no replica of the partition, or the table is gone.",
	proto.ErrParentPartitionMisused: "The key has moved to another partition in a split.",
	proto.ErrNotEnoughMember:        "The partition has too few members to accept writes.",
	proto.ErrCapacityExceeded:       "Too many writes are in flight, or large replies use up their memory.",
	proto.ErrSplitting:              "The partition is being split.",
	proto.ErrBusy:                   "The table is throttled, or the server sheds load.",
	proto.ErrDiskInsufficient:       "A disk is too full for writes.",
	proto.ErrDiskIOError:            "A disk has failed.",
	proto.ErrHandlerNotFound:        "The server does not know the RPC.",
	proto.ErrInvalidParameters:      "The request is malformed.",
	proto.ErrInvalidData:            "The write is larger than `limits.max_write`, or the read is malformed.",
	proto.ErrOperationDisabled:      "The table does not allow the operation.",
	proto.ErrNotImplemented:         "The operation is not supported.",
	proto.ErrUnauthenticated:        "The cluster requires a login.",
	proto.ErrACLDeny:                "The user lacks a permission.",
	proto.ErrTryAgain:               "An earlier attempt of the write is still in flight, or the write that must precede it is not executed yet.",
	proto.ErrExpired:                "The replica cannot tell whether an earlier attempt of the write was executed.",
}

// TestErrors takes the client's reaction to each code from the client's own rules.
func TestErrors(t *testing.T) {
	reactions := map[route.Step]string{
		route.Again:     "retries; then `ErrRetriable`",
		route.Refused:   "`ErrRefused`",
		route.Exhausted: "`ErrRetriable`",
		route.Doubtful:  "`ErrUnknownOutcome`",
	}
	var s Section
	s.Table("code", "cause", "read", "write")
	for i := 1; i < 256; i++ {
		c := proto.ErrCode(i)
		var read, write route.Attempts
		write.Identify()
		onRead := reactions[read.Judge(false, route.Replied, c, time.Hour, new(route.Rand)).Step]
		step := write.Judge(true, route.Replied, c, time.Hour, new(route.Rand)).Step
		onWrite := reactions[step]
		switch {
		case step == route.Again && write.InDoubt():
			onWrite = "retries; then " + reactions[route.Doubtful]
		case !write.Identified():
			onWrite = "is sent again without its ID"
		}
		if c == proto.ErrTryAgain || c == proto.ErrExpired {
			onRead = "does not occur"
		}
		if causes[c] != "" {
			s.Row(Code(c.String()), causes[c], onRead, onWrite)
		} else if step != route.Doubtful {
			t.Errorf("the client has a rule for %v, which errors_test.go does not describe", c)
		}
	}
	s.Check(t, "errors.md")
}
