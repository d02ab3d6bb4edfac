package security

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/conf/onebox"
	"pegasus/netcore/testenv"
)

// A user certificate has the rights of its user until it is revoked, and health reports a server
// certificate that expires soon.
func TestCertificateLifecycle(t *testing.T) {
	t.Parallel()
	w := fixture.Start(t, onebox.Options{Metas: 1, Replicas: 1, Secure: true, Tables: []onebox.Table{{Name: "t", Partitions: 1, Replicas: 1}}})
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir := onebox.AuthorityDir(w.Cluster.Dir)
	shop, brief := filepath.Join(dir, "shop"), filepath.Join(dir, "brief")
	check(onebox.Issuance{Authority: dir, Out: shop, Validity: time.Hour}.User("shop"))
	check(onebox.Issuance{Authority: dir, Out: brief, Validity: 24 * time.Hour}.Server("onebox", []string{"127.0.0.1"}))
	_, err := onebox.Revoke(dir, nil)
	check(err)
	for _, n := range w.Cluster.Nodes {
		text, err := os.ReadFile(n.Config())
		check(err)
		changed := strings.Replace(string(text), "[security]\n", "[security]\nrevocation_list = \"../secure/crl.pem\"\n", 1)
		check(os.WriteFile(n.Config(), []byte(strings.ReplaceAll(changed, "secure/server.", "secure/brief.")), 0o600))
		check(w.Cluster.Restart(n.Name))
	}
	w.Script(t, "the grant", "pegasus-shell grant shop read,write t\npegasus-shell rotate_token_key")

	client, err := clientlib.Dial(clientlib.Options{Metas: w.Cluster.Metas(), TLSFiles: &clientlib.TLSFiles{
		Authorities: w.Cluster.Access().Authorities, Certificate: shop + ".pem", Key: shop + ".key",
	}})
	check(err)
	defer client.Close()
	var table *clientlib.Table
	testenv.Succeeds(t, "a write with the certificate", func() (err error) {
		if table, err = client.OpenTable(t.Context(), "t"); err == nil {
			err = table.Set(t.Context(), []byte("k"), nil, nil)
		}
		return err
	})
	if err := admin.New(client).SetGroups(t.Context(), "shop", []string{"ops"}); err == nil {
		t.Error("the certificate allows administration")
	}
	_, err = onebox.Revoke(dir, []string{shop + ".pem"})
	check(err)
	testenv.Eventually(t, "the open connection to be refused", func() bool { return table.Set(t.Context(), []byte("k"), nil, nil) != nil })

	options := clientlib.Options{Metas: w.Cluster.Metas()}
	w.Cluster.AsAdministrator(&options)
	operator, err := clientlib.Dial(options)
	check(err)
	defer operator.Close()
	for _, n := range w.Cluster.Nodes {
		testenv.Succeeds(t, "the expiry metric of "+n.Name, func() error {
			conn, err := operator.Connect(t.Context(), n.Address)
			if err != nil {
				return err
			}
			defer conn.Close()
			fmt.Fprintf(conn, "GET /metrics HTTP/1.1\r\nHost: h\r\nConnection: close\r\nAuthorization: %s\r\n\r\n", operator.Authorization())
			if page, _ := io.ReadAll(conn); !strings.Contains(string(page), `pegasus_certificate_expiry_timestamp_seconds{of="server"}`) {
				return fmt.Errorf("not on the page: %.100s", page)
			}
			return nil
		})
	}
	testenv.Eventually(t, "health to report the expiry", func() bool {
		out, _ := w.Try(t, "pegasus-shell health")
		return strings.Contains(out, "certificate_expiry_imminent")
	})
}

// The internal client of a replica server, which writes a bulk load, ignores the client variables.
func TestDaemonsIgnoreClientCredentials(t *testing.T) {
	t.Parallel()
	bin := t.TempDir()
	for _, name := range []string{"pegasus-meta", "pegasus-replica"} {
		script := fmt.Sprintf("#!/bin/bash\nPEGASUS_USER=ann PEGASUS_PASSWORD_FILE=/nonexistent exec -a \"$0\" %q \"$@\"\n", filepath.Join(onebox.Daemons(t), name))
		// A process that another test forks meanwhile would hold the file open, which fails exec.
		syscall.ForkLock.RLock()
		err := os.WriteFile(filepath.Join(bin, name), []byte(script), 0o700)
		syscall.ForkLock.RUnlock()
		if err != nil {
			t.Fatal(err)
		}
	}
	w := fixture.Start(t, onebox.Options{Bin: bin, Metas: 1, Replicas: 1, Tables: []onebox.Table{{Name: "t", Partitions: 1, Replicas: 1}}})
	w.Env = append(w.Env, "TABLE=t")
	w.InFolder(t, w.Cluster.Dir)(`printf 'hash_key,value\nk,loaded\n' | $shell bulk_files - -p local -r one --config replica1/replica.toml --load
$shell get k ''`, "loaded")
}
