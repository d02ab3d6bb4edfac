package conf

import (
	"maps"
	"strings"
	"testing"
)

func TestTablesOfPoints(t *testing.T) {
	const port = "[redis]\nlisten = \"127.0.0.1:6379\"\ntables = [\"t\"]\n"
	c, err := LoadReplica(write(t, port+`geo = ["a=a_geo", "b:1=b:2"]`))
	if err != nil {
		t.Fatal(err)
	}
	if got := c.Redis.Indexes(); !maps.Equal(got, map[string]string{"a": "a_geo", "b:1": "b:2"}) {
		t.Errorf("the indexes are %v", got)
	}
	for text, want := range map[string]string{
		`geo = ["a"]`:            "want a table and its index",
		`geo = ["a="]`:           "want a table and its index",
		`geo = ["a = b"]`:        "want a table and its index",
		`geo = ["a=a"]`:          `the table "a" is named twice`,
		`geo = ["a=i", "b=i"]`:   `the table "i" is named twice`,
		`geo_latitude_field = 4`: "want another field",
		`geo_level = 30`:         "want 1 to 29",
	} {
		if _, err := LoadReplica(write(t, port+text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}
