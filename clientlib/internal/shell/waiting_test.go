package shell

import (
	"strings"
	"testing"

	"pegasus/clientlib"
	"pegasus/clientlib/clienttest"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/netcore/testenv/heldport"
)

// Without a running cluster, a command says so and explains how to start one.
func TestNoCluster(t *testing.T) {
	meta := heldport.Address(t)
	for _, line := range []string{"ls", "create t", "-t temp get h s", "-t temp set h s v", "jobs"} {
		d := newDesk(t, []string{meta}, "")
		out, exit := d.run(t, strings.Fields(line)...)
		if exit != cli.ExitNoAnswer || !strings.Contains(out, meta) || !strings.Contains(out, "connection refused") || !strings.Contains(out, "`pegasus-onebox start`") {
			t.Errorf("%s: exit %d: %s", line, exit, out)
		}
	}
	d := newDesk(t, []string{"meta1:34601"}, "")
	d.Cluster = cli.Cluster{Metas: []string{"meta1:34601"}}
	if how := d.HowToStart(clientlib.ErrNoMeta); !strings.Contains(how, "on their machines") {
		t.Errorf("other machines: %s", how)
	}
	if how := d.HowToStart(clientlib.ErrNoTable); how != "" {
		t.Errorf("an error of another kind: %s", how)
	}
}

// After a timeout, no command reports an unknown outcome: a change is sent only to a meta server
// that has just answered.
func TestSilentMetas(t *testing.T) {
	c := clienttest.New(t, 2, 1, 1)
	for i := range c.Metas() {
		c.Stall(i, true)
	}
	for _, line := range []string{
		"ls", "nodes", "cluster_info", "get_meta_level", "app temp", "jobs", "-t temp get_app_envs", "-t temp get h s", "drop temp --yes",
	} {
		t.Run(line, func(t *testing.T) {
			t.Parallel()
			d := newDesk(t, c.Metas(), "")
			out, exit := d.run(t, append([]string{"--timeout", "1200ms"}, strings.Fields(line)...)...)
			if exit != cli.ExitNoAnswer || strings.Contains(out, clientlib.ErrUnknownOutcome.Error()) {
				t.Errorf("exit %d: %s", exit, out)
			}
		})
	}
}

// The reason for waiting is printed once per command, and never between commands.
func TestWaiting(t *testing.T) {
	var said []string
	w := cli.WaitNotifier{Say: func(text string) { said = append(said, text) }}
	e := clientlib.Event{Kind: clientlib.EventNoLeader, Err: clientlib.ErrNoLeader}
	w.Observe(e)
	w.During(true)
	w.Observe(e)
	w.Observe(e)
	w.Observe(clientlib.Event{Kind: clientlib.EventEnded})
	w.During(false)
	w.Observe(e)
	if len(said) != 1 || said[0] != "waiting: "+clientlib.ErrNoLeader.Error() {
		t.Errorf("%q", said)
	}
}
