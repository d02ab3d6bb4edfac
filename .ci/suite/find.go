package main

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
)

// test is a top-level test, fuzz target or example.
type test struct {
	module, folder string // from the top of the checkout
	name           string
	tag            string // tagSystem, tagPlanted or ""
	shortened      bool   // it saves rounds with -short
	concurrent     bool   // its package starts goroutines
}

type tests []test

const (
	tagSystem  = "system"
	tagPlanted = "pacbugs"
)

var (
	testFunction = regexp.MustCompile(`^((?:Test|Fuzz|Example)\w*)\(`)
	savesRounds  = regexp.MustCompile(`testing\.Short\(\)|testenv\.Rounds\b`)
	tierTag      = regexp.MustCompile(`(?m)^//go:build (?:.*[ (])?(` + tagSystem + `|` + tagPlanted + `)\b`)
	goStatement  = regexp.MustCompile(`(?m)^\s*go [a-z]|\.Go\(func`)
)

// findTests lists the tests of all modules of a checkout, without compiling them.
func findTests(root string) (all tests, err error) {
	tree := os.DirFS(root)
	modules, concurrent := map[string]bool{".": true}, map[string]bool{}
	err = fs.WalkDir(tree, ".", func(file string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		name, folder := entry.Name(), path.Dir(file)
		switch {
		case entry.IsDir() && (name == "vendor" || name == "testdata" || name[0] == '.' && name != "." && name != ".ci"):
			return fs.SkipDir
		case name == "go.mod":
			modules[folder] = true
		}
		if entry.IsDir() || path.Ext(name) != ".go" {
			return nil
		}
		source, err := fs.ReadFile(tree, file)
		if !strings.HasSuffix(name, "_test.go") {
			concurrent[folder] = concurrent[folder] || goStatement.Match(source)
			return err
		}
		found := test{folder: folder}
		if match := tierTag.FindSubmatch(source); match != nil {
			found.tag = string(match[1])
		}
		all = append(all, testsIn(string(source), found)...)
		return err
	})
	for i := range all {
		t := &all[i]
		for t.module = t.folder; !modules[t.module]; {
			t.module = path.Dir(t.module)
		}
		t.concurrent = concurrent[t.folder]
	}
	return all, err
}

// testsIn returns a copy of template for each test of a file. If a helper saves rounds, all tests
// of its file count as shortened.
func testsIn(source string, template test) (all tests) {
	var inHelper bool
	for function := range strings.SplitSeq(source, "\nfunc ") {
		shortened := savesRounds.MatchString(function)
		if match := testFunction.FindStringSubmatch(function); match != nil && match[1] != "TestMain" {
			template.name, template.shortened = match[1], shortened
			all = append(all, template)
		} else if shortened {
			inHelper = true
		}
	}
	for i := range all {
		all[i].shortened = all[i].shortened || inHelper
	}
	return all
}

// within reports whether the test is in one of the folders, or below it.
func (t test) within(folders ...string) bool {
	return slices.ContainsFunc(folders, func(f string) bool { return strings.HasPrefix(t.folder+"/", f+"/") })
}

// split returns the tests that match, and the others.
func (all tests) split(matches func(test) bool) (matching, others tests) {
	for _, t := range all {
		if matches(t) {
			matching = append(matching, t)
		} else {
			others = append(others, t)
		}
	}
	return matching, others
}

func (all tests) where(matches func(test) bool) tests {
	matching, _ := all.split(matches)
	return matching
}

func in(folders ...string) func(test) bool {
	return func(t test) bool { return t.within(folders...) }
}

// pattern matches the names of the tests.
func (all tests) pattern() string {
	var names []string
	for _, t := range all {
		names = append(names, t.name)
	}
	return "^(" + strings.Join(names, "|") + ")$"
}
