// Package statename has the words with which the shell and the console show states, such as
// "running" for DS_LOG. Jobs, backups and meta servers report such words themselves.
package statename

import (
	"fmt"
	"maps"

	"pegasus/netcore/proto"
)

var words = byProtocolName(map[fmt.Stringer]string{
	proto.DupInit: "starting", proto.DupPrepare: "copying", proto.DupApp: "copying",
	proto.DupLog: "running", proto.DupPause: "paused", proto.DupRemoved: "removed",

	proto.AppInvalid: unknown, proto.AppAvailable: "available", proto.AppCreating: "creating",
	proto.AppCreateFailed: "creation failed", proto.AppDropping: "dropping",
	proto.AppDropFailed: "drop failed", proto.AppDropped: "dropped", proto.AppRecalling: "recalling",

	proto.NodeInvalid: unknown, proto.NodeAlive: "alive", proto.NodeUnalive: "dead",

	proto.PSInvalid: unknown, proto.PSInactive: "inactive", proto.PSError: "failed",
	proto.PSPrimary: "primary", proto.PSSecondary: "secondary",
	proto.PSPotentialSecondary: "learner", proto.PSPartitionSplit: "splitting",

	proto.BulkLoadInvalid: "none", proto.BulkLoadDownloading: "downloading",
	proto.BulkLoadDownloaded: "downloaded", proto.BulkLoadIngesting: "ingesting",
	proto.BulkLoadSucceed: "done", proto.BulkLoadFailed: "failed", proto.BulkLoadPausing: "pausing",
	proto.BulkLoadPaused: "paused", proto.BulkLoadCanceled: "canceled",

	proto.IngestionInvalid: "none", proto.IngestionRunning: "running",
	proto.IngestionSucceed: "done", proto.IngestionFailed: "failed",

	proto.SplitNotSplit: "none", proto.SplitSplitting: "splitting", proto.SplitPausing: "pausing",
	proto.SplitPaused: "paused", proto.SplitCanceling: "canceling",
})

const unknown = "unknown"

func byProtocolName(states map[fmt.Stringer]string) map[string]string {
	named := map[string]string{}
	for state, word := range states {
		named[state.String()] = word
	}
	return named
}

// Of returns the word for a state, or its protocol name if it has no word.
func Of(state fmt.Stringer) string {
	if word, ok := words[state.String()]; ok {
		return word
	}
	return state.String()
}

// All returns the words by the protocol names of their states.
func All() map[string]string { return maps.Clone(words) }
