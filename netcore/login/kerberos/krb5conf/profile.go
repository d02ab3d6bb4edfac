package krb5conf

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// profile is the merged content of configuration files, in the order in which they were read.
type profile struct {
	relations []relation
	final     [][]string // paths of sections and relations to which nothing more may be added
}

// relation is a value and its path: section, subsections, tag.
type relation struct {
	path  []string
	value string
}

// maxIncludeDepth ends include cycles.
const maxIncludeDepth = 8

// includable matches the file names that includedir reads; editor backups are not among them.
var includable = regexp.MustCompile(`^([A-Za-z0-9_-]+|[^.].*\.conf)$`)

// readAll reads the files and directories that exist, and fails if none does.
func readAll(paths []string) (*profile, error) {
	p, found := &profile{}, false
	var missing error
	for _, path := range paths {
		info, err := os.Stat(path)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			missing = errors.Join(missing, err)
			continue
		case err != nil:
		case info.IsDir():
			err = p.readDir(path, 0)
		default:
			err = p.readFile(path, 0)
		}
		if err != nil {
			return nil, err
		}
		found = true
	}
	if !found {
		return nil, missing
	}
	return p, nil
}

func (p *profile) readDir(dir string, depth int) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if !e.IsDir() && includable.MatchString(e.Name()) {
			if err := p.readFile(filepath.Join(dir, e.Name()), depth); err != nil {
				return err
			}
		}
	}
	return nil
}

func (p *profile) readFile(path string, depth int) error {
	if depth > maxIncludeDepth {
		return fmt.Errorf("%s: includes are nested more than %d deep", path, maxIncludeDepth)
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	f := fileParser{profile: p, depth: depth}
	for i, line := range strings.Split(strings.TrimPrefix(string(text), "\ufeff"), "\n") {
		if err := f.parseLine(strings.TrimSpace(line)); err != nil {
			return fmt.Errorf("%s:%d: %w", path, i+1, err)
		}
	}
	p.final = append(p.final, f.marked...)
	return nil
}

type fileParser struct {
	*profile
	depth  int
	open   []string   // the current section and subsections
	marked [][]string // marked as final, which applies to the files that are read later
}

func (f *fileParser) parseLine(line string) error {
	var directive, argument string
	if i := strings.IndexAny(line, " \t"); i > 0 {
		directive, argument = line[:i], strings.TrimSpace(line[i:])
	}
	switch {
	case line == "" || line[0] == '#' || line[0] == ';':
	case directive == "include":
		return f.readFile(argument, f.depth+1)
	case directive == "includedir":
		return f.readDir(argument, f.depth+1)
	case directive == "module" && f.open == nil:
		return errors.New("configuration modules are not supported")
	case line[0] == '[':
		name, rest, ok := strings.Cut(line[1:], "]")
		if !ok || len(f.open) > 1 {
			return errors.New("missing ] or }")
		}
		f.open = []string{name}
		f.mark(f.open, strings.HasPrefix(rest, "*"))
	case f.open == nil, line[0] == '{': // text before the first section; the brace after "tag ="
	case line[0] == '}':
		if len(f.open) == 1 {
			return errors.New("unexpected }")
		}
		f.mark(f.open, strings.HasPrefix(line, "}*"))
		f.open = f.open[:len(f.open)-1]
	default:
		return f.parseRelation(line)
	}
	return nil
}

func (f *fileParser) parseRelation(line string) error {
	tag, value, ok := strings.Cut(line, "=")
	if !ok {
		return errors.New("want tag = value")
	}
	tag, final := strings.CutSuffix(strings.TrimSpace(tag), "*")
	path := append(slices.Clone(f.open), tag)
	f.mark(path, final)
	if quoted, err := strconv.QuotedPrefix(strings.TrimSpace(value)); err == nil {
		value, _ = strconv.Unquote(quoted) // QuotedPrefix has validated it
	} else {
		// No setting that is used here contains a comment character.
		if i := strings.IndexAny(value, "#;"); i >= 0 {
			value = value[:i]
		}
		if value = strings.TrimSpace(value); value == "{" || strings.HasSuffix(line, "=") {
			f.open = path
			return nil
		}
	}
	if !slices.ContainsFunc(f.final, func(prefix []string) bool { return hasPrefix(path, prefix) }) {
		f.relations = append(f.relations, relation{path, value})
	}
	return nil
}

func (f *fileParser) mark(path []string, final bool) {
	if final {
		f.marked = append(f.marked, slices.Clone(path))
	}
}

func hasPrefix(path, prefix []string) bool {
	return len(path) >= len(prefix) && slices.Equal(path[:len(prefix)], prefix)
}

// setting returns the first value of a tag in [libdefaults], or "".
func (p *profile) setting(tag string) string {
	for _, r := range p.relations {
		if slices.Equal(r.path, []string{"libdefaults", tag}) {
			return r.value
		}
	}
	return ""
}
