package rediscmd

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"pegasus/clientlib"
	"pegasus/clientlib/internal/fromredis"
	"pegasus/clientlib/internal/redisconn"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/datacmd"
	"pegasus/clientlib/internal/shell/filecmd"
	"pegasus/netcore/pemfile"
	"pegasus/netcore/textfile"
)

// sharedFlags are the options that redis_import and redis_export interpret alike.
type sharedFlags struct {
	dbs                       []string
	skipped                   []int
	rejects                   string
	passwordFile, authorities string
	rate                      int
}

func (k *sharedFlags) add(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringSliceVar(&k.dbs, "db", nil, "table of a database, such as 1=sessions; by default database 0 is the current table")
	f.StringVar(&k.rejects, "rejects", "", "file that lists the skipped keys, instead of standard error")
	f.StringVar(&k.passwordFile, "redis_password_file", "", "file with the password of the server as its only line (default $"+envRedisPassword+")")
	f.StringVar(&k.authorities, "redis_authorities", "", "PEM file of the authorities that a rediss:// server is checked with (default those of the system)")
}

// databases reads --db and --skip_db.
func (k *sharedFlags) databases(current string) (map[int]string, error) {
	tables := map[int]string{}
	taken := func(table string) bool { return slices.Contains(slices.Collect(maps.Values(tables)), table) }
	for _, word := range k.dbs {
		number, table, _ := strings.Cut(word, "=")
		db, err := strconv.Atoi(number)
		switch {
		case err != nil || db < 0 || table == "":
			return nil, cli.Usagef("--db %s: want the number of a database and a table, such as 1=sessions", word)
		case tables[db] != "":
			return nil, cli.Usagef("--db %s: database %d is named twice", word, db)
		case taken(table):
			return nil, cli.Usagef("--db %s: two databases cannot share a table, as their keys would replace each other", word)
		}
		tables[db] = table
	}
	for _, db := range k.skipped {
		if tables[db] != "" {
			return nil, cli.Usagef("--skip_db %d: --db names a table for it", db)
		}
		tables[db] = ""
	}
	if _, named := tables[0]; !named && current != "" && !taken(current) {
		tables[0] = current
	}
	if current == "" && len(k.dbs) == 0 {
		return nil, cli.UsageError{Err: cli.ErrNoTable}
	}
	return tables, nil
}

// openTables opens the table of each database. It is nil for an empty name.
func openTables(c *cli.Call, names map[int]string) (tables map[int]*clientlib.Table, done func(), err error) {
	var opened []func()
	done = func() {
		for _, release := range opened {
			release()
		}
	}
	tables = map[int]*clientlib.Table{}
	for db, name := range names {
		tables[db] = nil
		if name == "" {
			continue
		}
		t, release, err := datacmd.OpenNamed(c, name, max(c.Timeout, filecmd.TransferTimeout).Milliseconds())
		if err != nil {
			done()
			return nil, nil, err
		}
		tables[db], opened = t, append(opened, release)
	}
	return tables, done, nil
}

// envRedisPassword is the variable that redis-cli also reads.
const envRedisPassword = "REDISCLI_AUTH"

var (
	serverURL       = regexp.MustCompile(`^(rediss?|unix)://`)
	looksLikeServer = regexp.MustCompile(`^[^/]+:\d+$`)
)

// parseServer parses an address that matches serverURL, and reads the credentials.
func (k *sharedFlags) parseServer(address string) (*redisconn.Server, error) {
	u, err := url.Parse(address)
	if err != nil { // its text would show a password
		return nil, cli.Usagef("the address cannot be read: want redis://[USER@]HOST[:PORT]")
	}
	s := &redisconn.Server{Network: "tcp", Address: net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "6379")), User: u.User.Username()}
	switch _, password := u.User.Password(); {
	case password:
		return nil, cli.Usagef("a password in the address is visible to every user of the machine: use --redis_password_file or $%s", envRedisPassword)
	case u.Scheme == "unix" && u.Host == "" && u.Path != "":
		s.Network, s.Address = "unix", u.Path
	case u.Scheme == "unix" || u.Hostname() == "":
		return nil, cli.Usagef("%s: want redis://HOST[:PORT] or unix:///PATH", address)
	case strings.Trim(u.Path, "/") != "" || u.RawQuery != "":
		return nil, cli.Usagef("%s: the address ends with the port; databases are chosen by --db", u.Host)
	}
	s.Password = os.Getenv(envRedisPassword)
	if k.passwordFile != "" {
		text, err := os.ReadFile(k.passwordFile)
		if err != nil {
			return nil, cli.UsageError{Err: err}
		}
		s.Password = strings.TrimRight(string(textfile.Text(text)), "\r\n")
	}
	if u.Scheme == "rediss" {
		s.TLS = &tls.Config{MinVersion: tls.VersionTLS12}
	}
	if k.authorities == "" {
		return s, nil
	}
	if s.TLS == nil {
		return nil, cli.Usagef("--redis_authorities is for an address that begins with rediss://")
	}
	s.TLS.RootCAs = x509.NewCertPool()
	if err := pemfile.AddAuthorities(s.TLS.RootCAs, k.authorities); err != nil {
		return nil, cli.UsageError{Err: err}
	}
	return s, nil
}

func serverTitle(s *redisconn.Server) string { return "Redis at " + s.Address }

// serverError adds the activity and the address to an error, and a hint if a password is missing.
func serverError(doing string, s *redisconn.Server, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, redisconn.ErrLogin) && s.Password == "":
		err = fmt.Errorf("%w Give the password in --redis_password_file or $%s", err, envRedisPassword)
	}
	return fmt.Errorf("%s %s: %w", doing, serverTitle(s), err)
}

// rejectList names the keys that are left out, in the file of --rejects or on standard error.
type rejectList struct {
	call *cli.Call
	file *os.File
}

func openRejects(c *cli.Call, name string) (l rejectList, err error) {
	l.call = c
	if name != "" {
		if l.file, err = os.Create(name); err != nil {
			return l, cli.UsageError{Err: err}
		}
	}
	return l, nil
}

func (l rejectList) add(o fromredis.Omission) error {
	text := o.Why
	if o.Key != nil {
		text = fmt.Sprintf("database %d, key %.1000q: %s", o.DB, o.Key, o.Why)
	}
	if l.file == nil {
		printNotice(l.call, "left out: %s", text)
		return nil
	}
	_, err := fmt.Fprintln(l.file, text)
	return err
}

// close replaces the command's error if the list is incomplete.
func (l rejectList) close(err *error) {
	if l.file != nil {
		*err = cmp.Or(l.file.Close(), *err)
	}
}

// leftOut formats the part of a summary that counts those keys.
func (k *sharedFlags) leftOut(n int64) string {
	if n == 0 || k.rejects == "" {
		return nonZero("%d left out", n)
	}
	return fmt.Sprintf(", %d left out (see %s)", n, k.rejects)
}
