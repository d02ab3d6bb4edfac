//go:build system

package onebox

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"pegasus/clientlib"
)

// One call creates a cluster that admits the administrator and rejects others.
func TestSecuredCluster(t *testing.T) {
	t.Parallel()
	c := Start(t, Options{Secure: true, Metas: 1, Replicas: 1, Tables: []Table{{"temp", 2, 1}}})
	a := c.Access()
	try := func(o clientlib.Options) error {
		o.Metas = c.Metas()
		client, err := clientlib.Dial(o)
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		table, err := client.OpenTable(t.Context(), "temp")
		if err == nil {
			err = table.Set(t.Context(), []byte("a"), nil, []byte("b"))
		}
		return err
	}
	covered := &clientlib.TLSFiles{Authorities: a.Authorities}
	if err := try(clientlib.Options{TLSFiles: covered, User: a.User, PasswordFile: a.PasswordFile}); err != nil {
		t.Errorf("the administrator: %v", err)
	}
	for what, o := range map[string]clientlib.Options{"without TLS": {}, "without a login": {TLSFiles: covered}} {
		if err := try(o); !errors.Is(err, clientlib.ErrRefused) {
			t.Errorf("%s: %v", what, err)
		}
	}
	secrets, err := filepath.Glob(c.secured("*"))
	if err != nil || len(secrets) != 6 {
		t.Errorf("%v, %v", secrets, err)
	}
	for _, path := range secrets {
		if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
			t.Errorf("%s: %v, %v", path, info.Mode(), err)
		}
	}
}
