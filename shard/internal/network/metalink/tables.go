package metalink

import (
	"maps"
	"slices"

	"pegasus/netcore/proto"
)

// Tables holds, by ID, the newest table descriptions that the replicas have stored. Meta servers
// that lost their state recover from them.
type Tables map[int32]described

type described struct {
	app proto.AppInfo
	at  int64
}

// Add merges a replica's table description, which meta sent at the given Unix milliseconds.
func (t Tables) Add(app *proto.AppInfo, at int64) {
	if have, ok := t[app.AppID]; !ok || at > have.at {
		t[app.AppID] = described{*app, at}
	}
}

// AddAll merges the descriptions of another loop.
func (t Tables) AddAll(more Tables) {
	for _, d := range more {
		t.Add(&d.app, d.at)
	}
}

// Apps lists the descriptions.
func (t Tables) Apps() (apps []proto.AppInfo) {
	for _, id := range slices.Sorted(maps.Keys(t)) {
		apps = append(apps, t[id].app)
	}
	return apps
}
