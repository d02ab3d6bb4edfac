package cli

import (
	"cmp"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"pegasus/clientlib"
	"pegasus/netcore/proto"
)

const (
	listTables = "`ls` lists the tables, `ls -a` also those that were dropped"
	noTable    = "no such table: " + listTables
	noTableOf  = "no table " // a hint with this prefix continues with the quoted name
)

// advice explains error codes of servers, and names the setting that matters.
var advice = map[proto.ErrCode]string{
	proto.ErrInvalidData: "the request exceeds limits.max_write in the configuration of the replica servers (1MiB by default)",
	proto.ErrDiskInsufficient: "a disk is full on one of the servers of the partition: `health` shows which, `disk_capacity` how much is left. " +
		"Free up space there, or delete records; limits.min_free_disk sets the reserve, log.max_total_size the size of the log",
	proto.ErrBusy: "the server is overloaded, or the table is throttled: see replica.*_throttling* in `get_app_envs`",
	proto.ErrCapacityExceeded: "too many writes of the partition are in flight: see limits.prepare_window_count and limits.prepare_window_bytes " +
		"in the configuration of the replica servers",
	proto.ErrNotEnoughMember: "the partition has too few replicas to accept writes (cluster.mutation_2pc_min_replica_count of the meta servers); " +
		"`health` shows which servers are missing",
	proto.ErrAppNotExist:    noTable,
	proto.ErrObjectNotFound: noTable,
	proto.ErrAppExist:       "a table of this name exists: `ls` lists them",
	proto.ErrHandlerNotFound: "the server does not know this request: its address may be that of a replica server where a meta server is needed, " +
		"or it runs an older version",
	proto.ErrStateFreezed: "the function level does not allow it: see `get_meta_level`, and `set_meta_level steady` to change it",
}

// MissingTableName returns the name of the table that an error says does not exist, or "".
func MissingTableName(err error) (name string) {
	var op *clientlib.OpError
	var server *clientlib.ServerError
	var found MissingTableError
	switch {
	case errors.As(err, &found):
		return string(found)
	case errors.Is(err, clientlib.ErrNoTable) && errors.As(err, &op):
		return op.Table
	case errors.As(err, &server) && strings.HasPrefix(server.Hint, noTableOf):
		quoted, _ := strconv.QuotedPrefix(server.Hint[len(noTableOf):])
		name, _ = strconv.Unquote(quoted) // "" when it is none
	}
	return name
}

// MissingTableError is the error for a missing table; its value is the table's name.
type MissingTableError string

func (a MissingTableError) Error() string { return fmt.Sprintf("there is no table %q", string(a)) }

// advise returns an explanation of an error, or "" if its text already says everything.
func (s *Shell) advise(err error) string {
	var server *clientlib.ServerError
	if name := MissingTableName(err); name != "" {
		names, _ := s.CompleteTables(nil, nil, "")
		if slices.Contains(names, name) { // it is missing in another cluster
			return ""
		}
		return suggestTable(names, name) + listTables
	}
	if p, expired := ExpiredCertificate(err); expired {
		return p.Remedy
	}
	if errors.As(err, new(x509.HostnameError)) && errors.Is(err, clientlib.ErrNoLeader) {
		return "through a tunnel, pass --tls-server-name with a name that the server's certificate has"
	}
	var op *clientlib.OpError
	var dial *net.OpError
	if errors.As(err, &op) && op.Table != "" && op.Node != "" && !errors.Is(err, clientlib.ErrNoLeader) &&
		errors.As(err, &dial) && dial.Op == "dial" {
		return "the meta servers name " + op.Node + " as the server of the partition. If `nodes` shows it alive, this machine\n" +
			"  cannot reach its advertised address, which data commands need also through a tunnel"
	}
	if errors.As(err, &server) && server.Hint == "" {
		if server.Status == proto.StorageCorruption {
			return "a file of the table is damaged: `health` says whether it is being repaired, and gives the remedy otherwise"
		}
		return advice[server.Code]
	}
	return ""
}

