package script

import (
	"strings"

	"github.com/yuin/gopher-lua/parse"
)

// gopher-lua neither limits nor reports the memory of compiling, and its parser keeps every open
// construct on a stack before the rewriter can see the depth. So the tokens are counted first.

// Estimates of the bytes that compiling needs. With its garbage, it allocates at most twice as
// much.
const (
	sourceBytes = 8 // for each byte
	tokenBytes  = 320
	depthBytes  = 2 << 10  // for each unit of the greatest depth
	bodyBytes   = 32 << 10 // for each function
)

const (
	// maxDepth limits the constructs that are open at one place. An operator counts 1, and a block
	// or bracket blockDepth, so the limit lies beyond maxSyntaxDepth.
	maxDepth      = 10_000
	blockDepth    = 8
	tooManyLevels = "chunk has too many syntax levels"
)

// measureSource estimates the memory that compiling a source needs. tooDeep is the line at which
// the source exceeds maxDepth, or 0. Syntax errors are left to the parser.
func measureSource(source string) (bytes, tooDeep int) {
	scanner, lexer := parse.NewScanner(strings.NewReader(source), ""), new(parse.Lexer)
	var enclosing []int // operators, for each level around the current one
	var operators, depth, deepest, tokens, functions int
	for {
		token, err := scanner.Scan(lexer)
		if err != nil || token.Type == parse.EOF {
			return sourceBytes*len(source) + tokenBytes*tokens + depthBytes*deepest + bodyBytes*(1+min(functions, maxFunctions)), 0
		}
		tokens++
		switch token.Type {
		case '^', parse.T2Comma, '-', '#', parse.TNot: // they may stay open until their expression ends
			operators++
			depth++
		case '=', ',', parse.TWhile, parse.TFor, parse.TRepeat: // it has ended
			depth, operators = depth-operators, 0
		}
		switch token.Type {
		case parse.TFunction:
			functions++
			fallthrough
		case '(', '[', '{', parse.TDo, parse.TIf, parse.TRepeat:
			enclosing = append(enclosing, operators)
			depth, operators = depth+blockDepth, 0
		case ')', ']', '}', parse.TEnd, parse.TUntil:
			last := len(enclosing) - 1
			if last >= 0 {
				depth -= blockDepth + operators
				operators, enclosing = enclosing[last], enclosing[:last]
			}
		}
		deepest = max(deepest, depth)
		if depth > maxDepth {
			return 0, token.Pos.Line
		}
	}
}
