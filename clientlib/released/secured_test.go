package released

import (
	"path/filepath"
	"testing"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/conf/onebox"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// TestStoredSecuredData opens the cluster of adc5380b, which requires logins and encrypts its disks
// and backups. The second start opens the data as this release left it.
func TestStoredSecuredData(t *testing.T) {
	t.Parallel()
	const release = "adc5380b"
	box, program := filepath.Join(unpack(t, release), "box"), compile(t, release)
	for again := range 2 {
		c := start(t, onebox.Options{Dir: box, NoTables: true})
		redis, err := c.Redis()
		must(t, err)
		env := []string{"N=40", "PEGASUS_REDIS=" + redis[0]}
		client, err := clientlib.Dial(clientlib.Options{Metas: c.Metas(), Timeout: testenv.Timeout, User: "admin", PasswordFile: filepath.Join(box, "admin.password")})
		must(t, err)
		for _, table := range []string{"temp", "slots", "places", "places_geo", "loaded"} {
			must(t, client.WaitHealthy(t.Context(), table, 3))
		}
		run(t, c, program, "check", env...)
		if again == 1 {
			restoreTemp(t, client)
			replaceTable(t, client, "temp", nil)
			replaceTable(t, client, "slots", map[string]string{"redis.layout": "slots"})
			run(t, c, program, "write", env...)
		}
		must(t, client.Close())
		stop(t, c)
	}
}

// restoreTemp restores the encrypted backup, which has as many records as the table.
func restoreTemp(t *testing.T, client *clientlib.Client) {
	t.Helper()
	a := admin.New(client)
	backups, err := a.BackupsAt(t.Context(), "local", "")
	if err != nil || len(backups) != 1 {
		t.Fatalf("backups: %+v, %v", backups, err)
	}
	b := backups[0]
	_, err = a.Restore(t.Context(), &proto.RestoreRequest{
		ClusterName: "onebox", TimeStamp: b.ID, AppName: "temp", AppID: b.TableIDs[0], NewAppName: "restored", BackupProviderName: b.Provider,
	})
	must(t, err)
	want, err := count(client, "temp")
	if err != nil || want == 0 {
		t.Fatalf("temp has %d records: %v", want, err)
	}
	testenv.Succeeds(t, "the restored records", func() error { return records(client, "restored", want) })
}

// replaceTable puts an empty table in the place of an existing one.
func replaceTable(t *testing.T, client *clientlib.Client, name string, settings map[string]string) {
	t.Helper()
	must(t, client.DropTable(t.Context(), name))
	_, err := client.CreateTable(t.Context(), clientlib.TableSpec{Name: name, Partitions: 4, Replicas: 3, Envs: settings})
	must(t, err)
	must(t, client.WaitHealthy(t.Context(), name, 3))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
