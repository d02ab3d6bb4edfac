package core

import (
	"pegasus/metasvc/core/acl"
	"pegasus/metasvc/core/backup"
	"pegasus/metasvc/core/bulkload"
	"pegasus/metasvc/core/catalog"
	"pegasus/metasvc/core/control"
	"pegasus/metasvc/core/duplication"
	"pegasus/metasvc/core/identity"
	"pegasus/metasvc/core/inspect"
	"pegasus/metasvc/core/maintenance"
	"pegasus/metasvc/core/probation"
	"pegasus/metasvc/core/rebalance"
	"pegasus/metasvc/core/recovery"
	"pegasus/metasvc/core/routing"
	"pegasus/metasvc/core/split"
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

// controllers hold the volatile state of the features. A change of leadership replaces them all.
type controllers struct {
	backups      *backup.Controller
	bulkLoads    *bulkload.Controller
	duplications *duplication.Controller
	splits       *split.Controller

	acl        *acl.Controller
	catalog    *catalog.Controller
	identities *identity.Controller
	recoverer  *recovery.Controller
	balancer   *rebalance.Controller
	maintainer *maintenance.Controller
	routes     *routing.Controller
	inspector  *inspect.Controller
	network    network
}

func (c *Core) resetControllers() {
	l, o := leaderView{c}, &c.opt
	c.sweeper = control.NewSweeper(l)
	c.controllers = controllers{
		backups:      backup.New(l, &o.Backups, o.MinReplicas, o.MaxReplicas, o.DeletionDelay, c.backups),
		bulkLoads:    bulkload.New(l),
		duplications: duplication.New(l, &o.Duplication, o.ClusterName),
		splits:       split.New(l, &o.Split),

		acl:        acl.New(l, acl.Options{Administrators: o.Administrators, LoginsRequired: o.LoginsRequired, Tokens: o.Tokens, DeletionDelay: o.DeletionDelay}),
		catalog:    catalog.New(l, catalog.Options{MinReplicas: o.MinReplicas, MaxReplicas: o.MaxReplicas, HoldSeconds: o.HoldSeconds}),
		identities: identity.New(l, identity.Options{ClusterName: o.ClusterName, Grace: o.Grace, Entropy: o.Entropy}),
		recoverer:  recovery.New(l, recovery.Options{ClusterName: o.ClusterName, Grace: o.Grace, Authentication: len(o.Tokens) > 0}),
		balancer:   rebalance.New(l, o.BalancePeriod, c.balancer),
		routes:     routing.New(l),
		network:    network{c, probation.New(o.Grace)},
	}
	c.maintainer = maintenance.New(l, c.balancer)
	c.inspector = inspect.New(l, inspect.Sources{
		Backups: c.backups, Balancer: c.balancer, Duplications: c.duplications, Identities: c.identities, Routes: c.routes,
	})
}

// Backups returns the controller of backups and restores. It is valid until the next Step.
func (c *Core) Backups() *backup.Controller { return c.backups }

// BulkLoads returns the controller of bulk loads. It is valid until the next Step.
func (c *Core) BulkLoads() *bulkload.Controller { return c.bulkLoads }

// Duplications returns the controller of duplications. It is valid until the next Step.
func (c *Core) Duplications() *duplication.Controller { return c.duplications }

// Splits returns the controller of splits. It is valid until the next Step.
func (c *Core) Splits() *split.Controller { return c.splits }

// ACL returns the controller of users and grants. It is valid until the next Step.
func (c *Core) ACL() *acl.Controller { return c.acl }

// Balancer returns the controller of balancing. It is valid until the next Step.
func (c *Core) Balancer() *rebalance.Controller { return c.balancer }

// Routing returns the builder of routing tables. It is valid until the next Step.
func (c *Core) Routing() *routing.Controller { return c.routes }

// Inspect returns the views of the cluster's health. They are valid until the next Step.
func (c *Core) Inspect() *inspect.Controller { return c.inspector }

// The controllers that only operations and job steps use.

func catalogOf(c *Core) *catalog.Controller         { return c.catalog }
func identitiesOf(c *Core) *identity.Controller     { return c.identities }
func maintenanceOf(c *Core) *maintenance.Controller { return c.maintainer }

// maxWaitedTasks bounds the work at providers that clients wait for.
const maxWaitedTasks = 64

// carryOut executes a controller's decision. w is zero if no caller waits.
func (c *Core) carryOut(d control.Decision, w waiter, out *Effects) {
	switch {
	case d.Task != nil && len(c.errands) >= maxWaitedTasks:
		c.answerErr(w, proto.ErrBusy, out)
	case d.Task != nil:
		c.runAsync(d.Task, w, out)
	case d.Command != nil:
		c.propose(d.Command, w, out)
	case w != (waiter{}):
		c.answerResult(w, d.Result, out)
	}
}

// The following adapters turn a controller's method into an entry of the tables of operations and
// job steps. of returns the current controller.

func decidedBy[C, Q any](of func(*Core) C, f func(C, Now, *Q) control.Decision) func(*Core, Now, *Q, waiter, *Effects) {
	return func(c *Core, now Now, r *Q, w waiter, out *Effects) { c.carryOut(f(of(c), now, r), w, out) }
}

func judgedBy[C, Q any](of func(*Core) C, f func(C, Now, *Q) (state.Body, state.Result)) func(*Core, Now, *Q) (state.Body, state.Result) {
	return func(c *Core, now Now, r *Q) (state.Body, state.Result) { return f(of(c), now, r) }
}

func readBy[C, Q, A any](of func(*Core) C, f func(C, *Q) *A) func(*Core, *Q) *A {
	return func(c *Core, r *Q) *A { return f(of(c), r) }
}

func sweptBy[C, Q, A any](of func(*Core) C, f func(C, *Q) (*A, *control.Sweep)) func(*Core, *Q) (*A, *control.Sweep) {
	return func(c *Core, r *Q) (*A, *control.Sweep) { return f(of(c), r) }
}

func steppedBy[C any](of func(*Core) C, f func(C, Now, *state.Job, *Effects) control.StepState) look {
	return func(c *Core, now Now, j *state.Job, out *Effects) control.StepState { return f(of(c), now, j, out) }
}

func heldBy[C any](of func(*Core) C, f func(C, *state.Job) *control.Sweep) func(*Core, *state.Job) *control.Sweep {
	return func(c *Core, j *state.Job) *control.Sweep { return f(of(c), j) }
}
