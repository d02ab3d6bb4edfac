package keystore

import (
	"bytes"
	"crypto/sha1"
	"crypto/sha256"
	"encoding/hex"

	"pegasus/engine"
)

// Libraries of functions have the sort keys of scripts whose SHA-1 begins with 64 bits of ones, which
// no real script has. Every tool and release therefore keeps and moves them as it does scripts. The
// record of a library holds its source, and that of a function the name of its library.
const (
	markLibraries = markScript + "ffffffffffffffff"
	markLibrary   = markLibraries + "0"
	markFunction  = markLibraries + "1"
)

// IsLibrary reports whether a record of RoleScript is that of a library.
func IsLibrary(sort []byte) bool { return bytes.HasPrefix(sort, []byte(markLibrary)) }

// IsFunction reports whether it is that of a function, which follows from the source of a library.
func IsFunction(sort []byte) bool { return bytes.HasPrefix(sort, []byte(markFunction)) }

// LibrarySortKey returns the sort key of the record of a library.
func LibrarySortKey(library []byte) string { return string(hashedSortKey(markLibrary, library)) }

func hashedSortKey(mark string, name []byte) []byte {
	sum := sha256.Sum256(name)
	return hex.AppendEncode([]byte(mark), sum[:])[:len(markScript)+2*sha1.Size]
}

// Libraries is the view of the libraries under a transaction's hash key.
type Libraries struct{ w *Tx }

// Libraries returns that view.
func (w *Tx) Libraries() Libraries { return Libraries{w} }

func (l Libraries) raw(mark string, name []byte) []byte { return l.w.raw(hashedSortKey(mark, name)) }

func (l Libraries) all(mark string) keyRange { return startingWith(l.w.raw([]byte(mark))) }

// Source returns the source of a library, or nil.
func (l Libraries) Source(library string) []byte {
	if v, exist := l.w.get(l.raw(markLibrary, []byte(library))); exist {
		return v.User
	}
	return nil
}

// Owner returns the library of a function, or "". The names of functions ignore case.
func (l Libraries) Owner(function []byte) (library string) {
	if v, exist := l.w.get(l.raw(markFunction, bytes.ToLower(function))); exist {
		return string(v.User)
	}
	return ""
}

// Sources returns the sources of all libraries.
func (l Libraries) Sources() (sources [][]byte) {
	r := l.all(markLibrary)
	l.w.each(r.lower, r.upper, false, func(_ []byte, v engine.Value) bool {
		sources = append(sources, v.User)
		return true
	})
	return sources
}

// Count returns the numbers of libraries and functions.
func (l Libraries) Count() (libraries, functions int64) {
	r := l.all(markLibraries)
	l.w.eachKey(r.lower, r.upper, false, func(raw []byte, _ engine.Value) bool {
		if _, sort, _ := engine.SplitKey(raw); IsLibrary(sort) {
			libraries++
		} else {
			functions++
		}
		return true
	})
	return libraries, functions
}

// Put stores a library. It writes all its records, so that a concurrent version from another cluster
// wins or loses as a whole.
func (l Libraries) Put(library string, source []byte, functions []string) {
	name := []byte(library)
	l.w.put(l.raw(markLibrary, name), source, 0)
	for _, function := range functions {
		l.w.put(l.raw(markFunction, bytes.ToLower([]byte(function))), name, 0)
	}
}

// Remove deletes libraries with their functions.
func (l Libraries) Remove(libraries map[string]bool) {
	if len(libraries) == 0 {
		return
	}
	var gone [][]byte
	r := l.all(markFunction)
	l.w.each(r.lower, r.upper, false, func(raw []byte, v engine.Value) bool {
		if libraries[string(v.User)] {
			gone = append(gone, bytes.Clone(raw))
		}
		return true
	})
	for name := range libraries {
		gone = append(gone, l.raw(markLibrary, []byte(name)))
	}
	for _, raw := range gone {
		l.w.remove(raw)
	}
}

// Clear deletes all libraries.
func (l Libraries) Clear() { l.w.removeRange(l.all(markLibraries)) }
