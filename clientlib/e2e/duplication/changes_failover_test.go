package duplication

import (
	"strings"
	"testing"

	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/conf/onebox"
	"pegasus/netcore/testenv"
)

// A bulk load bypasses the log unless the primary knows of a feed reader, so the reader must be
// known to the next primary, also in a partition without any write.
func TestFeedSurvivesPrimaryMoveBeforeBulkLoad(t *testing.T) {
	t.Parallel()
	w := fixture.Start(t, onebox.Options{Metas: 1, Replicas: 3, Shards: 1, Tables: []onebox.Table{{Name: "temp", Partitions: 1, Replicas: 3}}})
	w.Env = append(w.Env, "DIR="+t.TempDir(), "BOX="+w.Cluster.Dir)
	w.Script(t, "read the table, then move its primary", `
		cd $DIR
		pegasus-shell -t temp export all.csv --token_file token
		primary=$(pegasus-shell app temp -d -j | grep -o '"primary":"[^"]*"' | cut -d'"' -f4)
		pegasus-shell drain $primary -y
		pegasus-shell return_node $primary`)
	testenv.Eventually(t, "the partition to have all members", func() bool {
		return strings.Contains(w.Script(t, "members", "pegasus-shell app temp -d -j"), `"3/3"`)
	})
	out := w.Script(t, "load, then follow the feed", `
		cd $DIR
		printf 'hash_key,value\na,1\nb,2\n' >records.csv
		pegasus-shell -t temp bulk_files records.csv -p local -r loads -c onebox --config $BOX/replica1/replica.toml --load
		pegasus-shell -t temp changes --token_file token --count 2`)
	for _, key := range []string{"a", "b"} {
		if !strings.Contains(out, `"hash_key":"`+key+`"`) {
			t.Errorf("the feed lacks record %s:\n%s", key, out)
		}
	}
}
