package reference

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"pegasus/netcore/testenv"
)

// Procedure is a list of numbered steps. For each step, it has the result of CodeIn.
type Procedure [][]string

// Procedures returns the procedures of the pages under operate, by the page's file name, "#" and
// the anchor of their heading. The second one below a heading has the suffix "/2".
func Procedures(t testing.TB) map[string]Procedure {
	t.Helper()
	pages, err := filepath.Glob(testenv.Root("conf/docs/operate/*.md"))
	testenv.Must(t, err)
	all := map[string]Procedure{}
	for _, page := range pages {
		text, err := os.ReadFile(page)
		testenv.Must(t, err)
		for anchor, p := range parseProcedures(string(text)) {
			all[filepath.Base(page)+"#"+anchor] = p
		}
	}
	return all
}

var (
	// A step is a list item, a paragraph that opens in bold, or a section.
	stepStart   = regexp.MustCompile(`^(#+ |\*\*|)(\d+)\. `)
	fencedBlock = regexp.MustCompile("(?ms)^ *```.*?```")
	indentation = regexp.MustCompile(`(?m)^ +`)
	code        = regexp.MustCompile("(?m)```\\w*\\n((?s).*?)\\s*```|^ {4,}(\\S.*)|^\\|.*|`([^`]+)`")
	notInAnchor = regexp.MustCompile(`[^\pL\pN _-]`)
)

func anchorOf(heading string) string {
	return strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(heading), ""), " ", "-")
}

func parseProcedures(page string) map[string]Procedure {
	// Indenting the fenced blocks keeps their lines from being read as headings or steps.
	page = fencedBlock.ReplaceAllStringFunc(page, func(block string) string { return strings.ReplaceAll(" "+block, "\n", "\n ") })
	steps := map[string][]string{}
	var anchor, name string
	var inStep, inList, afterBlank bool
	for line := range strings.Lines(page) {
		switch start := stepStart.FindStringSubmatch(line); {
		case start != nil:
			if start[2] == "1" {
				name = anchor
				for n := 2; steps[name] != nil; n++ {
					name = fmt.Sprint(anchor, "/", n)
				}
			}
			steps[name], inStep, inList = append(steps[name], ""), true, start[1] == ""
		case line[0] == '#':
			anchor, inStep = anchorOf(strings.Trim(line, "# \n")), false
		case inList && afterBlank && line[0] != ' ' && line[0] != '\n':
			inStep = false
		}
		if inStep {
			steps[name][len(steps[name])-1] += line
		}
		afterBlank = line == "\n"
	}
	all := map[string]Procedure{}
	for name, texts := range steps {
		for _, text := range texts {
			all[name] = append(all[name], CodeIn(text))
		}
	}
	return all
}

// CodeIn returns the indented lines, fenced blocks and inline spans of a text, outside of tables.
func CodeIn(text string) (all []string) {
	text = fencedBlock.ReplaceAllStringFunc(text, func(block string) string { return indentation.ReplaceAllString(block, "") })
	for _, m := range code.FindAllStringSubmatch(text, -1) {
		if found := m[1] + m[2] + strings.Join(strings.Fields(m[3]), " "); found != "" {
			all = append(all, found)
		}
	}
	return all
}
