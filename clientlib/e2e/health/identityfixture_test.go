package health

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/conf/onebox"
	"pegasus/netcore/testenv"
	"pegasus/netcore/testenv/childprocess"
)

// operator handles a cluster with one meta server, including its files and processes.
type operator struct {
	*fixture.World
	t     *testing.T
	admin admin.Admin
}

func newOperator(t *testing.T, replicas int, tables ...onebox.Table) *operator {
	t.Helper()
	w := fixture.Start(t, onebox.Options{
		Metas: 1, Replicas: replicas, Tables: tables, NoTables: len(tables) == 0,
		MetaExtra: "[cluster]\nrecover_from_replica_server = \"no\"\nstale_replica_delay = \"1s\"\n",
	})
	return &operator{World: w, t: t, admin: admin.New(w.Cluster.Connect())}
}

func (o *operator) shell(args string) string {
	o.t.Helper()
	return o.Script(o.t, args, "pegasus-shell "+args)
}

// record returns the replica.json of a replica.
func (o *operator) record(node, gpid string) string {
	o.t.Helper()
	text, err := os.ReadFile(filepath.Join(o.Cluster.Named(node).Dir, "data", "reps", gpid+".pegasus", "replica.json"))
	o.Cluster.Must(err)
	return string(text)
}

// rewrite replaces a pattern in all files that match a glob.
func (o *operator) rewrite(glob, pattern, replacement string) {
	o.t.Helper()
	paths, err := filepath.Glob(glob)
	if err != nil || len(paths) == 0 {
		o.t.Fatalf("no file %s: %v", glob, err)
	}
	for _, path := range paths {
		text, err := os.ReadFile(path)
		o.Cluster.Must(err)
		o.Cluster.Must(os.WriteFile(path, regexp.MustCompile(pattern).ReplaceAll(text, []byte(replacement)), 0o644))
	}
}

// launch starts the daemon of a node without waiting for its admission, and returns a function that
// kills it.
func (o *operator) launch(n *onebox.Node) (kill func()) {
	o.t.Helper()
	cmd := o.daemon(n)
	log, err := os.OpenFile(n.Log(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	o.Cluster.Must(err)
	defer log.Close()
	cmd.Stdout, cmd.Stderr = log, log
	o.Cluster.Must(childprocess.Start(cmd))
	kill = func() {
		_ = cmd.Process.Kill() // both fail if it has ended
		_ = cmd.Wait()
	}
	o.t.Cleanup(kill)
	return kill
}

func (o *operator) daemon(n *onebox.Node, args ...string) *exec.Cmd {
	program := filepath.Join(onebox.Daemons(o.t), "pegasus-"+n.Kind.String())
	cmd := exec.Command(program, append([]string{"--config", n.Config()}, args...)...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}

// put writes records whose keys begin with a prefix, and returns them like contents.
func (o *operator) put(table, prefix string, count int) map[string]string {
	o.t.Helper()
	o.withTable(table, func(ctx context.Context, tb *clientlib.Table) {
		for i := range count {
			testenv.Succeeds(o.t, "a write", func() error {
				return tb.Set(ctx, fmt.Append(nil, prefix, i), []byte("s"), []byte("v"))
			})
		}
	})
	return fixture.Contents(o.t, o.World, table)
}

func (o *operator) withTable(table string, use func(context.Context, *clientlib.Table)) {
	o.t.Helper()
	client, err := o.Cluster.Client()
	o.Cluster.Must(err)
	defer client.Close()
	ctx, cancel := context.WithTimeout(o.t.Context(), testenv.Timeout)
	defer cancel()
	tb, err := client.OpenTable(ctx, table)
	o.Cluster.Must(err)
	use(ctx, tb)
}

func (o *operator) identity() admin.Identity {
	o.t.Helper()
	id, err := o.admin.Identity(o.t.Context())
	o.Cluster.Must(err)
	return id
}

// awaitProblem waits until health fails with all these texts, and returns its output.
func (o *operator) awaitProblem(texts ...string) string {
	o.t.Helper()
	return o.AwaitFailure(o.t, "pegasus-shell health", texts...)
}

// await repeats a shell command until it succeeds.
func (o *operator) await(args string) {
	o.t.Helper()
	o.AwaitSuccess(o.t, "pegasus-shell "+args)
}

// loseMetaState restarts the meta server with an empty directory.
func (o *operator) loseMetaState(recover string) {
	o.t.Helper()
	o.Cluster.Must(o.Cluster.Kill("meta1"))
	o.Cluster.Must(o.Cluster.WipeData("meta1"))
	o.rewrite(o.Cluster.Named("meta1").Config(), `recover_from_replica_server = .*`, fmt.Sprintf("recover_from_replica_server = %q", recover))
	o.Cluster.Must(o.Cluster.Start("meta1"))
}

// snapshotMeta copies the directory of the meta server, and returns the rollback to that copy.
func (o *operator) snapshotMeta() (rollBack func()) {
	o.t.Helper()
	data, snapshot := filepath.Join(o.Cluster.Named("meta1").Dir, "data"), o.t.TempDir()
	o.Cluster.Must(o.Cluster.Kill("meta1"))
	o.Cluster.Must(os.CopyFS(snapshot, os.DirFS(data)))
	o.Cluster.Must(o.Cluster.Start("meta1"))
	o.await("health")
	return func() {
		o.Cluster.Must(o.Cluster.Kill("meta1"))
		o.Cluster.Must(os.RemoveAll(data))
		o.Cluster.Must(os.CopyFS(data, os.DirFS(snapshot)))
		o.Cluster.Must(o.Cluster.Start("meta1"))
	}
}

func (o *operator) recoverMetaState() {
	o.t.Helper()
	o.await("recover --yes -s " + strings.Join(o.Cluster.Replicas(), ","))
}
