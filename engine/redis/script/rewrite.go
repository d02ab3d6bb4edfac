package script

import (
	"slices"
	"strconv"

	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/ast"
)

// rewriter replaces the constructs that allocate or write to tables with calls of operators
// (operators.go). It also avoids the constructs that gopher-lua 1.1.2 compiles incorrectly; each is
// noted below and has a test. It panics with a syntaxError.
type rewriter struct {
	jumps
	depth     int
	functions int
	longest   int
	constants map[string]bool
	lookups   int  // comparisons that the compiler will need to find constants
	usesArg   bool // the current function mentions arg, Lua 5.0's table of variable arguments
}

type syntaxError struct {
	line int
	text string
}

// These limits bound the compiler's recursion, memory and time.
const (
	maxSyntaxDepth = 1000
	maxFunctions   = 2000
	maxLookups     = 100_000_000
	// maxListItems is the longest table constructor that gopher-lua encodes correctly.
	maxListItems = 25_000
	// maxOperands bounds the registers that one call of an operator needs.
	maxOperands = 32
)

func (r *rewriter) enter(node ast.PositionHolder) {
	r.nodes++
	if r.depth++; r.depth > maxSyntaxDepth {
		panic(syntaxError{node.Line(), tooManyLevels})
	}
}

func (r *rewriter) leave() { r.depth-- }

func (r *rewriter) constant(node ast.PositionHolder, text string) {
	r.constants[text] = true
	r.longest = max(r.longest, len(text))
	if r.lookups += len(r.constants); r.lookups > maxLookups {
		panic(syntaxError{node.Line(), "too many constants"})
	}
}

// at gives a new node the position of an original one.
func at[T ast.PositionHolder](original ast.PositionHolder, node T) T {
	node.SetLine(original.Line())
	node.SetLastLine(original.LastLine())
	return node
}

// operate returns a call of an operator, with one result.
func operate(original ast.PositionHolder, name string, args ...ast.Expr) *ast.FuncCallExpr {
	operator := at(original, &ast.StringExpr{Value: operatorPrefix + name})
	return at(original, &ast.FuncCallExpr{Func: operator, Args: args, AdjustRet: true})
}

func statementOf(call *ast.FuncCallExpr) ast.Stmt { return at(call, &ast.FuncCallStmt{Expr: call}) }

func number(original ast.PositionHolder, n int) ast.Expr {
	return at(original, &ast.NumberExpr{Value: strconv.Itoa(n)})
}

// multiple reports whether an expression may have any number of values.
func multiple(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.FuncCallExpr:
		return !e.AdjustRet
	case *ast.Comma3Expr:
		return !e.AdjustRet
	}
	return false
}

// single rewrites an expression and truncates it to one value.
func (r *rewriter) single(e ast.Expr) ast.Expr {
	e = r.expr(e)
	switch e := e.(type) {
	case *ast.FuncCallExpr:
		e.AdjustRet = true
	case *ast.Comma3Expr:
		e.AdjustRet = true
	}
	return e
}

func (r *rewriter) list(exprs []ast.Expr) []ast.Expr {
	for i, e := range exprs {
		exprs[i] = r.expr(e)
	}
	return exprs
}

func (r *rewriter) expr(e ast.Expr) ast.Expr {
	r.enter(e)
	defer r.leave()
	switch e := e.(type) {
	case *ast.NumberExpr: // gopher-lua reads a leading zero as octal
		n, ok := parseNumber(e.Value)
		if !ok {
			panic(syntaxError{e.Line(), "malformed number near '" + e.Value + "'"})
		}
		e.Value = strconv.FormatFloat(n, 'g', -1, 64)
		r.constant(e, e.Value)
	case *ast.StringExpr:
		r.constant(e, e.Value)
	case *ast.IdentExpr:
		r.constant(e, e.Value)
		r.usesArg = r.usesArg || e.Value == "arg"
	case *ast.AttrGetExpr:
		e.Object, e.Key = r.single(e.Object), r.single(e.Key)
		_, named := e.Key.(*ast.StringExpr)
		if n, ok := e.Key.(*ast.NumberExpr); !named && (!ok || n.Value != "1") { // it may be sparse
			return operate(e, "index", e.Object, e.Key)
		}
	case *ast.TableExpr:
		return r.table(e)
	case *ast.FuncCallExpr:
		if e.Func != nil {
			e.Func = r.expr(e.Func)
		} else {
			e.Receiver = r.expr(e.Receiver)
			r.constant(e, e.Method)
		}
		r.list(e.Args)
	case *ast.StringConcatOpExpr:
		return r.concat(e)
	case *ast.LogicalOpExpr:
		r.branch(e)
		e.Lhs, e.Rhs = r.expr(e.Lhs), r.expr(e.Rhs)
	case *ast.RelationalOpExpr:
		r.branch(e)
		e.Lhs, e.Rhs = r.expr(e.Lhs), r.expr(e.Rhs)
	case *ast.ArithmeticOpExpr:
		if e.Operator == "%" || e.Operator == "^" { // gopher-lua computes other results than C
			return operate(e, e.Operator, r.single(e.Lhs), r.single(e.Rhs))
		}
		e.Lhs, e.Rhs = r.expr(e.Lhs), r.expr(e.Rhs)
	case *ast.UnaryMinusOpExpr:
		e.Expr = r.expr(e.Expr)
	case *ast.UnaryNotOpExpr:
		e.Expr = r.expr(e.Expr)
	case *ast.UnaryLenOpExpr: // gopher-lua applies __len to tables, as Lua 5.2 does
		return operate(e, "length", r.single(e.Expr))
	case *ast.FunctionExpr:
		return r.function(e)
	}
	return e
}

