package core

import (
	"reflect"

	"pegasus/metasvc/state"
	"pegasus/netcore/access"
	"pegasus/netcore/proto"
)

// subjects are the tables that a request is about. The caller needs the RPC's permission on each.
type subjects struct {
	ids   []int32 // of tables that may have been dropped
	names []string
	// created is the request for a new table, which may be a copy.
	created *proto.CreateAppRequest
	// all marks a list of tables. Any authenticated caller gets it, filtered to the visible tables.
	all bool
}

func named(tables ...string) subjects { return subjects{names: tables} }

func numbered(tables ...int32) subjects { return subjects{ids: tables} }

func allTables[Q any](*Q) subjects { return subjects{all: true} }

// theCluster is for requests that concern no table, or that may later concern any, such as backup
// policies.
func theCluster[Q any](*Q) subjects { return subjects{} }

func subjectsOf(args any) (s subjects) {
	if op := byArgs[reflect.TypeOf(args)]; op != nil {
		s = op.about(args)
	}
	return s
}

// Subjects returns the tables that a request is about; nil: it is about the cluster. They need not
// exist.
func Subjects(st *state.State, args any) (out []access.Table) {
	s := subjectsOf(args)
	for _, id := range s.ids {
		out = append(out, st.AccessToID(id))
	}
	for _, name := range s.names {
		out = append(out, st.AccessTo(name))
	}
	if s.created != nil {
		out = append(out, st.AccessToNew(s.created))
	}
	return out
}

// Lists reports whether a request returns a list that Trim filters.
func Lists(args any) bool { return subjectsOf(args).all && byArgs[reflect.TypeOf(args)].trim != nil }

// tableFilter reports whether the caller may see a table.
type tableFilter = func(access.Table) bool

// trims registers the filter for the response of an operation on allTables.
func trims[A any](op *operation, trim func(st *state.State, a *A, visible tableFilter)) {
	op.trim = func(st *state.State, body any, visible tableFilter) {
		if a, ok := body.(*A); ok && a != nil {
			trim(st, a, visible)
		}
	}
}

// Trim removes the tables that the caller may not see from a response. Any authenticated caller may
// request a list, so this filter is the only protection.
func Trim(st *state.State, args, body any, visible tableFilter) {
	if op := byArgs[reflect.TypeOf(args)]; op != nil && op.trim != nil {
		op.trim(st, body, visible)
	}
}
