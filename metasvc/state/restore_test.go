package state

import (
	"slices"
	"testing"

	"pegasus/netcore/proto"
)

func TestUnrestorableNamesDuplicationsAndDatabases(t *testing.T) {
	s := New()
	for _, b := range []Body{
		&CreateApp{Request: proto.CreateAppRequest{AppName: "t", Options: proto.CreateAppOptions{PartitionCount: 1, ReplicaCount: 1}}},
		&SetOption{Key: OptRemoteCluster + "west", Value: "west1:34601"},
		&SetOption{Key: OptLivePercentage, Value: "40"},
		&SetDuplication{AppID: 1, Duplication: Duplication{ID: 1, Remote: "west", Table: "t"}},
		&NoteDuplications{Shared: []int32{1}},
		&SetDatabases{Tables: []string{"u", "t"}, Pin: true},
	} {
		s.Apply(&Command{Body: b}, new(Delta))
	}
	var got []string
	for _, item := range s.Unrestorable(New()) {
		got = append(got, item.Kind+": "+item.Name)
	}
	if want := []string{"remote cluster: west", "duplication: t to west", "duplication: t from another cluster", "Redis databases: u t"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