// suggestTable suggests a table with a similar name, using the matcher for command names.
func suggestTable(names []string, name string) string {
	tables := &cobra.Command{SuggestionsMinimumDistance: 2}
	for _, n := range names {
		tables.AddCommand(&cobra.Command{Use: n, Run: func(*cobra.Command, []string) {}})
	}
	if like := strings.TrimPrefix(Meant(tables, name), "; "); like != "" {
		return like + " "
	}
	return ""
}

// These patterns match strconv's errors, which name its functions and repeat the value.
var (
	notNumber  = regexp.MustCompile(`strconv\.Parse(Int|Uint|Float): parsing ".*": invalid syntax`)
	outOfRange = regexp.MustCompile(`strconv\.Parse(Int|Uint|Float): parsing ".*": value out of range`)
)

// appInHint matches a table in a server's hint, which is worded as in Apache Pegasus.
var appInHint = regexp.MustCompile(`\bapp\(([^()]+)\)`)

// shellAdvice replaces advice for programmers with the equivalent advice for shell users.
var shellAdvice = strings.NewReplacer(
	"set Options.TLS or Options.TLSFiles, or PEGASUS_TLS_AUTHORITIES", "pass --tls-authorities FILE or --tls, or set tls in the configuration of the shell",
	"set Options.User and Options.PasswordFile, or PEGASUS_USER and PEGASUS_PASSWORD_FILE", "pass --user, or set user in the configuration of the shell",
	"set Options.Password or Options.PasswordFile, or PEGASUS_PASSWORD_FILE", "pass --password-file FILE",
	"set Options.User or PEGASUS_USER", "pass --user",
)

// ErrorText returns the text of an error without the names of packages and requests, which mean
// nothing to a user.
func ErrorText(err error) string {
	text := err.Error()
	var op *clientlib.OpError
	var server *clientlib.ServerError
	none := MissingTableName(err)
	switch isOp := errors.As(err, &op); {
	case none != "" && isOp:
		text = strings.Replace(text, op.Error(), MissingTableError(none).Error(), 1)
	case none != "" && errors.As(err, &server): // absent itself stands in the text already
		text = strings.Replace(text, server.Error(), MissingTableError(none).Error(), 1)
	case isOp:
		short := fmt.Sprintf("%v: %v", op.Class, op.Cause)
		var dial *net.OpError
		if errors.As(op.Cause, &server) || errors.As(op.Cause, &dial) && dial.Op == "dial" && op.Class == clientlib.ErrRetriable {
			short = op.Cause.Error()
		}
		text = strings.Replace(text, op.Error(), short, 1)
	}
	text = notNumber.ReplaceAllString(text, "want a number")
	text = outOfRange.ReplaceAllString(text, "the number is out of range")
	text = appInHint.ReplaceAllString(text, "table $1")
	text = shellAdvice.Replace(text)
	// Many errors contain user input, which must not move the cursor.
	return strings.NewReplacer("clientlib: ", "", "admin: ", "", "sweep: ", "", "\r", `\r`, "\x1b", `\x1b`).Replace(trimMetaError(text))
}

// jsonError is an error as --json prints it.
type jsonError struct {
	Error    string `json:"error"`
	Hint     string `json:"hint,omitempty"`
	ExitCode int    `json:"exit_code"`
}

// Say prints an error, unless the output has shown it already.
func (s *Shell) Say(err error) {
	var quiet QuietError
	if errors.As(err, &quiet) {
		return
	}
	advice := cmp.Or(s.advise(err), s.HowToStart(err))
	if s.JSONErrors {
		out := json.NewEncoder(s.Opt.Err)
		out.SetEscapeHTML(false)
		_ = out.Encode(jsonError{ErrorText(err), advice, ExitCode(err)}) // there is nowhere to report a failure
		return
	}
	text := "error: " + ErrorText(err)
	if advice != "" {
		text += "\n  " + advice
	}
	if s.Opt.Colour {
		text = "\x1b[31m" + text + "\x1b[0m"
	}
	fmt.Fprintln(s.Opt.Err, text)
}
