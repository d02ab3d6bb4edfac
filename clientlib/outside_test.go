//go:build system

package clientlib_test

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"pegasus/clientlib/clienttest"
	"pegasus/netcore/testenv"
)

// application is a module elsewhere that takes the client from a git repository, as the manual says.
var application = map[string]string{
	"go.mod": `module application

go 1.27

require pegasus v0.0.0

replace pegasus => 127.0.0.1/pegasus.git main
`,
	"main.go": `package main

import (
	"context"
	"fmt"
	"os"

	"pegasus/clientlib"
)

func main() {
	ctx := context.Background()
	client, err := clientlib.Dial(clientlib.Options{Metas: os.Args[1:]})
	check(err)
	table, err := client.OpenTable(ctx, "temp")
	check(err)
	check(table.Set(ctx, []byte("user1"), []byte("name"), []byte("Ann")))
	value, err := table.Get(ctx, []byte("user1"), []byte("name"))
	check(err)
	fmt.Printf("%s\n", value)
}

func check(err error) {
	if err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
}
`,
}

// TestApplicationOutside builds and runs an application that knows this module by the URL of a git
// repository alone.
func TestApplicationOutside(t *testing.T) {
	t.Parallel()
	testenv.Integration(t)
	testenv.Program(t, "git")
	tree := strings.TrimSpace(run(t, ".", nil, "go", "list", "-m", "-f", "{{.Dir}}"))
	cache := strings.TrimSpace(run(t, ".", nil, "go", "env", "GOCACHE"))
	dir := t.TempDir()

	// A module path has neither scheme nor port, so git is told where the repository really is.
	// Nothing asks a network.
	files := map[string]string{"home/.gitconfig": fmt.Sprintf("[url \"file://%s/\"]\n\tinsteadOf = https://127.0.0.1/\n", dir)}
	for name, text := range application {
		files["application/"+name] = text
	}
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	env := []string{
		"HOME=" + filepath.Join(dir, "home"), "XDG_CONFIG_HOME=", "GIT_CONFIG_NOSYSTEM=1", "GIT_ALLOW_PROTOCOL=https:file",
		"GOCACHE=" + cache, "GOMODCACHE=" + filepath.Join(dir, "modules"), "GOWORK=off",
		"GOFLAGS=-mod=mod -modcacherw " + testenv.SeparateBuildFlags,
		"GOPROXY=direct", "GONOSUMDB=127.0.0.1", "CGO_ENABLED=0",
	}

	// The repository holds the working tree as it is now, committed or not.
	git := []string{"git", "--git-dir", filepath.Join(dir, "pegasus", ".git"), "--work-tree", tree, "-c", "user.name=test", "-c", "user.email=test@localhost"}
	run(t, dir, env, "git", "init", "-q", "-b", "main", "pegasus")
	run(t, tree, env, append(git, "add", "-A")...)
	run(t, tree, env, append(git, "commit", "-q", "-m", "The working tree")...)

	app := filepath.Join(dir, "application")
	run(t, app, env, "go", "build", "-o", "application", ".")
	c := clienttest.New(t, 3, 2, 4)
	if out := run(t, app, nil, append([]string{"./application"}, c.Metas()...)...); out != "Ann\n" {
		t.Errorf("the application printed %q", out)
	}
}

// run returns what a command prints on its standard output.
func run(t *testing.T, dir string, env []string, command ...string) string {
	t.Helper()
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), env...)
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := cmd.Run(); err != nil {
		t.Fatalf("%s: %v\n%s%s", strings.Join(command, " "), err, &stdout, &stderr)
	}
	return stdout.String()
}
