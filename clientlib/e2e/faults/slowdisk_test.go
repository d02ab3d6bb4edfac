package faults

import (
	"os/exec"
	"strconv"
	"sync"
	"syscall"
	"testing"

	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/testenv"
	"pegasus/netcore/testenv/childprocess"
)

// delaySyncs adds 300 ms to every sync of a server until end is called or the test ends.
func (w *world) delaySyncs(server string) (end func()) {
	w.t.Helper()
	tracer := exec.Command("strace", "-f", "-qq", "-p", strconv.Itoa(w.Named(server).PID()),
		"-e", "trace=fdatasync,fsync", "-e", "inject=fdatasync,fsync:delay_exit=300000")
	w.Must(childprocess.Start(tracer))
	end = sync.OnceFunc(func() {
		_ = tracer.Process.Signal(syscall.SIGTERM) // it has ended already if the server has
		_ = tracer.Wait()
	})
	w.t.Cleanup(end)
	return end
}

// A server with a slow disk leaves its partitions, stays away under a new meta leader, and returns
// when probes find the idle disk fast.
func TestSlowDiskGetsProbation(t *testing.T) {
	long(t)
	testenv.Program(t, "strace")
	testcluster.ShortLeases(t) // a new meta leader readmits no server for twice the grace period
	const slow = "replica1"
	w := open(t, onebox.Options{Metas: 3, Sync: "group"})
	w.PlanFailovers(slow)
	l := startLoad(t, w.client, table, t.Name(), 1)
	t.Cleanup(func() { l.end(); l.tell() })
	w.Must(l.progress(everything()...))

	heal := w.delaySyncs(slow)
	w.awaitProblem(problem.DiskSlow, slow, true)
	w.awaitMembers(slow, false)
	w.Must(l.progress(everything()...))
	l.end()

	w.Must(w.Kill(w.metaLeader().Name))
	w.awaitProblem(problem.ServerOnProbation, slow, true)
	w.awaitMembers(slow, false)

	heal()
	w.awaitMembers(slow, true)
	w.awaitProblem(problem.DiskSlow, slow, false)
}