// concat joins a chain of operands in one call. A chain that would need too many registers is
// joined in parts from the left, which only a __concat metamethod could notice.
func (r *rewriter) concat(e *ast.StringConcatOpExpr) ast.Expr {
	var operands []ast.Expr
	for link := e; ; {
		if len(operands) == maxOperands {
			operands = []ast.Expr{operate(e, "concat", operands...)}
		}
		operands = append(operands, r.single(link.Lhs))
		next, more := link.Rhs.(*ast.StringConcatOpExpr)
		if !more {
			return operate(e, "concat", append(operands, r.single(link.Rhs))...)
		}
		link = next
	}
}

// table leaves pure records and the leading items of a list to the compiler, which mishandles some
// mixtures.
func (r *rewriter) table(e *ast.TableExpr) ast.Expr {
	if len(e.Fields) == 0 {
		return operate(e, "newtable")
	}
	if len(e.Fields) > maxListItems {
		panic(syntaxError{e.Line(), "too many items in a constructor"})
	}
	record := !slices.ContainsFunc(e.Fields, func(f *ast.Field) bool {
		_, named := f.Key.(*ast.StringExpr)
		return !named
	})
	fields, kept := e.Fields, 0
	for _, f := range fields {
		open := kept == len(fields)-1 && multiple(f.Value)
		if record {
			f.Key, f.Value = r.single(at(e, f.Key)), r.single(f.Value)
		} else if f.Key != nil || open && kept > 0 && kept%lua.FieldsPerFlush == 0 {
			break // in the second case the compiler would overwrite the last items
		} else if open {
			f.Value = r.expr(f.Value)
		} else {
			f.Value = r.single(f.Value)
		}
		kept++
	}
	e.Fields = fields[:kept]
	result, items := operate(e, "track", e), kept
	for part := range slices.Chunk(fields[kept:], maxOperands/2) {
		layout := at(e, &ast.StringExpr{})
		result = operate(e, "setfields", result, number(e, items+1), layout)
		for _, f := range part {
			switch {
			case f.Key != nil:
				layout.Value += string(keyedField)
				result.Args = append(result.Args, r.single(at(e, f.Key)), r.single(f.Value))
			case f == fields[len(fields)-1]:
				result.Args = append(result.Args, r.expr(f.Value))
			default:
				layout.Value += string(listItem)
				result.Args = append(result.Args, r.single(f.Value))
				items++
			}
		}
	}
	return result
}

func (r *rewriter) function(e *ast.FunctionExpr) ast.Expr {
	if r.functions++; r.functions > maxFunctions {
		panic(syntaxError{e.Line(), "too many functions"})
	}
	outer, branches := r.usesArg, r.branches
	r.usesArg, r.branches = false, 0
	e.Stmts = r.block(e.Stmts)
	r.branches = branches
	if r.usesArg && e.ParList.HasVargs {
		e.Stmts = slices.Insert(e.Stmts, 0, statementOf(operate(e, "track", at(e, &ast.IdentExpr{Value: "arg"}))))
	}
	r.usesArg = r.usesArg || outer
	return operate(e, "track", e)
}

func (r *rewriter) block(stmts []ast.Stmt) []ast.Stmt {
	out := make([]ast.Stmt, 0, len(stmts))
	for _, s := range stmts {
		// Only "local function f" has a last line. In "local f = function", f is not yet visible.
		if local, ok := s.(*ast.LocalAssignStmt); ok && local.LastLine() != 0 && len(local.Exprs) == 1 {
			out = append(out, at(s, &ast.LocalAssignStmt{Names: local.Names}))
			name := at(s, &ast.IdentExpr{Value: local.Names[0]})
			s = at(s, &ast.AssignStmt{Lhs: []ast.Expr{name}, Rhs: local.Exprs})
		}
		out = append(out, r.stmt(s))
	}
	return out
}

// loopBody rewrites the body of a loop. The compiler's "break" closes upvalues only if a variable
// of the loop's own block is captured, so a body with closures gets such a variable.
func (r *rewriter) loopBody(loop ast.Stmt, stmts []ast.Stmt) []ast.Stmt {
	r.branch(loop)
	before, nodes := r.functions, r.nodes
	stmts = r.block(stmts)
	if r.nodes-nodes > safeLoopNodes {
		r.longLoop = loop.Line()
	}
	if r.functions == before {
		return stmts
	}
	const name = "(loop)"
	r.functions++
	capture := at(loop, &ast.FunctionExpr{ParList: &ast.ParList{}, Stmts: []ast.Stmt{
		at(loop, &ast.ReturnStmt{Exprs: []ast.Expr{at(loop, &ast.IdentExpr{Value: name})}}),
	}})
	return slices.Insert(stmts, 0, ast.Stmt(at(loop, &ast.LocalAssignStmt{Names: []string{name}})),
		ast.Stmt(at(loop, &ast.IfStmt{Condition: at(loop, &ast.FalseExpr{}), Then: []ast.Stmt{statementOf(operate(loop, "track", capture))}})))
}

