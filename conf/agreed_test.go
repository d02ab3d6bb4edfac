package conf

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestOnlySettingsThatMustAgreeAreCompared(t *testing.T) {
	agreed := func(text string) map[string]string {
		c, err := LoadReplica(write(t, text))
		if err != nil {
			t.Fatal(err)
		}
		return c.Agreed("")
	}
	const port = "[redis]\ntables = [\"t\"]\n"
	one := agreed(port + "listen = \"127.0.0.1:6379\"\nsentinel_names = [\"a\", \"b\"]\n")
	other := agreed(port + "listen = \"127.0.0.2:6380\"\nsentinel_names = [\"b\", \"a\"]\nflush = \"yes\"\n" +
		"[replication]\nlease = \"1s\"\ntransfer_rate = \"1MiB\"\n")
	var got []string
	for key, value := range other {
		if one[key] != value {
			got = append(got, key+" = "+value)
		}
	}
	slices.Sort(got)
	if want := []string{`redis.flush = "yes"`, "replication.lease = 1s"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestComparedSettingsHaveNoCredentials(t *testing.T) {
	for _, source := range []string{"http://ann:secret@ranger:6080/policies?token=secret", "http://ann:secret%@ranger"} {
		c := Meta{Ranger: Ranger{Policies: source}}
		if text := fmt.Sprint(c.Agreed("")); strings.Contains(text, "secret") {
			t.Errorf("%s: %s", source, text)
		}
	}
}
