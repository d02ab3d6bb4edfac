package foreign

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	official "pegasus-interop/official"

	"pegasus/netcore/testenv"
)

const (
	installPatience = 10 * time.Minute
	suitePatience   = 3 * time.Minute
)

func TestMain(m *testing.M) {
	if os.Getenv("PEGASUS_METAS") == "" {
		fmt.Fprintln(os.Stderr, "there is no cluster to test against: `make interop` starts one")
		os.Exit(1)
	}
	official.SetLogger(log.New(io.Discard, "", 0)) // the default logger writes a file
	os.Exit(m.Run())
}

// run runs a command in a directory and returns its output.
func run(patience time.Duration, dir string, command ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Dir = dir
	cmd.WaitDelay = time.Second // child processes may keep its output open
	out, err := cmd.CombinedOutput()
	if ctx.Err() != nil {
		err = fmt.Errorf("not done within %v", patience)
	}
	return string(out), err
}

// need skips the test if a command is missing or does not run, as the shims of version managers may
// not.
func need(t *testing.T, command ...string) {
	t.Helper()
	if _, err := run(suitePatience, "", command...); err != nil {
		testenv.Missing(t, command[0], fmt.Sprintf("%s: %v", strings.Join(command, " "), err))
	}
}

// unpublished matches the answers of npm, Maven and pip for a package that their registry lacks.
var unpublished = regexp.MustCompile(`code E404|Could not find artifact|was not found in|No matching distribution`)

