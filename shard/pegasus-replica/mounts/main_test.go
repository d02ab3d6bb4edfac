package main

import (
	"strings"
	"testing"

	"pegasus/conf"
)

// A service needs the mounts of the logs, and waits for those of the data.
func TestDropIn(t *testing.T) {
	var c conf.Replica
	c.Node.DataDirs = []string{"/mnt/disk1", "ssd:/mnt/disk-2/a b"}
	needed, wanted := directories(&c)
	want := `# Written by pegasus-mounts from the configuration of the server.
[Unit]
RequiresMountsFor="/mnt/disk1"
Wants=mnt-disk\x2d2-a\x20b.mount
After=mnt-disk\x2d2-a\x20b.mount
Wants=mnt-disk\x2d2.mount
After=mnt-disk\x2d2.mount
Wants=mnt.mount
After=mnt.mount
`
	if got := dropIn(needed, wanted); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	c.Log.Dir = "/logs 100%"
	if needed, wanted = directories(&c); len(wanted) != 2 || !strings.Contains(dropIn(needed, wanted), `RequiresMountsFor="/logs 100%%"`) {
		t.Errorf("%q, %q", needed, wanted)
	}
}
