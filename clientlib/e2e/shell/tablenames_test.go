package shell

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"

	"pegasus/clientlib"
	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/testenv"
)

func TestUnusualTableNamesWorkEverywhere(t *testing.T) {
	t.Parallel()
	w := fixture.Start(t, onebox.Options{Metas: 1, Replicas: 1, Shards: 1, Tables: []onebox.Table{}})
	o, client := &operated{w, t}, w.Cluster.Connect()
	names := []string{"orders_日本", "my table", "team/orders", `@a"b\c,%2F#?&+;<i>'`}
	for _, name := range names {
		_, err := client.CreateTable(testcluster.Context(t), clientlib.TableSpec{Name: name, Partitions: 1, Replicas: 1})
		w.Cluster.Must(err)
		o.do("-t", name, "set", "k", "s", "kept")
		o.do("grant", "*", "read", name)
		if page := fixture.PageAt(w.Cluster.Metas()[0], "/api/v1/table?name="+strings.ReplaceAll(url.QueryEscape(name), "+", "%20")); !strings.HasPrefix(page, "{") {
			t.Errorf("the console gets %q for table %s", page, name)
		}
	}
	var list struct {
		Tables []struct {
			Name string `json:"app_name"`
		} `json:"general_info"`
	}
	o.ask(&list, "ls")
	for _, table := range list.Tables {
		if !slices.Contains(names, table.Name) {
			t.Errorf("ls shows the table %q", table.Name)
		}
	}
	for _, n := range w.Cluster.Nodes {
		for _, name := range names {
			label := fmt.Sprintf("=%q", name)
			testenv.Eventually(t, "the label "+label+" on "+n.Name, func() bool { return strings.Contains(fixture.PageAt(n.Address, "/metrics"), label) })
		}
	}
	o.do("backup", "--all", "local", "--wait")
	backups := o.do("ls_backups", "local")
	for _, name := range names {
		if !strings.Contains(backups, name) {
			t.Errorf("%s is missing in\n%s", name, backups)
		}
		o.do("restore", "-a", name, "-b", "local", "-n", name+" again", "--wait")
		if out := o.do("-t", name+" again", "get", "k", "s"); !strings.Contains(out, "kept") {
			t.Errorf("the restored table %s has %s", name, out)
		}
	}
	o.do("backup", names[3], "local", "--wait")
	o.do("add_backup_policy", "-p", "nightly", "-b", "local", "-a", names[1])
}
