package conf_test

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// serverFolders hold the code of the servers, which takes the wall time from package clustertime.
var serverFolders = []string{"consensus", "engine", "metasvc", "netcore", "shard"}

// localClockUsers lists, by reason, the files and folders that may seem to read the local wall
// clock.
var localClockUsers = map[string][]string{
	"it compares the local clock with other clocks": {
		"netcore/clustertime", "netcore/clustertime/boottime",
	},
	"its readings are used only for durations, by their monotonic part": {
		"engine/objstore/progress.go", "engine/redis/script/machine.go", "engine/rocks/reclaim.go", "engine/rocks/sweep.go",
		"netcore/access/audit/audit.go", "shard/internal/copies/transfer/budget.go", "metasvc/internal/journal/election.go",
		"metasvc/internal/admincmd/replay.go", "netcore/internal/insecure/visitors.go", "netcore/login/attempts.go",
		"netcore/login/kerberos/ticket.go", "netcore/loop/turn.go", "netcore/health/problem/registry.go", "shard/maintenance.go",
		"shard/internal/observability/loopstall", "netcore/resolver/resolver.go",
	},
	"servers replace this default with the cluster time": {
		"engine/mem/mem.go", "engine/rocks/shim_time.cc", "netcore/clustertime/timesource",
	},
	"it makes a unique name, which no rule reads as a time": {
		"engine/objstore/hdfs.go", "shard/internal/copies/catchup/learners.go", "shard/internal/storage/datadir/aside.go", "shard/node.go",
	},
	"it dates a log line or a sample of metrics": {
		"engine/rocks/shim_log.cc", "netcore/metric/export/apache.go", "shard/admin/perfcounters.go",
	},
	"it runs without a cluster, and deletes nothing": {
		"metasvc/internal/server/salvage.go", "shard/bulkfiles/make.go", "shard/pegasus-replica/backuprecords.go",
	},
	"it compares two dates of the same file system": {
		"engine/objstore/local.go",
	},
}

// calendarMethods of time.Time show the wall clock; the others use the monotonic reading.
var calendarMethods = []string{
	"Unix", "UnixMilli", "UnixMicro", "UnixNano", "Format", "AppendFormat", "String", "UTC", "In", "Local", "Round", "Truncate",
	"Date", "Clock", "AddDate", "Year", "Month", "Day", "Weekday", "Hour", "Minute", "Second",
}

// durationFunctions take a time.Time and use only its monotonic reading.
var durationFunctions = []string{"Since", "Until", "Sub", "Before", "After", "SetDeadline", "SetReadDeadline", "SetWriteDeadline", "WithDeadline"}

// wallClockReads finds the uses of time.Now in a file that may read the wall clock. It follows a
// reading through local variables and fields by name. A reading that is passed to a function
// counts, since the callee may read its date.
type wallClockReads struct {
	locals, fields map[string]bool
	found          []token.Pos
}

func isTimeNow(e ast.Expr) bool {
	s, ok := e.(*ast.SelectorExpr)
	return ok && s.Sel.Name == "Now" && fmt.Sprint(s.X) == "time"
}

// isReading reports whether e holds a result of time.Now.
func (w *wallClockReads) isReading(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.Ident:
		return w.locals[e.Name]
	case *ast.SelectorExpr:
		return w.fields[e.Sel.Name]
	case *ast.CallExpr:
		s, ok := e.Fun.(*ast.SelectorExpr)
		return isTimeNow(e.Fun) || ok && s.Sel.Name == "Add" && w.isReading(s.X)
	}
	return false
}

func (w *wallClockReads) assign(to, from ast.Expr) {
	if !w.isReading(from) {
		return
	}
	switch to := to.(type) {
	case *ast.Ident:
		w.locals[to.Name] = true
	case *ast.SelectorExpr:
		w.fields[to.Sel.Name] = true
	}
}

func (w *wallClockReads) visit(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.FuncDecl:
		clear(w.locals)
	case *ast.AssignStmt:
		for i := range min(len(n.Lhs), len(n.Rhs)) {
			w.assign(n.Lhs[i], n.Rhs[i])
		}
	case *ast.ValueSpec:
		for i, value := range n.Values {
			w.assign(n.Names[i], value)
		}
	case *ast.KeyValueExpr:
		if key, ok := n.Key.(*ast.Ident); ok {
			w.assign(&ast.SelectorExpr{Sel: key}, n.Value)
		}
	case *ast.ReturnStmt:
		if slices.ContainsFunc(n.Results, w.isReading) {
			w.found = append(w.found, n.Pos())
		}
	case *ast.CallExpr:
		if w.readsDate(n) {
			w.found = append(w.found, n.Pos())
		}
		return !isTimeNow(n.Fun)
	case *ast.SelectorExpr:
		if isTimeNow(n) { // as a function value
			w.found = append(w.found, n.Pos())
		}
	}
	return true
}

