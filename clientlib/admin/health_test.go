package admin_test

import (
	"context"
	"slices"
	"testing"

	"pegasus/clientlib/admin"
	"pegasus/netcore/proto"
)

func TestOnlyQuickHealthSkipsThePoll(t *testing.T) {
	commands := make(chan proto.Command, 1)
	a := scriptedMeta(t, 0, func(c proto.Command) string {
		commands <- c
		return `{"error": "ok", "health": {"problems": [{"name": "server_on_probation"}]}}`
	})
	check := func(ask func(context.Context) (*admin.Health, error), wantArgs ...string) {
		t.Helper()
		health, err := ask(t.Context())
		if err != nil || len(health.Problems) != 1 || health.Problems[0].Name != "server_on_probation" {
			t.Fatalf("got %+v, %v, want the leader's problem", health, err)
		}
		if got := <-commands; got.Cmd != "meta.problems" || !slices.Equal(got.Arguments, wantArgs) {
			t.Errorf("the leader got %+v, want meta.problems %v", got, wantArgs)
		}
	}
	check(a.QuickHealth, "no-poll")
	check(a.Health)
}
