//go:build system

package files_test

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"pegasus/clientlib/tabular"
	"pegasus/netcore/testenv"
)

const installProducers = "run `sh .ci/producers`"

// checkFolder checks the files NUMBER.VARIANT, for which options has the dialect.
func checkFolder(t *testing.T, dir string, tables []table, options func(variant string) string) {
	t.Helper()
	all, exact := 0, 0
	for n, want := range tables {
		paths, err := filepath.Glob(filepath.Join(dir, fmt.Sprint(n, ".*")))
		if err != nil || len(paths) == 0 {
			t.Fatalf("table %d has no files: %v", n, err)
		}
		for _, path := range paths {
			text, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			name := filepath.Base(path)
			all++
			if checkFile(t, name, string(text), options(strings.Split(name, ".")[1]), want) {
				exact++
			}
		}
	}
	t.Logf("%d of %d files need no option", exact, all)
	if 3*exact < all {
		t.Error("too many files are refused")
	}
}

func TestFilesOfPythonPandasArrowAndDuckDB(t *testing.T) {
	testenv.Integration(t)
	t.Parallel()
	venv := testenv.Root(".cache", "producers", "venv")
	if _, err := os.Stat(filepath.Join(venv, "pins")); err != nil {
		testenv.Missing(t, "pandas, pyarrow and DuckDB", installProducers)
	}
	dir, tables := t.TempDir(), awkwardTables(testenv.Rand(t), len(awkward))
	text, err := json.Marshal(tables)
	if err = errors.Join(err, os.WriteFile(filepath.Join(dir, "tables.json"), text, 0o600)); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(t.Context(), filepath.Join(venv, "bin", "python"), "testdata/produce.py", dir).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	checkFolder(t, dir, tables, func(variant string) string {
		options := "--dialect rfc4180"
		switch variant {
		case "python-escape", "python-none", "pandas-escape":
			options = `--dialect mysql --quote '"'`
		case "duckdb-escape":
			options = "--dialect spark"
		case "duckdb-null":
			options += ` --null '\N'`
		}
		if strings.HasPrefix(variant, "pandas") { // some versions of Python do not quote a carriage return
			options += " --line_end lf"
		}
		return options
	})
	checkParquetTypes(t, dir)
}

func checkParquetTypes(t *testing.T, dir string) {
	now := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	for name, columns := range map[string]map[string]string{
		"types.arrow.parquet": {
			"tags": "[1,null,3]", "empty": "[]", "none": "", "grid": `[["a\"","b\n"],[],null,["c"]]`, "counts": `{"1":[1.5],"2":null}`,
			"people": `[{"name":"Ann","born":"2000-01-02"},{"name":null,"born":null}]`, "address": `{"city":"Oslo","stay":"PT30S"}`, "address.city": "Oslo",
			"time32": "09:30:00", "time64": "23:59:01.00025", "half": "-1.5", "price": "-0.05", "negative": "-PT1.5S",
			"life_s": "PT30S", "life_ms": "PT30S", "life_us": "PT30S", "life_ns": "PT30S",
		},
		"types.duckdb.parquet": {"life": "PT30S", "long": "P14M2D", "forever": "infinity", "before": "-infinity", "lunch": "12:30:00.5", "counts": `{"a":1}`},
	} {
		text, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		for column, want := range columns {
			o, expires := mapped(t, "k${"+column+"}", column), time.Time{}
			o.Records.EmptyKeyColumns, o.Records.Now = true, now
			if want == "PT30S" {
				o.Records.Mapping.TTL, expires = tabular.Column(column), now.Add(30*time.Second)
			}
			if got, err := read(name, string(text), o); err != nil || len(got) != 1 || string(got[0].Value) != want || !got[0].Expires.Equal(expires) {
				t.Errorf("%s, column %s: %q, %v; want %s", name, column, got, err, want)
			}
		}
	}
}

// postgresRunner returns a function that runs a program of PostgreSQL in a new folder. PostgreSQL
// refuses to run as root, and another user may not be able to read the checkout.
func postgresRunner(t *testing.T) (dir string, run func(program, input string, args ...string)) {
	dir, err := os.MkdirTemp("", "pegasus-postgres-")
	if err = errors.Join(err, os.Chmod(dir, 0o777)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	const programs = "usr/lib/postgresql/*/bin/initdb"
	root := testenv.Root(".cache", "producers", "postgres")
	if found, _ := filepath.Glob(filepath.Join(root, programs)); found == nil {
		root = "/"
	} else if os.Getuid() == 0 {
		if out, err := exec.Command("cp", "-R", root, filepath.Join(dir, "programs")).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		root = filepath.Join(dir, "programs")
	}
	found, _ := filepath.Glob(filepath.Join(root, programs))
	if found == nil {
		testenv.Missing(t, "PostgreSQL", installProducers)
	}
	libraries, _ := filepath.Glob(filepath.Join(root, "usr/lib/*-linux-*"))
	return dir, func(program, input string, args ...string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), filepath.Join(filepath.Dir(found[0]), program), args...)
		cmd.Dir, cmd.Stdin, cmd.Env = dir, strings.NewReader(input), []string{"LD_LIBRARY_PATH=" + strings.Join(libraries, ":"), "TZ=UTC"}
		if os.Getuid() == 0 {
			const nobody = 65534
			cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
		}
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", program, err, out)
		}
	}
}

func TestFilesOfPostgreSQL(t *testing.T) {
	testenv.Integration(t)
	t.Parallel()
	dir, run := postgresRunner(t)
	variants := map[string]struct{ copy, options string }{
		"text-headless": {"format text", "--dialect postgres"},
		"pipe-headless": {"format text, delimiter '|'", "--dialect postgres --quote none --delimiter '|'"},
		"csv":           {"format csv, header", "--dialect rfc4180"},
		"csv-headless":  {"format csv", "--dialect postgres --quote '\"' --delimiter ','"},
		"csv-tab":       {`format csv, header, delimiter E'\t'`, "--dialect postgres --quote '\"'"},
		"csv-null":      {`format csv, header, null '\N'`, `--dialect rfc4180 --null '\N'`},
		"csv-all":       {"format csv, header, force_quote *", "--dialect excel"},
		"csv-backslash": {`format csv, header, escape '\'`, "--dialect spark"},
	}
	tables := awkwardTables(testenv.Rand(t), 5*len(awkward))
	var sql strings.Builder
	for n, rows := range tables {
		var tuples []string
		for _, row := range rows {
			values := []string{"null", "null", "null"}
			for i, s := range row {
				if s != nil {
					values[i] = fmt.Sprintf(`convert_from('\x%s', 'UTF8')`, hex.EncodeToString([]byte(*s)))
				}
			}
			tuples = append(tuples, "("+strings.Join(values, ",")+")")
		}
		for name, v := range variants {
			fmt.Fprintf(&sql, "copy (select * from (values %s) t(id, note, value)) to '%s/%d.%s.txt' (%s)\n", strings.Join(tuples, ","), dir, n, name, v.copy)
		}
	}
	run("initdb", "", "--no-sync", "--no-locale", "--encoding=UTF8", "--auth=reject", "data")
	run("postgres", sql.String(), "--single", "-F", "-D", "data", "-c", "exit_on_error=on", "-c", "jit=off", "postgres") // opens no socket
	checkFolder(t, dir, tables, func(variant string) string { return variants[variant].options })
}
