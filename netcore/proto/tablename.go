package proto

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// TableNameRule describes the names that ValidTableName accepts.
const TableNameRule = "letters, digits, dots, dashes, underscores and colons, at least one"

// ValidTableName reports whether a name needs no quoting anywhere: it has only the characters that
// the Apache Pegasus shells accept, and dashes. Servers accept more, see CheckTableName.
func ValidTableName(name string) bool {
	for _, c := range []byte(name) {
		letter := c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9'
		if !letter && c != '.' && c != '-' && c != '_' && c != ':' {
			return false
		}
	}
	return name != ""
}

// entersBackup matches a name with a folder that is named like a table or a file in a backup.
var entersBackup = regexp.MustCompile(`_[0-9]+/|^(backup_info|meta_state)/`)

// CheckTableName returns why a table cannot be given a name. Apache Pegasus and earlier releases
// accept any name, so an existing table may have such a one; it is still served.
func CheckTableName(name string) error {
	traverses := func(element string) bool { return element == "" || element == "." || element == ".." }
	var reason string
	switch {
	case name == "":
		reason = "it is empty"
	case Printable(name) != name:
		reason = "it has control characters or is not UTF-8"
	case slices.ContainsFunc(strings.Split(strings.ReplaceAll(name, `\`, "/"), "/"), traverses):
		reason = `as a path it has an element that is empty, "." or ".."`
	case entersBackup.MatchString(name):
		reason = "as a path it leads into another part of a backup"
	case strings.Contains(name, "*") || name == "@cluster":
		reason = "a grant on it would cover more than this table"
	default:
		return nil
	}
	return fmt.Errorf("table name %.300q: %s", name, reason)
}
