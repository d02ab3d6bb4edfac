package core

import (
	"reflect"

	"pegasus/metasvc/core/inspect"
	"pegasus/metasvc/state"
	"pegasus/netcore/access"
	"pegasus/netcore/invariant"
	"pegasus/netcore/proto"
)

// An operation is a request that clients can make of the cluster. Each is registered with reads or
// writes in the init function of the file that implements it, or with ownReads and its relatives if
// it is not an RPC.

// operation is an entry in the table of operations.
type operation struct {
	code proto.Code // CodeUnknown for a call of our own, which is not an RPC
	args reflect.Type
	// reads marks an operation that changes nothing.
	reads bool
	about func(args any) subjects
	// trim removes the tables that the caller may not see from a list response. It is nil if the
	// response is not a list.
	trim func(st *state.State, body any, visible tableFilter)
	// serve is called on the leader only. It answers w now or later.
	serve func(c *Core, now Now, w waiter, out *Effects)
	// answer builds the response, also for a request that was refused.
	answer func(o outcome) any
}

// outcome is the input for building a response.
type outcome struct {
	state.Result
	core *Core
	args any
}

var (
	byCode = make(map[proto.Code]*operation)
	byArgs = make(map[reflect.Type]*operation)
)

// reads registers an operation that changes nothing. fill builds the response when look is not
// called.
func reads[Q, A any](code proto.Code, about func(*Q) subjects, look func(*Core, *Q) *A, fill func(*A, outcome)) *operation {
	return readsLater(code, about, func(c *Core, _ Now, r *Q, w waiter, out *Effects) {
		out.Reply = append(out.Reply, Reply{Token: w.token, Body: look(c, r)})
	}, fill)
}

// readsLater is like reads, but serve sends the response itself.
func readsLater[Q, A any](code proto.Code, about func(*Q) subjects, serve func(*Core, Now, *Q, waiter, *Effects), fill func(*A, outcome)) *operation {
	op := writes(code, about, serve, fill)
	op.reads = true
	return op
}

// writes registers an operation that changes the state: serve validates it and proposes a command,
// and fill copies the result into the response.
func writes[Q, A any](code proto.Code, about func(*Q) subjects, serve func(*Core, Now, *Q, waiter, *Effects), fill func(*A, outcome)) *operation {
	op := answering(fill)
	op.code, op.args = code, reflect.TypeFor[*Q]()
	op.about = func(args any) subjects { return about(args.(*Q)) }
	op.serve = func(c *Core, now Now, w waiter, out *Effects) { serve(c, now, w.args.(*Q), w, out) }
	invariant.Assertf(byArgs[op.args] == nil && byCode[code] == nil, "two operations for %v", op.args)
	byArgs[op.args] = op
	if code != proto.CodeUnknown {
		byCode[code] = op
	}
	return op
}

// proposes is like writes for an operation that maps to one command: judge returns the command, or
// the result if there is nothing to do.
func proposes[Q, A any](code proto.Code, about func(*Q) subjects, judge func(*Core, Now, *Q) (state.Body, state.Result), fill func(*A, outcome)) {
	writes(code, about, func(c *Core, now Now, r *Q, w waiter, out *Effects) {
		cmd, res := judge(c, now, r)
		c.conclude(cmd, res, w, out)
	}, fill)
}

// conclude proposes a command, or answers at once if there is none or it would change nothing.
func (c *Core) conclude(cmd state.Body, res state.Result, w waiter, out *Effects) {
	done := cmd == nil
	if !done {
		res, done = c.st.Check(cmd)
	}
	if done {
		c.answerResult(w, res, out)
		return
	}
	c.propose(cmd, w, out)
}

// answering returns an operation that only builds a response, for a waiter whose response has more
// than the result of its command.
func answering[A any](fill func(*A, outcome)) *operation {
	return &operation{answer: func(o outcome) any {
		a := new(A)
		fill(a, o)
		return a
	}}
}

// ownReads, ownProposes and ownWrites register calls that are not RPCs. The remote command or HTTP
// handler that makes the call authorizes it.
func ownReads[Q any](look func(*Core, *Q) *AdminResponse) {
	reads(proto.CodeUnknown, theCluster, look, fillAdmin)
}

func ownProposes[Q any](judge func(*Core, Now, *Q) (state.Body, state.Result)) {
	proposes(proto.CodeUnknown, theCluster, judge, fillAdmin)
}

func ownWrites[Q any](serve func(*Core, Now, *Q, waiter, *Effects)) *operation {
	return writes(proto.CodeUnknown, theCluster, serve, fillAdmin)
}

// AdminResponse answers the calls that Apache Pegasus does not have.
type AdminResponse struct {
	Err   proto.ErrCode
	Hint  string
	Jobs  []proto.Job
	Nodes []inspect.NodeView

	Databases []string `json:",omitempty"` // must not be changed

	Backups []proto.BackupView
	Cluster *proto.BackedUpCluster
	Check   *proto.RestoreCheck `json:",omitempty"`
	Access  *access.Snapshot    `json:",omitempty"` // must not be changed

	Version  *proto.VersionStatus   `json:",omitempty"`
	Identity *proto.ClusterIdentity `json:",omitempty"`
}

