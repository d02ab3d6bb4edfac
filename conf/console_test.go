package conf_test

import (
	"testing"

	"pegasus/conf"
)

func TestAnonymousRecordsByDefault(t *testing.T) {
	for listen, want := range map[string]bool{"127.0.0.1:1": true, "localhost:1": true, "0.0.0.0:1": false, ":1": false, "meta:1": false} {
		c := conf.DefaultMeta()
		c.Node.Listen = listen
		if c.ShowsAnonymousRecords() != want {
			t.Errorf("listening on %s: want %v", listen, want)
		}
	}
}
