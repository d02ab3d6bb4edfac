package pubsub

import "testing"

func TestChannelsOfTablesThatAreNumberedByName(t *testing.T) {
	d := Databases{"first", "second"}
	for _, c := range []struct {
		table    string
		numbered bool
		want     string
	}{{"second", false, "1"}, {"db7", true, "7"}, {"db7", false, "db7"}, {"db1", true, "db1"}, {"other", true, "other"}} {
		got := d.number(c.table, c.numbered)
		if got != c.want || d.Forged([]byte("__keyevent@"+got+"__:del"), c.table) {
			t.Errorf("%+v: got %s, or its own channel counts as forged", c, got)
		}
	}
	for _, c := range [][2]string{{"7", "first"}, {"7", "7"}, {"7", "db07"}, {"1", "db1"}} {
		if !d.Forged([]byte("__keyevent@"+c[0]+"__:del"), c[1]) {
			t.Errorf("table %s may publish for database %s", c[1], c[0])
		}
	}
}