// folder returns the directory of a client, which install fills if needed.
func folder(t *testing.T, client string, install func(dir string) (string, error)) string {
	t.Helper()
	name := strings.Map(func(r rune) rune {
		if strings.ContainsRune(`/\:[]<>= `, r) {
			return '_'
		}
		return r
	}, client)
	dir, err := filepath.Abs(filepath.Join("../../../.cache/interop", name))
	if err != nil {
		t.Fatal(err)
	}
	done := filepath.Join(dir, "installed")
	if _, err := os.Stat(done); err == nil {
		return dir
	}
	if err := errors.Join(os.RemoveAll(dir), os.MkdirAll(dir, 0o755)); err != nil {
		t.Fatal(err)
	}
	if out, err := install(dir); err != nil {
		if unpublished.MatchString(out) {
			t.Skipf("the package registry does not have %s; PEGASUS_JAVA_CLIENT, PEGASUS_NODE_CLIENT and PEGASUS_PYTHON_CLIENT name other packages", client)
		}
		testenv.Missing(t, client, fmt.Sprintf("the installation failed: %v\n%s", err, tail(out)))
	}
	if err := os.WriteFile(done, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	return dir
}

// tail returns the end of an installer's output.
func tail(out string) string {
	lines := strings.Split(strings.TrimSpace(out), "\n")
	return strings.Join(lines[max(0, len(lines)-8):], "\n")
}

func client(variable, usual string) string {
	if c := os.Getenv(variable); c != "" {
		return c
	}
	return usual
}

// suite runs the suite of a client, of so many tests, on a new, empty table.
func suite(t *testing.T, dir, file string, tests int, command ...string) {
	t.Helper()
	metas := os.Getenv("PEGASUS_METAS")
	table := "foreign_" + strings.ReplaceAll(file, ".", "_")
	ctx, cancel := context.WithTimeout(context.Background(), suitePatience)
	defer cancel()
	admin := official.NewAdminClient(official.AdminConfig{MetaServers: strings.Split(metas, ",")})
	if err := errors.Join(admin.DropTable(ctx, table), admin.CreateTable(ctx, table, 4)); err != nil {
		t.Fatal(err)
	}
	file, err := filepath.Abs(filepath.Join("testdata", file))
	if err != nil {
		t.Fatal(err)
	}
	shell, err := filepath.Abs("../../../bin/pegasus-shell")
	if err != nil {
		t.Fatal(err)
	}
	split := fmt.Sprintf("PEGASUS_SPLIT=%s -c %s split %s --wait", shell, metas, table)
	out, err := run(suitePatience, dir, append(append([]string{"env", split}, command...), file, metas, table)...)
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	if n := strings.Count("\n"+out, "\nok "); n != tests {
		t.Fatalf("%d of %d tests passed:\n%s", n, tests, out)
	}
	// Each partition refuses a client that does not know of the split, until it has asked again.
	refused := 0
	if _, after, ok := strings.Cut(out, "\nrefused "); ok {
		fmt.Sscan(after, &refused)
	}
	t.Logf("%d writes were refused during the split", refused)
	if refused > 16 {
		t.Errorf("%d writes were refused during a split of four partitions:\n%s", refused, out)
	}
	if err := admin.DropTable(ctx, table); err != nil {
		t.Error(err)
	}
}

// oldPython returns an interpreter for pypegasus3; the distribution's is often older.
func oldPython(t *testing.T) string {
	const usable = "import ensurepip, sys; assert sys.version_info < (3, 13)"
	for _, interpreter := range []string{"python3", "/usr/bin/python3"} {
		if _, err := run(suitePatience, "", interpreter, "-c", usable); err == nil {
			return interpreter
		}
	}
	t.Skip("pypegasus3 does not import on Python 3.13 or newer")
	return ""
}

func TestPython(t *testing.T) {
	t.Parallel() // most of the time goes into installing
	c, interpreter := client("PEGASUS_PYTHON_CLIENT", "pypegasus3==0.0.1.1"), "python3"
	if strings.HasPrefix(c, "pypegasus3=") {
		interpreter = oldPython(t)
	}
	need(t, interpreter, "-m", "venv", "-h")
	python := "bin/python"
	dir := folder(t, c, func(dir string) (string, error) {
		if out, err := run(installPatience, dir, interpreter, "-m", "venv", "."); err != nil {
			return out, err
		}
		if out, err := run(installPatience, dir, python, "-m", "pip", "install", "--disable-pip-version-check", c); err != nil {
			return out, err
		}
		return run(suitePatience, dir, python, "-W", "ignore", "-c", "import pypegasus.pgclient")
	})
	suite(t, dir, "suite.py", 5, filepath.Join(dir, python), "-W", "ignore")
}

func TestNode(t *testing.T) {
	t.Parallel()
	need(t, "node", "--version")
	need(t, "npm", "--version")
	c := client("PEGASUS_NODE_CLIENT", "pegasus-nodejs-client")
	dir := folder(t, c, func(dir string) (string, error) {
		return run(installPatience, dir, "npm", "install", "--no-audit", "--no-fund", "--prefix", dir, c)
	})
	suite(t, dir, "suite.js", 4, "node", "--no-deprecation")
}

func TestJava(t *testing.T) {
	t.Parallel()
	suite(t, javaClient(t), "Suite.java", 5, "java", "-cp", "jars/*")
}

// javaClient returns the folder with the libraries of the Java client in jars.
func javaClient(t *testing.T) string {
	t.Helper()
	need(t, "javac", "-version")
	need(t, "mvn", "--version")
	c := client("PEGASUS_JAVA_CLIENT", "org.apache.pegasus:pegasus-client:2.5.0")
	part := strings.Split(c, ":")
	if len(part) != 3 {
		t.Fatalf("PEGASUS_JAVA_CLIENT is %q, want group:artifact:version", c)
	}
	javaInstall.Lock() // several tests want it
	defer javaInstall.Unlock()
	return folder(t, c, func(dir string) (string, error) {
		pom := fmt.Sprintf(`<project xmlns="http://maven.apache.org/POM/4.0.0"><modelVersion>4.0.0</modelVersion>
<groupId>suite</groupId><artifactId>suite</artifactId><version>1</version><dependencies><dependency>
<groupId>%s</groupId><artifactId>%s</artifactId><version>%s</version></dependency></dependencies></project>`, part[0], part[1], part[2])
		if err := os.WriteFile(filepath.Join(dir, "pom.xml"), []byte(pom), 0o644); err != nil {
			return "", err
		}
		return run(installPatience, dir, "mvn", "-q", "-B", "dependency:copy-dependencies", "-DoutputDirectory=jars")
	})
}

var javaInstall sync.Mutex
