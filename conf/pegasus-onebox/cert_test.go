package main

import (
	"io"
	"os"
	"slices"
	"strings"
	"testing"
)

func TestCertCommand(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, c := range []struct{ line, problem string }{
		{"init --secure --out ca 127.0.0.1", ""},
		{"init --secure --out other 127.0.0.1", ""},
		{"cert --authority ca user shop", ""},
		{"cert server --authority ca --cluster mine 127.0.0.2 node2 --days 30", ""},
		{"cert --authority ca revoke", ""},
		{"cert --authority ca revoke shop.pem server.pem shop.pem", ""},
		{"cert --authority ca user shop", "shop.pem already exists"},
		{"cert --authority ca user =member", "has a meaning of its own"},
		{"cert --authority ca user ann --days 0", "want 1 to"},
		{"cert --authority nowhere user ann", "the authority in nowhere"},
		{"cert --authority ca server 127.0.0.2", "server --cluster NAME"},
		{"cert --authority ca server --cluster mine 127.0.0.2:1", "without a port"},
		{"cert --authority other revoke shop.pem", "issued by another authority"},
		{"cert --authority ca revoke ca/ca.pem", "the authority itself"},
		{"cert --authority ca revoke shop.key", "no PEM block"},
		{"cert", "want `user NAME`"},
	} {
		err := realMain(t.Context(), strings.Fields(c.line), io.Discard)
		if (err == nil) != (c.problem == "") || err != nil && !strings.Contains(err.Error(), c.problem) {
			t.Errorf("%s: %v, want %q", c.line, err, c.problem)
		}
	}
	var names []string
	entries, err := os.ReadDir(".")
	for _, e := range entries {
		names = append(names, e.Name())
	}
	if want := []string{"ca", "other", "server.key", "server.pem", "shop.key", "shop.pem"}; !slices.Equal(names, want) {
		t.Errorf("files %q, %v", names, err)
	}
	var out strings.Builder
	err = realMain(t.Context(), strings.Fields("cert --authority ca revoke"), &out)
	if !strings.Contains(out.String(), "certificates: 2)") {
		t.Errorf("%s, %v", &out, err)
	}
}