func (w *wallClockReads) readsDate(call *ast.CallExpr) bool {
	s, ok := call.Fun.(*ast.SelectorExpr)
	switch {
	case !ok:
	case s.Sel.Name == "ModTime", slices.Contains(calendarMethods, s.Sel.Name) && w.isReading(s.X):
		return true
	case slices.Contains(durationFunctions, s.Sel.Name):
		// A time that was made from a number has no monotonic reading.
		usesNow := fmt.Sprint(s.X) == "time" || w.isReading(s.X)
		return usesNow && slices.ContainsFunc(call.Args, func(e ast.Expr) bool {
			made, ok := e.(*ast.CallExpr)
			return ok && strings.HasPrefix(fmt.Sprint(made.Fun), "&{time Unix")
		})
	}
	return slices.ContainsFunc(call.Args, w.isReading)
}

var systemClockInC = regexp.MustCompile(`system_clock|gettimeofday|CLOCK_REALTIME|\btime\((nullptr|NULL|0)\)`)

// wallClockLines returns the lines of a source file that may read the wall clock.
func wallClockLines(name, source string) (lines []int, err error) {
	if !strings.HasSuffix(name, ".go") {
		for _, at := range systemClockInC.FindAllStringIndex(source, -1) {
			lines = append(lines, 1+strings.Count(source[:at[0]], "\n"))
		}
		return lines, nil
	}
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, name, source, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	w := wallClockReads{locals: map[string]bool{}, fields: map[string]bool{}}
	for range 2 { // a field may be read above its assignment
		w.found = nil
		ast.Inspect(file, w.visit)
	}
	for _, at := range w.found {
		lines = append(lines, files.Position(at).Line)
	}
	return lines, nil
}

func TestServersReadOnlyTheClusterTime(t *testing.T) {
	tree, used := os.DirFS(root(t)), map[string]bool{}
	allowed := slices.Concat(slices.Collect(maps.Values(localClockUsers))...)
	check := func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (slices.Contains(forTests, name) || entry.Name() == "testdata" || entry.Name() == "node_modules"):
			return fs.SkipDir
		case !slices.Contains([]string{".go", ".cc", ".hh"}, filepath.Ext(name)) || strings.HasSuffix(name, "_test.go"):
			return nil
		}
		source, err := fs.ReadFile(tree, name)
		if err != nil {
			return err
		}
		lines, err := wallClockLines(name, string(source))
		for _, line := range lines {
			used[name], used[filepath.Dir(name)] = true, true
			if !slices.Contains(allowed, name) && !slices.Contains(allowed, filepath.Dir(name)) {
				t.Errorf("%s:%d may read the local wall clock; use the cluster time, or give the reason in localClockUsers", name, line)
			}
		}
		return err
	}
	for _, folder := range serverFolders {
		if err := fs.WalkDir(tree, folder, check); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range allowed {
		if !used[name] {
			t.Errorf("%s no longer reads the local wall clock; remove it from localClockUsers", name)
		}
	}
}

func TestWallClockReadsAreToldFromDurations(t *testing.T) {
	for body, reads := range map[string]bool{
		"_ = time.Now().Unix()":                                  true,
		"end := time.Now().Add(d); _ = end.UnixMilli()":          true,
		"_ = s.at.Format(l); s.at = time.Now()":                  true,
		"s := T{at: time.Now()}; _ = s.at.Unix()":                true,
		"expire(time.Now())":                                     true,
		"return time.Now()":                                      true,
		"s.now = time.Now":                                       true,
		"_ = time.Since(time.UnixMilli(n))":                      true,
		"_ = info.ModTime()":                                     true,
		"began := time.Now(); _ = time.Since(began)":             false,
		"_ = conn.SetDeadline(time.Now().Add(d))":                false,
		"s.next = time.Now().Add(d); _ = time.Now().Sub(s.next)": false,
		"_ = clock.Now().Unix()":                                 false,
	} {
		if lines, err := wallClockLines("a.go", "package a\nfunc f() {"+body+"}"); err != nil || len(lines) > 0 != reads {
			t.Errorf("%s: found in lines %v, error %v; want a find: %v", body, lines, err, reads)
		}
	}
}
