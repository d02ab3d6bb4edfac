//go:build system

package main

import (
	"regexp"
	"strings"
	"testing"

	"pegasus/conf/onebox"
)

func TestStartGivesOnlyANewClusterDatabase0(t *testing.T) {
	bin := onebox.Daemons(t)
	t.Setenv("PEGASUS_SHELL_CONFIG", t.TempDir()+"/shell.toml")
	listed := regexp.MustCompile(`(?m)^table +(\w+ +\d+)|connect a (Redis) client`)
	for flags, want := range map[string]string{
		"":                               "temp 8 stat 4 db0 16 Redis",
		"--metas 1 --replicas 1 --redis": "temp 8 stat 4 Redis",
		"--metas 1 --replicas 1":         "temp 8 stat 4",
	} {
		dir := t.TempDir()
		run := func(line string) (found string) {
			var out strings.Builder
			if err := realMain(t.Context(), append([]string{"--bin", bin, "--dir", dir}, strings.Fields(line)...), &out); err != nil {
				t.Fatalf("%s: %v", line, err)
			}
			for _, m := range listed.FindAllStringSubmatch(out.String(), -1) {
				found += " " + m[1] + m[2]
			}
			return strings.Join(strings.Fields(found), " ")
		}
		t.Cleanup(func() { run("stop") })
		for _, line := range []string{flags + " --free-ports start", "start"} {
			if got := run(line); got != want {
				t.Errorf("created with %q, %q prints %q; want %q", flags, line, got, want)
			}
		}
	}
}
