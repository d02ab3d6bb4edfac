package shard

import (
	"context"
	"math"
	"time"

	"pegasus/consensus/txn"
	"pegasus/engine"
	"pegasus/engine/redis"
	"pegasus/netcore/clustertime"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/copies/duplicate"
	"pegasus/shard/internal/limits/fairshare"
	"pegasus/shard/internal/network/routes"
	"pegasus/shard/internal/request/session"
	"pegasus/shard/internal/request/transactions"
	"pegasus/shard/internal/request/writepath"
	"pegasus/shard/internal/storage/datadir"
)

// This file connects package transactions to a shard.

func (n *Node) newRoutes() *routes.Routes {
	return routes.New(n.life, func(ctx context.Context, table string) (*proto.QueryCfgResponse, error) {
		return n.home.QueryRouting(ctx, n.opts.Metas, table)
	})
}

func (sh *Shard) newTransactions() transactions.Shard {
	n := sh.node
	return transactions.Shard{
		Loop: featureHost{sh}, Lane: n.evaluating, Workers: transactions.NewWorkers(),
		Replies: &sh.replies, Budget: sh.opts.Limits.memory, Ledger: sh.ledger,
		MaxWrite: sh.opts.Limits.MaxWrite, Admit: func(d session.Dest, req *proto.Request) { sh.admit(d, req, true) },
		Unpack: func(args []byte) []byte {
			unpacked, _, _ := duplicate.Unpack(args) // duplicationState.incoming reports the error
			return unpacked
		},
		Network: transactions.Network{
			Address: n.advertised.String(), Routes: n.routes, Relays: sh.relays, Find: sh.findTransactions,
			Owner:    func(g proto.GPID) *transactions.Shard { return &n.owner(g).transactions },
			MaxFrame: sh.opts.Limits.MaxFrame,
		},
	}
}

func (sh *Shard) findTransactions(g proto.GPID) (t *transactions.Primary, primary string) {
	p := sh.partitions[g]
	switch {
	case p == nil || !p.available():
		return nil, ""
	case p.mayWrite():
		return p.transactions(), ""
	}
	if info, ok := sh.peers.Node(p.replica.Primary()); ok && p.replica.Primary() != sh.node.id {
		primary = info.Address.String()
	}
	return nil, primary
}

// leadTransactions has a new primary load its intents before it serves. It does not wait for that,
// or for its inherited mutations, if memory shows that the partition has never had any.
func (p *partition) leadTransactions() {
	store := p.settled()
	possible := store == nil || p.committed.Any(engine.MayHaveTransactionKey)
	for d := p.replica.Prepared(); d > p.replica.Committed() && !possible; d-- {
		possible = engine.MayHaveTransactionKey(p.replica.Uncommitted(d))
	}
	if !possible {
		var directory engine.GetBatch
		directory.Add(engine.TransactionKey(txn.Directory(0).Slot))
		store.MultiGet(&directory, engine.TierCache)
		switch directory.Outcome(0) {
		case engine.Found:
			possible = engine.TransactionContent(directory.Value(0)) != nil
		case engine.WouldBlock, engine.Failed:
			possible = true
		}
	}
	if possible {
		p.txns = p.shard.transactions.Lead(featureReplica{p}, &p.txnStats)
	}
}

// transactions returns the state of a primary, which has none until it needs one.
func (p *partition) transactions() *transactions.Primary {
	if p.txns == nil {
		p.txns = p.shard.transactions.Join(featureReplica{p}, &p.txnStats)
	}
	return p.txns
}

// takeTransaction takes an admitted TRANSACTION, TRANSACTION_READ or Redis request across hash tags.
func (p *partition) takeTransaction(d session.Dest, req *proto.Request) {
	c := session.Call{Dest: d, To: req.ReplyTo()}
	switch {
	case p.shard.node.cluster.Version() < clusterversion.Transactions:
		p.shard.replies.Fail(&c, proto.ErrHandlerNotFound)
	case !p.mayWrite(): // a backup request has reached a secondary
		p.shard.replies.Fail(&c, proto.ErrInvalidState)
	default:
		p.transactions().Take(d, req)
	}
}

// resignTransactions ends the transactions of a former primary.
func (p *partition) resignTransactions() {
	if t := p.txns; t != nil {
		p.txns = nil
		t.Resign()
	}
}

// hasOpenIntents reports whether a decided transaction may still be missing from a primary's log.
func (p *partition) hasOpenIntents() bool { return !p.txns.CompleteAt(math.MaxInt64) }

// Skipped implements writepath.Replica.
func (p *partition) Skipped(keys []redis.DueHash) { p.txns.Skipped(keys) }

// IntentsResolved completes changefeed.Primary.
func (r featureReplica) IntentsResolved(age time.Duration) bool {
	return r.txns.CompleteAt(r.shard.recent() - int64(age))
}

// These methods complete transactions.Replica.

func (r featureReplica) TableName() string         { return r.app.AppName }
func (r featureReplica) Writer() *writepath.Writer { return &r.writes }
func (r featureReplica) DropTransactions()         { r.txns = nil }
func (r featureReplica) LacksMembers() bool        { return r.replica.LacksMembers() }
func (r featureReplica) Time() time.Time           { return r.shard.node.clock.Now() }
func (r featureReplica) HoldsWrites() bool         { return r.split.under() && r.split.Holds(true, 0) }

func (r featureReplica) TableAccount() *fairshare.Account { return r.account }

func (r featureReplica) DroppedExpiry() uint32 {
	if store := r.committed.Upkeep(); store != nil {
		return store.DroppedExpiry()
	}
	return 0
}

func (r featureReplica) AfterEvents(done func()) {
	r.shard.pubsub.AfterEvents(&r.permits.Table, r.gpid.App, func() {
		done()
		r.shard.loop.Again()
	})
}

func (r featureReplica) WriteRefusal(onlyRemoves bool) proto.ErrCode {
	switch {
	case r.settings.Deny.Writes:
		return proto.ErrInvalidState
	case r.settings.BatchedCopy:
		return proto.ErrOperationDisabled
	case r.lacksSpace() && !onlyRemoves, r.shortage() == datadir.Exhausted:
		return proto.ErrDiskInsufficient
	case r.committed.Overfull():
		return proto.ErrBusy
	}
	return proto.ErrOK
}

func (r featureReplica) TimestampLead() time.Duration {
	if r.settings.Archive == "" {
		return 0
	}
	return clustertime.MaxSkew + maxAhead
}
