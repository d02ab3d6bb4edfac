package main

import (
	"go/parser"
	"go/token"
	"testing"
)

func TestOnlyUnusedInitStatementsAreReported(t *testing.T) {
	for code, want := range map[string]int{
		"if err := f(); err != nil {}":            0,
		"if _, c.err = f(); c.err != nil {}":      0,
		"if c.n[i]++; c.n[i] > 3 {}":              0,
		"if r := f(); r.ok {}":                    0,
		"switch n := f(); { case a: case n > 0:}": 0,
		"switch n := f(); n {}":                   0,
		"switch v := f(); v.(type) {}":            0,
		"if c.flush(); c.closed {}":               1,
		"if c.n++; c.closed {}":                   1,
		"if err := f(); r.err != nil { g(err) }":  1,
		"if a {} else if b = 1; c {}":             1,
		"switch n := f(); kind { case 1: g(n) }":  1,
		"switch f(); v.(type) {}":                 1,
		"g(func() { if f(); a { if f(); b {} }})": 2,
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", "package p; func _() {"+code+"}", 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := len(unusedInits(file)); got != want {
			t.Errorf("%s: %d reports, want %d", code, got, want)
		}
	}
}
