package main

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"pegasus/netcore/testenv"
)

// job is one call of `go test`, in one module.
type job struct {
	tests    tests
	names    string // a shorter pattern for them; default: a list of all names
	subtests string // a pattern for the levels below them
	tag      string
	parallel int // tests of a package that run side by side

	race, short bool
	release     bool // it links the RocksDB of releases, with the shell commands in RELEASE_FLAGS
	quick       bool // its tests may use no installed program, and are never repeated
	steady      bool // the cluster for a separate module has long leases
}

// together returns one job for all the tests, which compiles their dependencies once.
func (j job) together(all tests) []job {
	j.tests = all
	if len(all) == 0 {
		return nil
	}
	return []job{j}
}

// each returns a job for each package of the tests.
func (j job) each(all tests) (jobs []job) {
	for _, folder := range all.folders() {
		jobs = append(jobs, j.together(all.where(func(t test) bool { return t.folder == folder }))...)
	}
	return jobs
}

// programs returns the make target that builds the programs under test, if any, and their folder.
func (j job) programs() (target, folder string) {
	switch given := os.Getenv("PEGASUS_BIN"); {
	case j.short, j.quick && !slices.ContainsFunc(j.tests, in(tour, released)):
		return "", os.DevNull // a test that starts a cluster all the same fails
	case given != "":
		return "", given
	case j.race:
		return "race-programs", testenv.Root(".cache", "race-programs")
	case j.tag == tagSystem:
		return "test-programs", testenv.Root(".cache", "test-programs")
	}
	return "build", testenv.Root("bin")
}

// failOnCrash runs its arguments, and fails if a server of the cluster has crashed meanwhile.
const failOnCrash = `"$@" && ! grep -E -A 30 "$0" "$PEGASUS_ONEBOX_DIR"/*/*.log >&2`

// command returns the command of a job. A separate module gets a new cluster.
func (j job) command() *exec.Cmd {
	module, packages := j.tests[0].module, runtime.GOMAXPROCS(0)
	if !j.race {
		packages += 2 // many tests wait
	}
	args := []string{
		"go", "test", "-json", "-vet=off", "-tags=" + j.tag, fmt.Sprint("-race=", j.race), fmt.Sprint("-short=", j.short),
		"-count=" + cmp.Or(os.Getenv("COUNT"), "1"), "-timeout=" + cmp.Or(os.Getenv("TEST_TIMEOUT"), "40m"),
		fmt.Sprint("-p=", packages), fmt.Sprint("-parallel=", j.parallel),
		"-run=" + strings.TrimSuffix(cmp.Or(j.names, j.tests.pattern())+"/"+j.subtests, "/"),
	}
	if j.release { // as `make release` compiles; the later -tags wins
		args = slices.Concat([]string{"sh", "-c", `eval "$RELEASE_FLAGS" && exec "$@"`, "sh"}, args,
			[]string{"-trimpath", "-tags=release,grocksdb_clean_link," + j.tag})
	}
	for _, folder := range j.tests.folders() {
		args = append(args, "./"+strings.TrimPrefix(folder+"/", module+"/"))
	}
	_, bin := j.programs()
	if module != "." {
		onebox := filepath.Join(bin, "pegasus-onebox")
		args = slices.Concat([]string{onebox, "--shards=2", "--redis", fmt.Sprint("--steady=", j.steady), "run", "--"},
			[]string{"sh", "-c", failOnCrash, crashPattern}, args)
	}
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Dir, cmd.Stderr = module, os.Stderr
	cmd.Env = append(cmd.Environ(), "PEGASUS_BIN="+bin)
	if bin == os.DevNull { // it speeds up the compiler and the tests; daemons keep their default
		cmd.Env = append(cmd.Env, "GOGC=400")
	}
	if j.quick {
		cmd.Env = append(cmd.Env, testenv.EnvQuickTier+"=1")
	}
	return cmd
}
