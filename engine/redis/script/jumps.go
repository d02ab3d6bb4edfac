package script

import (
	"slices"

	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/ast"
)

// gopher-lua compiles a jump with the number of a label, and then replaces the numbers by distances
// in one pass from the start of the function. If the target is another jump, that pass follows it
// and takes its operand for a label, although that of an earlier jump is a distance by then. Only
// loops jump backwards, so the rewriter begins each with an instruction that is not a jump.

// landing returns a condition that is true and costs one instruction.
func landing(loop ast.Stmt) ast.Expr {
	return at(loop, &ast.RelationalOpExpr{Operator: "==", Lhs: number(loop, 1), Rhs: number(loop, 1)})
}

func withLanding(loop ast.Stmt, body []ast.Stmt) []ast.Stmt {
	return slices.Insert(body, 0, ast.Stmt(at(loop, &ast.IfStmt{Condition: landing(loop)})))
}

// jumps refuses code whose labels or distances may not fit into an instruction. gopher-lua checks
// only the distances of some forward jumps, and truncates the other numbers.
type jumps struct {
	nodes    int // of the syntax tree so far
	branches int // in the current function
	longLoop int // line of a loop with more than safeLoopNodes; 0: none
}

const (
	maxJump       = 1<<17 - 1
	maxBranches   = maxJump / 5 // most need up to four labels
	safeLoopNodes = maxJump / 8
	jumpTooLong   = "control structure too long"
)

func (j *jumps) branch(node ast.PositionHolder) {
	if j.branches++; j.branches > maxBranches {
		panic(syntaxError{node.Line(), jumpTooLong})
	}
}

func (j *jumps) checkLoops(p *lua.FunctionProto) {
	if j.longLoop != 0 && len(p.Code) > maxJump {
		panic(syntaxError{j.longLoop, jumpTooLong})
	}
	for _, inner := range p.FunctionPrototypes {
		j.checkLoops(inner)
	}
}
