package main

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"pegasus/clientlib"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/testenv"
)

func TestUnusualTableNamesWorkEverywhere(t *testing.T) {
	t.Parallel()
	w := newWorldOf(t, onebox.Options{Metas: 1, Replicas: 1, Shards: 1, Tables: []onebox.Table{}})
	o, client := &operated{w, t}, w.cluster.Connect()
	names := []string{"orders_日本", "my table", "team/orders", `@a"b\c,%2F#?<i>'`}
	for _, name := range names {
		_, err := client.CreateTable(testcluster.Context(t), clientlib.TableSpec{Name: name, Partitions: 1, Replicas: 1})
		w.cluster.Must(err)
		o.do("-t", name, "set", "k", "s", "kept")
		o.do("grant", "*", "read", name)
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
	for _, n := range w.cluster.Nodes {
		testenv.Succeeds(t, "the names in the metrics of "+n.Name, func() error { return findLabels(n.Address, names) })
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
}

// findLabels looks for label values in a server's metrics.
func findLabels(address string, values []string) error {
	resp, err := http.Get("http://" + address + "/metrics")
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	for _, v := range values {
		if label := fmt.Sprintf("=%q", v); err == nil && !strings.Contains(string(text), label) {
			return fmt.Errorf("there is no label %s", label)
		}
	}
	return err
}
