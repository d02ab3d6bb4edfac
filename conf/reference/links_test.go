package reference

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pegasus/netcore/testenv"
)

// projectFiles lists the project's files by their path from its root, without test data and build
// results.
func projectFiles(t *testing.T) (files []string) {
	t.Helper()
	err := fs.WalkDir(os.DirFS(testenv.Root()), ".", func(name string, e fs.DirEntry, err error) error {
		hidden := err == nil && strings.HasPrefix(e.Name(), ".") && !slices.Contains([]string{".", ".ci", ".github"}, name)
		switch {
		case errors.Is(err, fs.ErrNotExist): // a temporary folder of another test
		case err != nil:
			return err
		case e.IsDir() && (hidden || name == "bin" || slices.Contains([]string{"testdata", "node_modules", "vendor"}, e.Name())):
			return fs.SkipDir
		case e.Type().IsRegular():
			files = append(files, name)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

var (
	markdownCode = regexp.MustCompile("(?s)```.*?```|`[^`\n]*`")
	markdownLink = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	heading      = regexp.MustCompile(`(?m)^#+ (.*)$`)
	pageMention  = regexp.MustCompile(`(https?://\S*?)?[\w./-]*\w\.md\b(#[\w-]+)?`)
)

// resolve checks that a file exists, and that it has the heading that an anchor names.
func resolve(target string) error {
	file, anchor, _ := strings.Cut(target, "#")
	if _, err := os.Stat(testenv.Root(file)); err != nil {
		return fmt.Errorf("%s does not exist", file)
	}
	if anchor == "" {
		return nil
	}
	text, err := os.ReadFile(testenv.Root(file))
	if err != nil {
		return err
	}
	for _, m := range heading.FindAllStringSubmatch(string(text), -1) {
		if anchorOf(m[1]) == anchor {
			return nil
		}
	}
	return fmt.Errorf("%s has no heading #%s", file, anchor)
}

// links returns the targets of a page's relative links, by their path from the project's root.
func links(page, text string) (targets []string) {
	for _, m := range markdownLink.FindAllStringSubmatch(markdownCode.ReplaceAllString(text, "code"), -1) {
		switch {
		case strings.Contains(m[1], "://"):
		case strings.HasPrefix(m[1], "#"):
			targets = append(targets, page+m[1])
		default:
			targets = append(targets, path.Join(path.Dir(page), m[1]))
		}
	}
	return targets
}

func TestLinksOfPages(t *testing.T) {
	const index = "conf/docs/README.md"
	indexed := links(index, read(t, index))
	for _, file := range projectFiles(t) {
		if !strings.HasSuffix(file, ".md") {
			continue
		}
		for _, target := range links(file, read(t, file)) {
			if err := resolve(target); err != nil {
				t.Errorf("%s: %v", file, err)
			}
		}
		if strings.HasPrefix(file, "conf/docs/") && file != index && !slices.Contains(indexed, file) {
			t.Errorf("%s is missing from %s", file, index)
		}
	}
}

// Messages, comments, alerts and configuration files name a page by its path from the project's
// root or from conf/, where "docs/..." also holds for an installed package.
func TestPagesNamedElsewhere(t *testing.T) {
	for _, file := range projectFiles(t) {
		if slices.Contains([]string{".md", ".png"}, path.Ext(file)) || strings.HasSuffix(file, "_test.go") {
			continue
		}
		for _, m := range pageMention.FindAllStringSubmatch(read(t, file), -1) {
			page := m[0]
			if _, rest, ok := strings.Cut(page, "docs/"); ok {
				page = "conf/docs/" + rest
			}
			if err := resolve(page); err != nil && m[1] == "" {
				t.Errorf("%s: %v", file, err)
			}
		}
	}
}

func TestBrokenLinksAreFound(t *testing.T) {
	targets := links("conf/docs/README.md", "[a](missing.md) [b](#no-such-heading) [`c`](../../README.md) `[d](code.md)`")
	if len(targets) != 3 || resolve(targets[0]) == nil || resolve(targets[1]) == nil || resolve(targets[2]) != nil {
		t.Errorf("want two broken links and a good one: %v", targets)
	}
}