func (r *rewriter) stmt(s ast.Stmt) ast.Stmt {
	r.enter(s)
	defer r.leave()
	switch s := s.(type) {
	case *ast.AssignStmt:
		return r.assign(s)
	case *ast.LocalAssignStmt:
		r.list(s.Exprs)
	case *ast.FuncCallStmt:
		s.Expr = r.expr(s.Expr)
	case *ast.DoBlockStmt:
		s.Stmts = r.block(s.Stmts)
	case *ast.WhileStmt:
		s.Condition = at(s, &ast.LogicalOpExpr{Operator: "and", Lhs: landing(s), Rhs: r.expr(s.Condition)})
		s.Stmts = r.loopBody(s, s.Stmts)
	case *ast.RepeatStmt:
		s.Stmts, s.Condition = withLanding(s, r.loopBody(s, s.Stmts)), r.expr(s.Condition)
	case *ast.IfStmt:
		r.branch(s)
		s.Condition, s.Then, s.Else = r.expr(s.Condition), r.block(s.Then), r.block(s.Else)
	case *ast.NumberForStmt:
		s.Init, s.Limit, s.Step = r.forValue(s.Init, "initial value"), r.forValue(s.Limit, "limit"), r.forValue(s.Step, "step")
		s.Stmts = r.loopBody(s, s.Stmts)
	case *ast.GenericForStmt:
		r.list(s.Exprs)
		if len(s.Exprs) > 1 || !multiple(s.Exprs[0]) { // it would not be padded to three
			all := operate(s, "values", s.Exprs...)
			all.AdjustRet = false
			s.Exprs = []ast.Expr{all}
		}
		s.Stmts = withLanding(s, r.loopBody(s, s.Stmts))
	case *ast.FuncDefStmt:
		target := s.Name.Func
		if target == nil {
			target = at(s, &ast.AttrGetExpr{Object: s.Name.Receiver, Key: at(s, &ast.StringExpr{Value: s.Name.Method})})
			s.Func.ParList.Names = slices.Insert(s.Func.ParList.Names, 0, "self")
		}
		return r.assign(at(s, &ast.AssignStmt{Lhs: []ast.Expr{target}, Rhs: []ast.Expr{s.Func}}))
	case *ast.ReturnStmt:
		r.list(s.Exprs)
	case *ast.GotoStmt, *ast.LabelStmt:
		panic(syntaxError{s.Line(), "Lua 5.1 has no goto"})
	}
	return s
}

// forValue makes a numeric loop accept strings, such as ARGV[1].
func (r *rewriter) forValue(e ast.Expr, role string) ast.Expr {
	switch e.(type) {
	case nil:
		return nil
	case *ast.NumberExpr, *ast.UnaryLenOpExpr:
		return r.expr(e)
	}
	return operate(e, "fornumber", r.single(e), at(e, &ast.StringExpr{Value: role}))
}

// assign evaluates all operands into temporary variables first. The compiler would store into a
// variable that is still needed, as in "a, b = b, a".
func (r *rewriter) assign(s *ast.AssignStmt) ast.Stmt {
	if len(s.Lhs) == 1 && len(s.Rhs) == 1 {
		if field, ok := s.Lhs[0].(*ast.AttrGetExpr); ok {
			return statementOf(operate(s, "setindex", r.single(field.Object), r.single(field.Key), r.single(s.Rhs[0])))
		}
	}
	declare := at(s, &ast.LocalAssignStmt{})
	temporary := func() ast.Expr {
		name := "(temporary " + strconv.Itoa(len(declare.Names)) + ")"
		declare.Names = append(declare.Names, name)
		return at(s, &ast.IdentExpr{Value: name})
	}
	for _, target := range s.Lhs {
		if field, ok := target.(*ast.AttrGetExpr); ok {
			declare.Exprs = append(declare.Exprs, r.single(field.Object), r.single(field.Key))
			field.Object, field.Key = temporary(), temporary()
		}
	}
	declare.Exprs = append(declare.Exprs, r.list(s.Rhs)...)
	var stores []ast.Stmt
	for _, target := range s.Lhs {
		if field, ok := target.(*ast.AttrGetExpr); ok {
			stores = append(stores, statementOf(operate(s, "setindex", field.Object, field.Key, temporary())))
		} else {
			stores = append(stores, at(s, &ast.AssignStmt{Lhs: []ast.Expr{r.expr(target)}, Rhs: []ast.Expr{temporary()}}))
		}
	}
	slices.Reverse(stores) // Lua's order
	return at(s, &ast.DoBlockStmt{Stmts: append([]ast.Stmt{declare}, stores...)})
}
