package released

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/conf/onebox"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

func dial(t *testing.T, c *onebox.Cluster) *clientlib.Client {
	t.Helper()
	client, err := clientlib.Dial(clientlib.Options{Metas: c.Metas(), Timeout: testenv.Timeout})
	if err != nil {
		t.Fatal(err)
	}
	return client
}

// records returns an error with the actual count unless a table has want records.
func records(client *clientlib.Client, table string, want int) error {
	n, err := count(client, table)
	if err == nil && n != want {
		return fmt.Errorf("table %s has %d records, want %d", table, n, want)
	}
	return err
}

func count(client *clientlib.Client, table string) (n int, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), testenv.Timeout)
	defer cancel()
	t, err := client.OpenTable(ctx, table)
	if err != nil {
		return 0, err
	}
	parts, err := t.GetUnorderedScanners(ctx, 100, nil)
	if err != nil {
		return 0, err
	}
	for _, p := range parts {
		for _, err := range p.All(ctx) {
			if err != nil {
				return 0, fmt.Errorf("scan of %s: %w", table, err)
			}
			n++
		}
	}
	return n, nil
}

// checkJobs checks that a stored cluster's jobs continue: the duplication of table "sent" to other,
// which lacks its last records, the backup of table "grown", and the backup policy of two tables.
func checkJobs(t *testing.T, c, other *onebox.Cluster) {
	t.Helper()
	here, there := dial(t, c), dial(t, other)
	defer here.Close()
	defer there.Close()
	for _, client := range []*clientlib.Client{here, there} {
		testenv.Succeeds(t, "the duplicated records", func() error { return records(client, "sent", 70) })
	}

	ctx, cancel := context.WithTimeout(t.Context(), testenv.Timeout)
	defer cancel()
	a := admin.New(here)
	policies, err := a.BackupPolicies(ctx, 1, "nightly")
	if err != nil {
		t.Fatal(err)
	}
	if len(policies.Policys) != 1 || len(policies.Policys[0].AppIDs) != 2 {
		t.Errorf("policy nightly: %+v, want one of two tables", policies.Policys)
	}
	backups, err := a.BackupsAt(ctx, "local", "")
	if err != nil {
		t.Fatal(err)
	}
	// The release's backup is the oldest; depending on the time of day, the policy is making another.
	slices.SortFunc(backups, func(a, b proto.BackupView) int { return cmp.Compare(a.ID, b.ID) })
	i := slices.IndexFunc(backups, func(b proto.BackupView) bool { return slices.Contains(b.Tables, "grown") })
	if i < 0 {
		t.Fatalf("no backup of table grown: %+v", backups)
	}
	b := backups[i]
	restored := fmt.Sprint("restored_", time.Now().UnixMilli())
	if _, err := a.Restore(ctx, &proto.RestoreRequest{
		ClusterName: "onebox", TimeStamp: b.ID, AppName: "grown", AppID: b.TableIDs[slices.Index(b.Tables, "grown")],
		NewAppName: restored, BackupProviderName: b.Provider,
	}); err != nil {
		t.Fatal(err)
	}
	testenv.Succeeds(t, "the restored records", func() error { return records(here, restored, 1001) })
}
