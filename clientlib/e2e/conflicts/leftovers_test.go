package conflicts

import (
	"strings"
	"testing"

	"pegasus/clientlib"
	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/conf/testcluster"
	"pegasus/engine/redis/redistest"
	"pegasus/metasvc/state/conflict"
	"pegasus/netcore/testenv"
)

// After a split, each half holds stale copies of the other half's keys. The writer deletes some of
// those keys, and no reader of the table may bring them back.
func TestKeysDeletedAfterASplitStayDeleted(t *testing.T) {
	t.Parallel()
	c := startClusters(t)
	duplicate := func(p *pair, options string) {
		p.run("add_dup %s second -a %s_second -r 1 %s", p.name(), p.original, options)
		p.targets = append(p.targets, p.original+"_second")
		p.awaitDuplicate()
	}
	replaceTarget := func(p *pair) {
		c.there.Script(p.T, "replace the target", "pegasus-shell drop "+p.targets[0]+" --yes; pegasus-shell create "+p.targets[0]+" -p 1 -r 1")
		p.awaitDuplicate()
	}
	for name, scenario := range map[string]func(p *pair, finishSplit func()){
		"duplication_after_the_split": func(p *pair, finishSplit func()) {
			finishSplit()
			p.writer.advance(p.T)
			duplicate(p, "--wait")
		},
		"resend_during_the_split": func(p *pair, finishSplit func()) {
			duplicate(p, "")
			replaceTarget(p)
			finishSplit()
		},
		"resend_after_a_second_split": func(p *pair, finishSplit func()) {
			duplicate(p, "")
			finishSplit()
			p.run("split %s --yes --wait", p.name())
			p.writer.advance(p.T)
			replaceTarget(p)
		},
		"repair_during_the_split": func(p *pair, finishSplit func()) {
			duplicate(p, "")
			p.writer.stop()
			p.awaitTargets()
			conn := redistest.Dial(p.T, p.portThere)
			conn.Do("SELECT " + p.targets[0])
			if deleted, _ := write(coldKeys); conn.Do("DEL "+marker)+conn.Do("SET "+deleted+" v") != ":1\r\n+OK\r\n" {
				p.Fatal("the target was not changed")
			}
			p.run("verify_duplication %s second --repair --settle 1s", p.name())
			p.awaitTargets()
			p.writer.start(p.T, p.port)
			finishSplit()
		},
		"duplication_of_a_restored_backup": func(p *pair, finishSplit func()) {
			finishSplit()
			p.hold(conflict.Restore)(false)
			testenv.Must(p.T, p.admin.ClearEnvs(p.Context(), p.name(), "replica"))
			duplicate(p, "--wait")
		},
		"scan_during_the_split": func(p *pair, finishSplit func()) {
			p.writer.stop()
			if got := scan(p); !p.writer.since(p.writer.done.Load()).matches(got) {
				p.Errorf("after %d writes the scan has %v", p.writer.done.Load(), got)
			}
			p.writer.start(p.T, p.port)
			finishSplit()
		},
		"scan_and_feed_after_the_split": func(p *pair, finishSplit func()) {
			finishSplit() // a new feed waits for it
			table, err := p.admin.Client().OpenTable(p.Context(), p.name())
			testenv.Must(p.T, err)
			feed, err := table.Changes(testcluster.Context(p.T), nil)
			testenv.Must(p.T, err)
			defer feed.Close()
			mirror := scan(p)
			p.writer.advance(p.T)
			p.writer.stop()
			follow(p, feed, mirror)
			p.writer.start(p.T, p.port)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newPair(t, c, name)
			finish := p.hold(conflict.Split)
			scenario(p, func() { finish(false) })
			p.checkTable()
		})
	}
}

// scan reads the table with the native client.
func scan(p *pair) map[string]string {
	records := map[string]string{}
	for key, value := range fixture.Contents(p.T, p.here, p.name()) {
		records[strings.TrimSuffix(key, "/")] = value
	}
	return records
}

// follow applies a feed to a mirror until that equals the table, whose writer has stopped.
func follow(p *pair, feed *clientlib.Changes, mirror map[string]string) {
	want := p.writer.since(p.writer.done.Load())
	for change, err := range feed.All(testcluster.Context(p.T)) {
		if err != nil {
			p.Fatalf("%v; after %d writes the mirror has %v", err, want.least, mirror)
		}
		mirror[string(change.HashKey)] = string(change.Value)
		if change.Deleted {
			delete(mirror, string(change.HashKey))
		}
		if want.matches(mirror) {
			return
		}
	}
	p.Fatalf("after %d writes the mirror has %v", want.least, mirror)
}
