//go:build system

package conf_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"pegasus/conf/version"
	"pegasus/netcore/testenv"
)

// The manual's recipe for installing the Go client and the tools from a git address works.
func TestToolsFromTheReadme(t *testing.T) {
	t.Parallel()
	testenv.Integration(t)
	text, err := os.ReadFile(filepath.Join(root(t), "conf/docs/develop/go-client.md"))
	if err != nil {
		t.Fatal(err)
	}
	lines := regexp.MustCompile(`(?m)^    (require pegasus .*)\n    (replace pegasus .*)$`).FindStringSubmatch(string(text))
	commands := regexp.MustCompile(`(?m)^    \$ (go (?:get|install) .*)$`).FindAllStringSubmatch(string(text), -1)
	if lines == nil || len(commands) != 2 {
		t.Fatalf("the page has lines %q and commands %q", lines, commands)
	}

	dir := t.TempDir()
	git := func(args ...string) string {
		t.Helper()
		cmd := exec.Command("git", args...)
		cmd.Dir = root(t)
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Skipf("this tree is no repository that can be cloned: %v: %s", err, out)
		}
		return strings.TrimSpace(string(out))
	}
	git("clone", "--quiet", "--bare", ".", filepath.Join(dir, "pegasus.git"))
	const address = "git.example/team/pegasus.git"
	write := func(name, text string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	write("gitconfig", "[url \"file://"+filepath.Join(dir, "pegasus.git")+"\"]\n\tinsteadOf = https://"+address+
		"\n\tinsteadOf = https://"+strings.TrimSuffix(address, ".git")+"\n")
	if err := os.Mkdir(filepath.Join(dir, "app"), 0o755); err != nil {
		t.Fatal(err)
	}
	replace := strings.NewReplacer("HOST/PATH", address, "VERSION", git("rev-parse", "HEAD")).Replace(lines[2])
	write("app/go.mod", "module app\n\ngo 1.26.0\n\n"+lines[1]+"\n"+replace+"\n")

	// A module cache of its own, which goes with the test, filled from the usual one.
	cache, err := exec.Command("go", "env", "GOMODCACHE", "GOPROXY").Output()
	if err != nil {
		t.Fatal(err)
	}
	usual, proxies, _ := strings.Cut(strings.TrimSpace(string(cache)), "\n")
	bin := filepath.Join(dir, "bin")
	for _, c := range commands {
		cmd := exec.Command("sh", "-c", c[1])
		cmd.Dir = filepath.Join(dir, "app")
		cmd.Env = append(os.Environ(), "GIT_CONFIG_GLOBAL="+filepath.Join(dir, "gitconfig"), "GOPRIVATE=git.example", "GOSUMDB=off",
			"GOMODCACHE="+filepath.Join(dir, "modules"), "GOPROXY=file://"+filepath.Join(usual, "cache", "download")+","+proxies,
			"GOFLAGS=-modcacherw "+testenv.SeparateBuildFlags, "GOBIN="+bin, "CGO_ENABLED=0")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", c[1], err, out)
		}
	}
	out, err := exec.Command(filepath.Join(bin, "pegasus-bench"), "--version").Output()
	if short := git("rev-parse", "--short=12", "HEAD"); err != nil || !strings.Contains(string(out), short) {
		t.Errorf("the installed load generator says %q, %v, want commit %s", out, err, short)
	}
	if out, err := exec.Command(filepath.Join(bin, "pegasus-shell"), "version").Output(); err != nil || !strings.Contains(string(out), version.Number()) {
		t.Errorf("the installed shell says %q, %v, want release %s", out, err, version.Number())
	}
}

func TestClientBuildsWithoutCgo(t *testing.T) {
	testenv.Integration(t)
	cmd := exec.Command("go", "build", "./clientlib/...", "./conf/onebox", "./netcore/proto", "./perf/pegasus-bench")
	cmd.Dir = root(t)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOFLAGS=-buildvcs=false "+testenv.SeparateBuildFlags)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("clientlib without cgo: %v\n%s", err, out)
	}
}
