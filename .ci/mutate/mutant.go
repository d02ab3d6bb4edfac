package main

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// mutant is a switchable change: text that is inserted before and after a piece of code. In that
// text, placeholder stands for the condition that the mutant is active.
type mutant struct {
	id            string // stays the same while other code changes
	pkg           *goPackage
	file          string
	start, end    int // offsets in file
	before, after string

	position, description string

	killed  bool
	verdict string
}

const placeholder = "\x00"

// ignored is code whose removal changes nothing that users rely on, or does not compile.
var ignored = regexp.MustCompile(`(?i)^(panic\(|invariant\.|_ = |[\w.]*(logger|stats)\.)`)

var shiftedBoundary = map[token.Token]string{token.LSS: "<=", token.LEQ: "<", token.GTR: ">=", token.GEQ: ">"}

// finder collects the mutants of one file.
type finder struct {
	pkg     *goPackage
	file    *token.File
	source  []byte
	seen    map[string]int // how often each description has occurred
	mutants []*mutant
}

func findMutants(p *goPackage) (mutants []*mutant, err error) {
	wanted, err := regexp.Compile(*files)
	if err != nil {
		return nil, err
	}
	wantedFunction, err := regexp.Compile(*functions)
	if err != nil {
		return nil, err
	}
	for _, name := range p.GoFiles {
		if !wanted.MatchString(name) {
			continue
		}
		path, set := filepath.Join(p.Dir, name), token.NewFileSet()
		source, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		tree, err := parser.ParseFile(set, path, source, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		f := finder{pkg: p, file: set.File(tree.Pos()), source: source, seen: map[string]int{}}
		for _, decl := range tree.Decls {
			if wantedFunction.MatchString(f.functionName(decl)) {
				ast.Inspect(decl, f.visit)
			}
		}
		mutants = append(mutants, f.mutants...)
	}
	return mutants, nil
}

// functionName returns "name" or "type.name", and "" for other declarations.
func (f *finder) functionName(decl ast.Decl) string {
	fn, ok := decl.(*ast.FuncDecl)
	switch {
	case !ok:
		return ""
	case fn.Recv == nil:
		return fn.Name.Name
	}
	return strings.TrimPrefix(f.text(fn.Recv.List[0].Type), "*") + "." + fn.Name.Name
}

func (f *finder) visit(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.GenDecl:
		return n.Tok != token.CONST
	case *ast.ExprStmt:
		return !ignored.MatchString(f.text(n))
	case *ast.BlockStmt:
		f.removeStatements(n.List)
	case *ast.CaseClause:
		f.removeStatements(n.Body)
	case *ast.IfStmt:
		if text := f.text(n.Cond); text != "err != nil" && !strings.Contains(f.text(n.Body), "Assertf(false") {
			f.force(n.Cond, false)
		}
	case *ast.BinaryExpr:
		if n.Op == token.LAND || n.Op == token.LOR {
			f.force(n.X, n.Op == token.LAND)
			f.force(n.Y, n.Op == token.LAND)
		} else if op, ok := shiftedBoundary[n.Op]; ok {
			shifted := f.text(n.X) + " " + op + " " + f.text(n.Y)
			f.add(n, "becomes "+op, "("+placeholder+" && "+shifted+" || !"+placeholder+" && ", ")")
		}
	}
	return true
}

// force gives a condition a fixed value. The condition is still evaluated.
func (f *finder) force(condition ast.Expr, value bool) {
	if value {
		f.add(condition, "is always true", "((", ") || "+placeholder+")")
	} else {
		f.add(condition, "is always false", "((", ") && !"+placeholder+")")
	}
}

func (f *finder) removeStatements(list []ast.Stmt) {
	for _, s := range list {
		switch s := s.(type) {
		case *ast.AssignStmt:
			if s.Tok == token.DEFINE {
				continue
			}
		case *ast.ExprStmt, *ast.IncDecStmt:
		default:
			continue
		}
		if !ignored.MatchString(f.text(s)) {
			f.add(s, "is removed", "if !"+placeholder+" { ", " }")
		}
	}
}

func (f *finder) text(n ast.Node) string {
	return string(f.source[f.file.Offset(n.Pos()):f.file.Offset(n.End())])
}

