package proto

import "testing"

func TestValidTableName(t *testing.T) {
	for _, name := range []string{"temp", "a", "user.profile-v2_1", "ns:table", "2024", "-"} {
		if !ValidTableName(name) {
			t.Errorf("%q is refused", name)
		}
	}
	for _, name := range []string{"", " ", "temp ", "a b", "a/b", "a,b", "a\x00", "tab\t", "täble", "a\ufeff", "a\"b", "..//x"} {
		if ValidTableName(name) {
			t.Errorf("%q is taken", name)
		}
	}
}

func TestCheckTableName(t *testing.T) {
	for _, name := range []string{"temp", "orders_日本", "my table", "a/b", `a\b`, "a,b", `a"b`, "50%", "@home", "a..b", "t_1", "a/t_1"} {
		if err := CheckTableName(name); err != nil {
			t.Error(err)
		}
	}
	for _, name := range []string{
		"", ".", "..", "a/../b", `..\a`, "/a", "a/", "t_1/0", "backup_info/a", "a\x00", "a\n", "\x1b[2J", "a\u202e", "\xff", "a*", "@cluster",
	} {
		if CheckTableName(name) == nil {
			t.Errorf("%q is accepted", name)
		}
	}
}
