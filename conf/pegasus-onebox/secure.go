package main

import (
	"errors"
	"fmt"
	"io"
	"os"

	"pegasus/conf"
	"pegasus/conf/onebox"
)

// logIn passes the credentials to this program's clients through the environment.
func (c *command) logIn() error {
	if c.user != "" {
		if err := os.Setenv("PEGASUS_USER", c.user); err != nil {
			return err
		}
	}
	if c.password == "" {
		return nil
	}
	return errors.Join(os.Setenv("PEGASUS_PASSWORD_FILE", c.password), os.Unsetenv("PEGASUS_PASSWORD"))
}

// environment returns the variables with which the Go client connects to a secured cluster.
func (c *command) environment(cluster *onebox.Cluster) []string {
	a := cluster.Access()
	return []string{"PEGASUS_TLS_AUTHORITIES=" + a.Authorities, "PEGASUS_USER=" + a.User, "PEGASUS_PASSWORD_FILE=" + a.PasswordFile}
}

// noteShellConfig reports a failed change of the shell's configuration, which fails no command.
func noteShellConfig(out io.Writer, err error) {
	if err != nil {
		fmt.Fprintf(out, "note: the configuration of the shell stays as it is: %v\n", err)
	}
}

// configureShell adds a secured cluster to the shell's configuration, and returns the shell's command
// line for it.
func (c *command) configureShell(cluster *onebox.Cluster) string {
	a := cluster.Access()
	fmt.Fprintf(c.out, "\nTLS and a login are required. The administrator is %q, with the password in\n  %s\nPrograms with the Go client, pegasus-bench among them, connect with\n", a.User, a.PasswordFile)
	for _, v := range c.environment(cluster) {
		fmt.Fprintln(c.out, "  export "+v)
	}
	path, call := conf.ShellFile(), program(c.o.Bin, "pegasus-shell")
	if path == "" {
		fmt.Fprintln(c.out, "There is no home directory for the configuration of the shell: export the variables for it, too.")
		return call
	}
	name, chosen, err := cluster.AddToShellConfig(path)
	if err != nil {
		fmt.Fprintf(c.out, "The configuration of the shell stays as it is, so export the variables for it, too: %v\n", err)
		return call
	}
	if !chosen {
		call += " -c " + name
	}
	return call
}