// fillAdmin completes an AdminResponse.
func fillAdmin(a *AdminResponse, o outcome) {
	a.Err, a.Hint = o.Err, o.Hint
	if j := o.core.st.Job(o.Job); j != nil && o.core.role == Leading {
		a.Jobs = []proto.Job{o.core.ViewJob(j)}
		if b := o.core.st.Backup(o.Backup); b != nil {
			a.Backups = []proto.BackupView{o.core.backups.ViewBackup(b)}
		}
	}
}

// NewRequest returns a new request struct for an RPC that Core serves, nil for all others.
func NewRequest(code proto.Code) any {
	if op := byCode[code]; op != nil {
		return reflect.New(op.args.Elem()).Interface()
	}
	return nil
}

// OnlyReads reports whether a request changes nothing, so that it can be retried if its response is
// lost.
func OnlyReads(args any) bool {
	op := byArgs[reflect.TypeOf(args)]
	return op != nil && op.reads
}

// Refusal returns the response to a refused request, or nil if the request is not a registered
// operation.
func (c *Core) Refusal(args any, err proto.ErrCode, hint string) any {
	op := byArgs[reflect.TypeOf(args)]
	if op == nil {
		return nil
	}
	return op.answer(outcome{state.Result{Err: err, Hint: hint}, c, args})
}

// refusal returns the error of a meta server that cannot serve requests now, or ErrOK on the
// leader.
func (c *Core) refusal() proto.ErrCode {
	switch c.role {
	case Following:
		return proto.ErrForwardToOthers
	case Electing:
		return proto.ErrServiceNotActive
	}
	if c.recovering() {
		return proto.ErrUnderRecovery
	}
	return proto.ErrOK
}

func (c *Core) request(now Now, e Request, out *Effects) {
	op, err := byArgs[reflect.TypeOf(e.Args)], c.refusal()
	invariant.Assertf(op != nil, "request %T", e.Args)
	w := waiter{token: e.Token, op: op, args: e.Args}
	if err != proto.ErrOK && (err != proto.ErrUnderRecovery || op.code != proto.CodeCMStartRecovery) {
		c.answerErr(w, err, out)
		return
	}
	if !e.ID.IsZero() && !op.reads {
		w.id = e.ID
		if !c.admit(w, out) {
			return
		}
	}
	op.serve(c, now, w, out)
}

// answer sends a waiter the outcome of its command.
func (c *Core) answer(now Now, w waiter, res state.Result, out *Effects) {
	if msg, ok := w.args.(*proto.NodeHello); ok {
		c.welcome(now, w.link, w.seq, msg, out)
		return
	}
	c.deliver(w, res, out)
}

// answerErr answers a waiter with an error that arose before its command was applied. It leaves no
// receipt.
func (c *Core) answerErr(w waiter, err proto.ErrCode, out *Effects) {
	res := state.Result{Err: err}
	if u, ok := w.args.(*proto.UpdateConfig); ok {
		res.Config = proto.PartitionConfig{GPID: u.Config.GPID, Ballot: proto.InvalidBallot}
		if a, p := c.st.App(u.Config.GPID.App), c.st.Partition(u.Config.GPID); p != nil && c.role == Leading {
			res.Config = a.Config(u.Config.GPID.Part)
		}
	}
	c.deliver(w, res, out)
}

// answerResult answers a waiter with a result that needs no command.
func (c *Core) answerResult(w waiter, res state.Result, out *Effects) {
	if w.id.IsZero() {
		c.deliver(w, res, out)
		return
	}
	c.propose(&state.RecordResult{Result: res}, w, out)
}

// deliver sends a result to a waiter and to the repeats of its request.
func (c *Core) deliver(w waiter, res state.Result, out *Effects) {
	switch w.args.(type) {
	case *proto.NodeHello:
		c.sendHelloErr(w.link, w.seq, res.Err, out)
		return
	case *proto.UpdateConfig:
		out.Send = append(out.Send, Send{Link: w.link, Kind: proto.PeerUpdateConfigAck, Seq: w.seq,
			Msg: &proto.UpdateConfigAck{Err: res.Err, Config: res.Config}})
		return
	}
	for _, w := range c.takeAttempts(w) {
		c.reply(w, res, out)
	}
}

// reply answers one attempt of a client.
func (c *Core) reply(w waiter, res state.Result, out *Effects) {
	if res.Err == proto.ErrExpired && !w.id.IsZero() {
		out.Reply = append(out.Reply, Reply{Token: w.token, Err: res.Err})
		return
	}
	rep := Reply{Token: w.token, Body: w.op.answer(outcome{res, c, w.args}), Soon: c.role == Electing}
	if res.Err == proto.ErrForwardToOthers {
		rep.Forward, rep.Leader = true, c.leader.IP
	}
	if a, ok := rep.Body.(*AdminResponse); ok && !w.id.IsZero() {
		addForgotten(a, res)
	}
	out.Reply = append(out.Reply, rep)
}
