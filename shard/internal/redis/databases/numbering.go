// Package databases gives tables their Redis database numbers. The tables of the cluster's list
// come first, and any later number N is reserved for the table dbN, which takes it with the
// setting redis.numbered.
//
// A number thus follows a name, as grants do. Names are unique, only a user who may create dbN can
// fill the number, and a merge or restore that keeps the name keeps the number. The package knows
// nothing of routing or connections.
package databases

import (
	"slices"
	"strconv"
	"strings"
)

const (
	// Prefix begins the name of a table that is numbered by its name.
	Prefix = "db"
	// Limit bounds the numbers that names give, because INFO and FLUSHALL visit every database.
	Limit = 256
)

// Numbering is the list of databases, extended by the naming rule. It knows only names: a table
// need neither exist nor have redis.numbered.
type Numbering []string

// Name returns the table name that stands for a number.
func Name(number int) string { return Prefix + strconv.Itoa(number) }

// Table returns the table of a number. A listed table has no further number by its name.
func (n Numbering) Table(number int) (table string, ok bool) {
	switch {
	case number >= 0 && number < len(n):
		return n[number], true
	case number < 0 || number >= Limit || slices.Contains(n, Name(number)):
		return "", false
	}
	return Name(number), true
}

// Number returns the number of a table.
func (n Numbering) Number(table string) (number int, ok bool) {
	if i := slices.Index(n, table); i >= 0 {
		return i, true
	}
	digits, ok := strings.CutPrefix(table, Prefix)
	if !ok {
		return 0, false
	}
	number, ok = ParseNumber(digits)
	return number, ok && number >= len(n) && number < Limit
}

// ParseNumber accepts only the plain spelling of a number, so that db07 and db+7 have none.
func ParseNumber(digits string) (number int, ok bool) {
	if digits == "" || digits != "0" && (digits[0] < '1' || digits[0] > '9') {
		return 0, false
	}
	number, err := strconv.Atoi(digits)
	return number, err == nil
}

// Among returns the table of each number, given the tables with redis.numbered. It has all listed
// tables, and "" for an unused number.
func (n Numbering) Among(numbered []string) []string {
	tables := slices.Clone(n)
	for _, table := range numbered {
		if number, ok := n.Number(table); ok && number >= len(n) {
			tables = append(tables, make([]string, max(0, number+1-len(tables)))...)
			tables[number] = table
		}
	}
	return tables
}
