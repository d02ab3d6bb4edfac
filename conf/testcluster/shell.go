package testcluster

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pegasus/conf/onebox"
	"pegasus/netcore/testenv"
)

// Shell runs bash scripts in which pegasus-shell is a command. Outputs combine stdout and stderr.
type Shell struct {
	Program string   // path of pegasus-shell
	Env     []string // the whole environment of the scripts

	simulation Simulation // if set, it runs the commands instead
}

// Shell returns the built shell, configured by ShellEnv.
func (c *Cluster) Shell() *Shell {
	c.t.Helper()
	if c.simulation != nil {
		return &Shell{simulation: c.simulation}
	}
	return &Shell{Program: onebox.Program(c.t, "clientlib/pegasus-shell"), Env: c.ShellEnv(onebox.Daemons(c.t))}
}

// ShellEnv returns an environment with a new home directory, in which the shell knows this cluster
// as "test", logs in as its first administrator, and finds the daemons in bin.
func (c *Cluster) ShellEnv(bin string) []string {
	c.t.Helper()
	home := c.t.TempDir()
	config := filepath.Join(home, "shell.toml")
	text := fmt.Sprintf("timeout = \"20s\"\n[history]\nfile = \"history\"\n[[clusters]]\nname = \"test\"\nmetas = [\"%s\"]\n",
		strings.Join(c.Metas(), `", "`))
	c.Must(os.WriteFile(config, []byte(text), 0o600))
	env := []string{
		"PEGASUS_SHELL_CONFIG=" + config, "HOME=" + home, "INPUTRC=/dev/null", "TERM=xterm", "NO_COLOR=1",
		"PATH=" + bin + ":" + os.Getenv("PATH"),
	}
	a := c.Access()
	if c.Secured() {
		env = append(env, "PEGASUS_TLS_AUTHORITIES="+a.Authorities, "PEGASUS_USER="+a.User, "PEGASUS_PASSWORD_FILE="+a.PasswordFile)
	}
	return env
}

// Exec runs pegasus-shell itself with arguments and input, and returns its output and exit code.
func (s *Shell) Exec(t testing.TB, args []string, stdin string) (string, int) {
	t.Helper()
	if s.simulation != nil {
		return s.simulation.Shell(args, stdin)
	}
	cmd := exec.CommandContext(t.Context(), s.Program, args...)
	cmd.Env, cmd.Stdin = s.Env, strings.NewReader(stdin)
	out, err := cmd.CombinedOutput()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		t.Fatal(err)
	}
	return withoutWaitNotes(out, err), cmd.ProcessState.ExitCode()
}

// Try runs a script, which stops at its first failing command.
func (s *Shell) Try(t testing.TB, script string) (string, error) {
	if s.simulation != nil {
		out, code := s.simulation.Script(script)
		if code != 0 {
			return out, fmt.Errorf("exit status %d", code)
		}
		return out, nil
	}
	cmd := exec.CommandContext(t.Context(), "bash", "-euo", "pipefail", "-c", "pegasus-shell() { "+s.Program+` "$@"; }`+"\n"+script)
	cmd.Env = s.Env
	out, err := cmd.CombinedOutput()
	return withoutWaitNotes(out, err), err
}

var waitNote = regexp.MustCompile(`(?m)^waiting: .*\n`)

// withoutWaitNotes removes the notes that a stalled machine adds to the output of a success.
func withoutWaitNotes(out []byte, failure error) string {
	if failure == nil {
		out = waitNote.ReplaceAll(out, nil)
	}
	return string(out)
}

// Succeeds runs a script that must succeed and print all the texts.
func (s *Shell) Succeeds(t testing.TB, script string, texts ...string) string {
	t.Helper()
	return s.once(t, script, true, texts)
}

// Fails runs a script that must fail and print all the texts.
func (s *Shell) Fails(t testing.TB, script string, texts ...string) string {
	t.Helper()
	return s.once(t, script, false, texts)
}

// AwaitSuccess repeats a script until it succeeds and prints all the texts.
func (s *Shell) AwaitSuccess(t testing.TB, script string, texts ...string) string {
	t.Helper()
	return s.await(t, script, true, texts)
}

// AwaitFailure repeats a script until it fails and prints all the texts.
func (s *Shell) AwaitFailure(t testing.TB, script string, texts ...string) string {
	t.Helper()
	return s.await(t, script, false, texts)
}

func (s *Shell) once(t testing.TB, script string, success bool, texts []string) string {
	t.Helper()
	out, err := s.check(t, script, success, texts)
	if err != nil {
		t.Fatalf("%s: %v", script, err)
	}
	return out
}

func (s *Shell) await(t testing.TB, script string, success bool, texts []string) (out string) {
	t.Helper()
	testenv.Succeeds(t, script, func() (err error) {
		out, err = s.check(t, script, success, texts)
		return err
	})
	return out
}

// check runs a script, and returns an error unless its result and output are the expected ones.
func (s *Shell) check(t testing.TB, script string, success bool, texts []string) (string, error) {
	out, err := s.Try(t, script)
	missing := func(text string) bool { return !strings.Contains(out, text) }
	if (err == nil) != success || slices.ContainsFunc(texts, missing) {
		return out, fmt.Errorf("want success=%t and the texts %q; got error %v and:\n%s", success, texts, err, out)
	}
	return out, nil
}
