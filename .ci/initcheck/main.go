// Command initcheck reports each if and switch statement whose init statement the condition does
// not use, as in "if c.flush(); c.closed". Readers skip to the condition and miss the statement,
// so it belongs on its own line. The arguments are Go files.
package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"slices"
)

func main() {
	failed := false
	for _, name := range os.Args[1:] {
		files := token.NewFileSet()
		file, err := parser.ParseFile(files, name, nil, parser.SkipObjectResolution)
		if err != nil {
			fmt.Println(err)
			failed = true
			continue
		}
		for _, init := range unusedInits(file) {
			fmt.Printf("%s: the condition does not use this init statement; put it on its own line\n",
				files.Position(init.Pos()))
			failed = true
		}
	}
	if failed {
		os.Exit(1)
	}
}

// unusedInits returns the init statements that assign nothing that their condition mentions.
func unusedInits(file *ast.File) (unused []ast.Stmt) {
	for node := range ast.Preorder(file) {
		init, conditions := header(node)
		if init != nil && !mentionsAny(conditions, assigned(init)) {
			unused = append(unused, init)
		}
	}
	return unused
}

// header returns the init statement of an if or a switch, and the nodes that select its branch.
func header(node ast.Node) (init ast.Stmt, conditions []ast.Node) {
	switch s := node.(type) {
	case *ast.IfStmt:
		return s.Init, []ast.Node{s.Cond}
	case *ast.TypeSwitchStmt:
		return s.Init, []ast.Node{s.Assign}
	case *ast.SwitchStmt:
		if s.Tag != nil {
			conditions = append(conditions, s.Tag)
		}
		for _, clause := range s.Body.List {
			for _, e := range clause.(*ast.CaseClause).List {
				conditions = append(conditions, e)
			}
		}
		return s.Init, conditions
	}
	return nil, nil
}

// assigned returns the source text of the expressions that a statement declares or assigns.
func assigned(init ast.Stmt) (targets []string) {
	switch s := init.(type) {
	case *ast.AssignStmt:
		for _, e := range s.Lhs {
			targets = append(targets, types.ExprString(e))
		}
	case *ast.IncDecStmt:
		targets = append(targets, types.ExprString(s.X))
	}
	return targets
}

func mentionsAny(conditions []ast.Node, targets []string) bool {
	found := false
	var visit func(ast.Node) bool
	visit = func(node ast.Node) bool {
		if e, ok := node.(ast.Expr); ok && slices.Contains(targets, types.ExprString(e)) {
			found = true
		}
		if s, ok := node.(*ast.SelectorExpr); ok { // the field in "r.err" is not the variable err
			ast.Inspect(s.X, visit)
			return false
		}
		return !found
	}
	for _, condition := range conditions {
		ast.Inspect(condition, visit)
	}
	return found
}
