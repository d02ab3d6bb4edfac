package clientlib

import (
	"context"
	"errors"
	"math"
	"math/rand/v2"

	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

// NewRequestID returns an ID for one administrative change, with which CommandWithID can repeat it.
// The ID is zero if the cluster accepts none; then the change must not be repeated.
func (c *Client) NewRequestID(ctx context.Context) (proto.RequestID, error) {
	var resp proto.QueryCfgResponse
	err := c.ask(ctx, clusterQuestion(&resp))
	if _, answered := err.(*ServerError); err != nil && !answered {
		return proto.RequestID{}, err
	}
	if resp.Cluster == nil || resp.Cluster.Version < clusterversion.AdminRequestIDs {
		return proto.RequestID{}, nil
	}
	return proto.RequestID{Random: 1 + rand.Int64N(math.MaxInt64), After: resp.Cluster.Receipts}, nil
}

// clusterQuestion asks for resp.Cluster. A follower forwards this form of the query, as it would a
// change.
func clusterQuestion(resp *proto.QueryCfgResponse) *question {
	return &question{
		code: proto.CodeCMQueryPartitionConfigByIndex, request: &proto.QueryCfgRequest{WantCluster: true}, response: resp, patient: true,
		verdict: func() (proto.ErrCode, *string) { return resp.Err, nil },
	}
}

// CommandWithID sends one attempt of a remote command to a meta server, like AskNode, and returns
// the text of its answer. id may be zero.
func (c *Client) CommandWithID(ctx context.Context, address string, id proto.RequestID, command *proto.Command) (text string, err error) {
	ctx, cancel := c.bounded(ctx)
	defer cancel()
	if err := c.exchange(ctx, address, proto.GPID{}, proto.CodeCLICall, command, proto.AppendArgs(id.Append(nil), command, 1), &text); err != nil {
		return "", err
	}
	return text, nil
}

// identify gives a change its request ID, and records whether the question may be sent again.
func (c *Client) identify(ctx context.Context, q *question) (err error) {
	switch {
	case onlyReads(q.code, q.request):
		q.repeats = true
	case q.code == proto.CodeCMStartRecovery, q.code == proto.CodeCLICall:
		// Meta servers that await a recovery answer nothing else, and commands have CommandWithID.
	default:
		if q.id, err = c.NewRequestID(ctx); !q.id.IsZero() {
			q.repeats, q.patient = true, true
		}
	}
	var op *OpError
	if errors.As(err, &op) {
		op.Op, op.Table = opName(q.code), q.table
	}
	return err
}

// precedesReceipt reports whether a meta server can answer with a code before it has looked for the
// receipt. Such an answer says nothing about an earlier attempt.
func precedesReceipt(rpc proto.Code, code proto.ErrCode) bool {
	return code == proto.ErrACLDeny || code == proto.ErrUnauthenticated || code == proto.ErrBusy ||
		rpc == proto.CodeCMStartRestore && code == proto.ErrInvalidParameters // a provider that this server lacks
}
