//go:build system

package packaging

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pegasus/netcore/testenv"
)

func TestUnits(t *testing.T) {
	testenv.Program(t, "systemd-analyze")
	dir := t.TempDir()
	args := []string{"verify", "--man=no"}
	for _, name := range []string{"pegasus-meta", "pegasus-replica"} {
		text, err := os.ReadFile("systemd/" + name + ".service")
		if err != nil {
			t.Fatal(err)
		}
		path := filepath.Join(dir, name+".service")
		if err := os.WriteFile(path, text, 0o644); err != nil {
			t.Fatal(err)
		}
		edit(t, path, "/usr/bin/"+name, "/bin/true") // verify wants the program to be there
		args = append(args, path)
	}
	// systemd-analyze also reports on other units of this machine, and succeeds despite unknown
	// keys.
	out, err := run(t, "systemd-analyze", args...)
	if err != nil {
		t.Errorf("%v\n%s", err, out)
	}
	for line := range strings.Lines(out) {
		if strings.Contains(line, "pegasus-") {
			t.Error(line)
		}
	}
}

// A C++ program with exceptions and random numbers needs C library functions from 2022. The check
// detects that, and the release link flags supply them.
func TestOldLibraries(t *testing.T) {
	testenv.Program(t, "g++")
	testenv.Program(t, "objdump")
	dir := t.TempDir()
	source, program := filepath.Join(dir, "x.cc"), filepath.Join(dir, "x")
	if err := os.WriteFile(source, []byte(`#include <random>
#include <stdexcept>
int main() {
	std::random_device r;
	try { if (r() == r() && r() == r()) return 1; throw std::runtime_error("x"); } catch (const std::exception &) { return 0; }
}`), 0o644); err != nil {
		t.Fatal(err)
	}
	if out, err := run(t, "g++", "-o", program, source); err != nil {
		t.Fatal(err, out)
	}
	if out, err := script(t, []string{"check-libraries.sh"}, program); err == nil || !strings.Contains(out, "needs libstdc++.so.6") {
		t.Errorf("with shared libraries: %v, %s", err, out)
	}
	flags, err := script(t, []string{"runtime/flags.sh", "runtime/libc2021.c"}, filepath.Join(dir, "runtime"))
	if err != nil {
		t.Fatal(err, flags)
	}
	if out, err := run(t, "g++", append([]string{"-o", program, source}, strings.Fields(flags)...)...); err != nil {
		t.Fatal(err, out)
	}
	if out, err := run(t, program); err != nil {
		t.Errorf("the program fails: %v, %s", err, out)
	}
	if out, err := script(t, []string{"check-libraries.sh"}, program); err != nil {
		t.Errorf("linked like a release: %v, %s", err, out)
	}
}
