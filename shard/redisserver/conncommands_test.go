package redisserver

import (
	"strings"
	"testing"
)

func TestClientAndLibraryNamesAreValidatedAlike(t *testing.T) {
	t.Parallel()
	longest := strings.Repeat("x", maxNameBytes)
	for command, field := range map[string]string{
		"client setname": "name", "hello 2 setname": "name", "hello 2 auth ann ann setname": "name",
		"client setinfo lib-name": "lib-name", "client setinfo lib-ver": "lib-ver",
	} {
		newLoginHost(t, 1).expect([][2]string{
			{"auth ann ann;" + command + " " + longest, "^[^-]"},
			{command + " x" + longest, "^-ERR .* cannot be longer than 1024 bytes"},
			{command + ` "two words"`, "^-ERR .* cannot contain spaces"},
			{command + ` "x\nid=7"`, "^-ERR .* cannot contain spaces"},
			{command + ` "\x1b[2J"`, "^-ERR .* cannot contain spaces"},
			{"client info", " " + field + "=" + longest + `\b`},
		})
	}
}

func TestRefusedHelloChangesNothing(t *testing.T) {
	t.Parallel()
	newLoginHost(t, 1).expect([][2]string{
		{"hello 3 setname stranger", "^-NOAUTH HELLO"},
		{"hello 3 auth ann wrong setname stranger", "^-WRONGPASS"},
		{`hello 3 auth ann ann setname "a b"`, "^-ERR Client names"},
		{"ping", "^-NOAUTH"},
		{"auth ann ann;client info", " name= .* resp=2 "},
	})
}

// TestSetInfoAndCopyValidateTheirArguments covers the library name that a client reports, and the
// database that it names in COPY.
func TestSetInfoAndCopyValidateTheirArguments(t *testing.T) {
	h := newFakeHost(t, 1)
	for _, step := range [][2]string{
		{"client setinfo LIB-NAME mine", "+OK"}, {"client setinfo lib-ver 1.2", "+OK"},
		{`client setinfo lib-ver "1 2"`, "cannot contain spaces"}, {"client setinfo colour red", "Unrecognized option 'colour'"},
		{"client info", " lib-name=mine lib-ver=1.2\n"},
		{"set {t}a 1", "+OK"}, {"copy {t}a {t}b db 0 replace", ":1"}, {"copy {t}a {t}c db x", "not an integer"},
		{"copy {t}a {t}c db 1", copyToOtherDatabase}, {"multi", "+OK"}, {"copy {t}a {t}c db 1", copyToOtherDatabase},
	} {
		h.out = nil
		h.run([]byte(step[0] + "\r\n"))
		if !strings.Contains(string(h.out), step[1]) {
			t.Errorf("%s: %q, want %q", step[0], h.out, step[1])
		}
	}
}
