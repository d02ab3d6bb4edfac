package transfer

import (
	"slices"
	"strings"
	"sync"

	"pegasus/clientlib/tabular"
	"pegasus/clientlib/tabular/files"
)

// summary collects facts about the files that have been read to their end, by any goroutine.
type summary struct {
	mu    *sync.Mutex
	read  []string // the distinct dialects
	title string   // of the first file with columns; "" if there was none
	names []string // its first columns
	// missing are the wanted columns that no file has had. A JSON file may lack a column, as Spark
	// omits null members, but a column that all files lack is a mistake.
	missing  []string
	skipped  tabular.Skipped
	rejected int64 // by Look
}

func (s *summary) note(r *files.Reader) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if d := r.Dialect(); r.Row() != nil && !slices.Contains(s.read, d) {
		s.read = append(s.read, d)
	}
}

func (s *summary) noteSkipped(r *files.Reader) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.skipped.Add(r.Skipped())
}

func (s *summary) dialects() []string {
	if s.mu == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(slices.Values(s.read))
}

func (s *summary) noteColumns(title string, r *files.Reader) {
	if r.Row() == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	missing, names := r.Missing(), r.Names()
	if s.title == "" {
		s.title, s.names, s.missing = title, slices.Clone(names[:min(len(names), 20)]), missing
		return
	}
	s.missing = slices.DeleteFunc(s.missing, func(name string) bool { return !slices.Contains(missing, name) })
}

func (s *summary) missingColumn() error {
	if len(s.missing) == 0 {
		return nil
	}
	return tabular.Formf(`%s: there is no column %q: the columns are "%s"`, s.title, s.missing[0], strings.Join(s.names, `", "`))
}