func (f *finder) add(n ast.Node, change, before, after string) {
	name := f.pkg.ImportPath + "/" + filepath.Base(f.file.Name())
	description := fmt.Sprintf("`%.100s` %s", strings.Join(strings.Fields(f.text(n)), " "), change)
	f.seen[description]++
	f.mutants = append(f.mutants, &mutant{
		id: digest(name, description, f.seen[description]), pkg: f.pkg, file: f.file.Name(),
		start: f.file.Offset(n.Pos()), end: f.file.Offset(n.End()), before: before, after: after,
		position: fmt.Sprintf("%s:%d", name, f.file.Line(n.Pos())), description: description,
	})
}

func digest(parts ...any) string {
	sum := sha256.Sum256(fmt.Appendln(nil, parts...))
	return fmt.Sprintf("%x", sum[:5])
}

// sample picks mutants by a hash of their IDs, so that a change elsewhere keeps the sample.
func sample(all []*mutant) []*mutant {
	if ids := commaSeparated(*only); len(ids) > 0 {
		return slices.DeleteFunc(all, func(m *mutant) bool { return !slices.Contains(ids, m.id) })
	}
	slices.SortFunc(all, func(a, b *mutant) int { return cmp.Compare(digest(*seed, a.id), digest(*seed, b.id)) })
	return all[:min(*sampleSize, len(all))]
}

// switchSource is added to each mutated package.
const switchSource = `package %s

import (
	mutateOS "os"
	mutateAtomic "sync/atomic"
)

var (
	mutateID      = mutateOS.Getenv("MUTATE_ID")
	mutateTrace   = mutateOS.Getenv("MUTATE_TRACE")
	mutateReached [%d]mutateAtomic.Bool
)

func mutateActive(index int, id string) bool {
	if mutateTrace != "" && !mutateReached[index].Load() && !mutateReached[index].Swap(true) {
		f, err := mutateOS.OpenFile(mutateTrace, mutateOS.O_WRONLY|mutateOS.O_APPEND, 0)
		if err == nil {
			f.WriteString(id + "\n")
			f.Close()
		}
	}
	return id == mutateID
}
`

// insertion is text for one end of a mutant.
type insertion struct {
	offset int
	order  int // among insertions at one offset, so that mutants nest
	text   string
}

// writeOverlay writes the mutated files into dir and returns the argument for go's -overlay.
func writeOverlay(dir string, mutants []*mutant) (string, error) {
	// Outer code comes first. For the same code, the later mutant is the inner one.
	nested := slices.Clone(mutants)
	slices.SortStableFunc(nested, func(a, b *mutant) int { return cmp.Compare(b.end-b.start, a.end-a.start) })
	contents, insertions := map[string][]byte{}, map[string][]insertion{}
	for i, m := range nested {
		active := strings.NewReplacer(placeholder, fmt.Sprintf("mutateActive(%d, %q)", i, m.id))
		insertions[m.file] = append(insertions[m.file],
			insertion{m.start, i + 1, active.Replace(m.before)}, insertion{m.end, -i - 1, active.Replace(m.after)})
		contents[filepath.Join(m.pkg.Dir, "mutate_switch.go")] = fmt.Appendf(nil, switchSource, m.pkg.Name, len(mutants))
	}
	for file, list := range insertions {
		source, err := os.ReadFile(file)
		if err != nil {
			return "", err
		}
		slices.SortFunc(list, func(a, b insertion) int { return cmp.Or(a.offset-b.offset, a.order-b.order) })
		for _, in := range slices.Backward(list) {
			source = slices.Insert(source, in.offset, []byte(in.text)...)
		}
		contents[file] = source
	}
	replace := map[string]string{}
	for file, content := range contents {
		replace[file] = filepath.Join(dir, digest(file)+".go")
		if err := os.WriteFile(replace[file], content, 0o600); err != nil {
			return "", err
		}
	}
	text, err := json.Marshal(struct{ Replace map[string]string }{replace})
	if err != nil {
		return "", err
	}
	overlay := filepath.Join(dir, "overlay.json")
	return overlay, os.WriteFile(overlay, text, 0o600)
}
