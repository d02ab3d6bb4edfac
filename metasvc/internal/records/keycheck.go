package records

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"time"

	"pegasus/engine/redis/keystore"
	"pegasus/metasvc/internal/replicacheck"
	"pegasus/netcore/login"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

const (
	// stepTime is the time after which a step sends no further request.
	stepTime = 500 * time.Millisecond
	// keysPerScan is the COUNT of keystore.KeyCheck.
	keysPerScan = "1000"
)

// CheckKeys runs a step of the job check_keys, and leaves the results in it.
func CheckKeys(ctx context.Context, dial login.Dial, step *replicacheck.KeyStep) {
	ctx, cancel := context.WithTimeout(ctx, step.Timeout)
	defer cancel()
	send := relay(ctx, dial, login.MemberName, step.Timeout)
	spell, end := context.WithTimeout(ctx, stepTime)
	defer end()
	for i := range step.Walks {
		for w := &step.Walks[i]; w.Err == nil && !w.Done() && spell.Err() == nil; {
			w.Err = advance(send, w)
		}
	}
	step.TimedOut = ctx.Err() != nil
}

// advance sends the next request of a walk.
func advance(send Sender, w *replicacheck.KeyWalk) error {
	if len(w.Pending) > 0 {
		return repairNext(send, w)
	}
	command := resp.AppendCommand(nil, []byte(keystore.KeyCheck), w.From, []byte(keysPerScan))
	reply, err := sendCommand(send, w, proto.CodeRedisRead, uint64(w.GPID.Part), proto.RedisRequest{Commands: command})
	if err != nil {
		return err
	}
	var found []replicacheck.MalformedKey
	for i := 2; i+1 < len(reply.Items); i += 2 {
		found = append(found, replicacheck.MalformedKey{Table: w.Table, Name: string(reply.Items[i].Text), Problem: string(reply.Items[i+1].Text)})
	}
	w.Scanned(bytes.Clone(reply.At(0).Text), reply.At(1).Int(), found)
	return nil
}

func repairNext(send Sender, w *replicacheck.KeyWalk) error {
	name := []byte(w.Pending[0].Name)
	req := proto.RedisRequest{
		HashKey: keystore.LayoutNamed(w.Layout).HashKey(name), Commands: resp.AppendCommand(nil, []byte(keystore.KeyRepair), name),
	}
	reply, err := sendCommand(send, w, proto.CodeRedisWrite, proto.KeyHash(req.HashKey), req)
	var refusal commandError
	switch {
	case errors.As(err, &refusal) && !strings.HasPrefix(string(refusal), "TRYAGAIN"):
		w.Settle(string(refusal))
	case err != nil:
		return err
	case keystore.RepairOutcome(reply.Int()) != keystore.RepairUnfinished:
		w.Settle("")
	}
	return nil
}

func sendCommand(send Sender, w *replicacheck.KeyWalk, code proto.Code, hash uint64, req proto.RedisRequest) (resp.Reply, error) {
	result, err := send(w.Primary, &proto.Request{Code: code, GPID: w.GPID, Hash: hash, Args: req.AppendArgs(nil)})
	if err != nil {
		return resp.Reply{}, err
	}
	return decodeReply(result)
}
