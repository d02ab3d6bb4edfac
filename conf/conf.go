// Package conf reads the configuration files of the daemons: strict TOML into typed structs with
// defaults. It refuses to know what the values are used for; it imports no other package of this
// module but its own leaves, and only mains import it.
//
// Strict means: an unknown key, a value of the wrong type and a value out of range are all errors, and one run reports
// all of them with file, line, key and what is allowed. A file that is loaded therefore says exactly what runs.
//
// The rules stand in the struct tags (`toml` names the key, `allow` the legal values, see allow.go), so that the check,
// the message and the struct cannot drift apart. Rules between keys are in the structs' relations methods. The manual of
// all keys is pegasus-replica.toml, pegasus-meta.toml and pegasus-shell.toml beside this file; a test keeps them complete and
// equal to the defaults.
package conf

import (
	"bytes"
	"fmt"
	"os"

	"github.com/BurntSushi/toml"

	"pegasus/netcore/textfile"
)

// LoadReplica reads the configuration of a replica server. Keys that the file leaves out have their
// default. Relative paths are taken relative to the folder of the file, and sizes of Auto follow
// from the machine. The error is a *Violations, or says why the file cannot be read.
func LoadReplica(path string) (*Replica, error) {
	c := DefaultReplica()
	if err := load(path, c); err != nil {
		return nil, err
	}
	return c, nil
}

// LoadMeta reads the configuration of a meta server, in the way of LoadReplica.
func LoadMeta(path string) (*Meta, error) {
	c := DefaultMeta()
	if err := load(path, c); err != nil {
		return nil, err
	}
	return c, nil
}

// reporter takes what is wrong with the value of a key.
type reporter func(key, format string, args ...any)

// file is what load needs of a configuration.
type file interface {
	// relations checks the rules between keys.
	relations(report reporter)
	// resolve makes paths absolute, for a file in that folder, and fills in values that are derived
	// from others.
	resolve(folder string, report reporter)
}

func load(path string, c file) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	v, report := parse(path, text, c)
	if v.orNil() == nil {
		c.resolve(folder(path), report)
	}
	return v.orNil()
}

// parse reads text into c. What it returns besides takes further violations.
func parse(path string, text []byte, c file) (*Violations, reporter) {
	text = textfile.Text(text)
	tree := map[string]any{}
	v := &Violations{File: path}
	d := decoder{out: v}
	report := func(key, format string, args ...any) {
		// A value that was refused kept its default, so a relation to it would complain about a number that nobody wrote.
		if !v.has(key) {
			v.add(d.lines.of(key), key, fmt.Sprintf(format, args...))
		}
	}
	if _, err := toml.Decode(string(text), &tree); err != nil {
		v.syntax(err)
		return v, report
	}
	d.lines = indexLines(text)
	d.file(tree, c)
	if r, ok := c.(*Replica); ok {
		r.fitDefaults(tree)
	}
	c.relations(report)
	return v, report
}

// String prints the configuration as TOML that would load to the same values.
func (c *Replica) String() string { return print(c) }

// String prints the configuration as TOML that would load to the same values.
func (c *Meta) String() string { return print(c) }

func print(c any) string {
	var b bytes.Buffer
	e := toml.NewEncoder(&b)
	e.Indent = ""
	if err := e.Encode(c); err != nil {
		return fmt.Sprintf("# cannot print the configuration: %v\n", err)
	}
	return b.String()
}
