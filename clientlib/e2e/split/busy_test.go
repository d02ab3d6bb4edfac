package split

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/conf/testcluster"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// Delayed reads stretch the scan over several slices, between which the copy applies changes of
// records on both sides of the scan's position.
func TestMergeThatAlternatesScanAndFeedIsExact(t *testing.T) {
	t.Parallel()
	const records = 24000
	w := smallWorld(t, 2)
	port, want := fixture.DialRedis(t, redisPort(t, w)), map[string]string{}
	for first := 0; first < records; first += 1000 {
		command := []any{"MSET"}
		for i := first; i < first+1000; i++ {
			command, want[fmt.Sprint(i, "/")] = append(command, i, "old"), "old"
		}
		port.Must(command...)
	}
	table := fixture.OpenTemp(t, w, testcluster.Timeout)
	w.Script(t, "throttle", "pegasus-shell -t temp set_app_envs replica.read_throttling '0*delay*400'")
	shell := holdShell(t, w, proto.ReplaceRenew, "merge temp --to 1 --yes")
	shell.release()
	for n, running := 0, true; running; n++ {
		key := fmt.Sprint(n * 7919 % records)
		var err error
		if n%3 == 0 {
			delete(want, key+"/")
			err = table.Del(t.Context(), []byte(key), nil)
		} else {
			want[key+"/"] = fmt.Sprint(n)
			err = table.Set(t.Context(), []byte(key), nil, fmt.Append(nil, n))
		}
		if err != nil {
			t.Fatal(err)
		}
		select {
		case <-shell.ended:
			running = false
		default:
		}
	}
	shell.finish(t)
	w.Script(t, "throttle", "pegasus-shell -t temp del_app_envs replica.read_throttling")
	if got := fixture.Contents(t, w, "temp"); !maps.Equal(got, want) {
		t.Errorf("the copy differs: %d records, want %d", len(got), len(want))
	}
}

func TestLeftoverCopyHasNoExemptionsAndBreaksNoCheck(t *testing.T) {
	t.Parallel()
	w := smallWorld(t, 2)
	w.Fails(t, "pegasus-shell create temp_merging -r 1 -e replacement.copy_of=1", "reserved")
	fixture.DialRedis(t, redisPort(t, w)).Must("RPUSH", "list", "a")
	shell := holdShell(t, w, proto.ReplaceBlock, "merge temp --to 1 --yes")
	shell.kill()
	shell.release()
	w.Fails(t, "pegasus-shell -t temp_merging set a b c", proto.ErrOperationDisabled.String())
	w.Fails(t, "pegasus-shell -t temp_merging del_app_envs "+proto.EnvBatched, "reserved")
	w.Fails(t, "pegasus-shell -t temp set_app_envs "+proto.EnvCopyOf+" 1", proto.EnvCopyOf)
	w.Fails(t, "pegasus-shell check_keys temp_merging", "unfinished copy")
	if out := w.Script(t, "check", "pegasus-shell check_keys --wait"); !strings.Contains(out, "keys checked: 1;") {
		t.Errorf("check_keys: %s", out)
	}
	w.Script(t, "recall", "pegasus-shell drop temp_merging --yes; pegasus-shell recall 2")
	testenv.Succeeds(t, "a write to the recalled table", func() error {
		_, err := w.Try(t, "pegasus-shell -t temp_merging set a b c")
		return err
	})
	w.Fails(t, "pegasus-shell merge temp --to 1 --yes", "not marked as an unfinished copy")
}
