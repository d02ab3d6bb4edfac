package redact

import (
	"fmt"
	"strings"
	"testing"
)

func TestText(t *testing.T) {
	for in, want := range map[string]string{
		`get "user1" : "mail" took 3ms`:             `get # : # took 3ms`,
		`key "a\"b\\" is bad`:                       `key # is bad`,
		`clipped at "user\`:                         `clipped at #`,
		`the server's disk isn't there`:             `the server's disk isn't there`,
		`out of order: 'it's' seq:5`:                `out of order: #`,
		`key 00057573657231, block at 4096`:         `key #, block at 4096`,
		`PUT https://me:p@ss@s3/b?Signature=x: 403`: `PUT https://#@s3/b?# 403`,
	} {
		if got, want := Text(in), strings.ReplaceAll(want, "#", Mask); got != want {
			t.Errorf("%s: got %s, want %s", in, got, want)
		}
	}
}

func FuzzQuotedDataDisappears(f *testing.F) {
	f.Add("plain", `"\`)
	f.Add("'\n\xff", "")
	f.Fuzz(func(t *testing.T, a, b string) {
		if got := Text(fmt.Sprintf("keys %q and %q.", a, b)); got != "keys "+Mask+" and "+Mask+"." {
			t.Errorf("%q, %q: %s", a, b, got)
		}
	})
}
