package clustercmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/report"
	"pegasus/clientlib/internal/waits"
)

// What admin-cli asks the HTTP pages of servers for (spec tools 4): configuration, and layout of the data.

// maxPage bounds an answer.
const maxPage = 256 << 20

// errNoPage is a server of a version that does not have a page.
var errNoPage = errors.New("the server does not have this page")

// errPageDenied is a server that wants a login or a right for a page.
var errPageDenied = errors.New("access denied")

// web reads pages of servers over connections like those of the client: with TLS if it has that.
type web struct{ client *clientlib.Client }

func NewWeb(c *cli.Call) web { return web{c.Client} }

func (w web) do(req *http.Request) (*http.Response, error) {
	if w.client == nil {
		return http.DefaultClient.Do(req)
	}
	if login := w.client.Authorization(); login != "" {
		req.Header.Set("Authorization", login)
	}
	t := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
		conn, err := w.client.Connect(ctx, address)
		if op := new(clientlib.OpError); errors.As(err, &op) {
			return nil, op.Cause // people know what was to be reached
		}
		return conn, err
	}}
	return (&http.Client{Transport: t}).Do(req)
}

// fetch reads a page of a server. What is no 200 is an error with its text.
func (w web) fetch(ctx context.Context, address, path string, query url.Values) ([]byte, error) {
	if len(query) > 0 {
		path += "?" + query.Encode()
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+path, nil)
	if err != nil {
		return nil, err
	}
	defer waits.Begin(ctx, address+" has not sent the page "+req.URL.Path+" yet")()
	resp, err := w.do(req)
	if failed := new(url.Error); errors.As(err, &failed) {
		failed.URL = "http://" + address + req.URL.Path // a long query would hide the cause
	}
	if err != nil {
		return nil, err
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxPage))
	if err = errors.Join(err, resp.Body.Close()); err != nil {
		return nil, err
	}
	if resp.StatusCode == http.StatusNotFound {
		return nil, fmt.Errorf("%w: %s%s: %s", errNoPage, address, path, strings.TrimSpace(string(body)))
	}
	if resp.StatusCode == http.StatusUnauthorized || resp.StatusCode == http.StatusForbidden {
		return nil, fmt.Errorf("%w: %s%s answered %s: %s", errPageDenied, address, path, resp.Status, strings.TrimSpace(string(body)))
	}
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s%s answered %s: %s", address, path, resp.Status, strings.TrimSpace(string(body)))
	}
	return body, nil
}

// ConfigKey is a key of a server's configuration. Tags are a list here and one text in Apache Pegasus.
type ConfigKey struct {
	Name    string `json:"name"`
	Section string `json:"section"`
	Type    string `json:"type"`
	Value   string `json:"value"`
	Tags    any    `json:"tags"`
}

func (k *ConfigKey) mutable() bool {
	return strings.Contains(strings.ToLower(fmt.Sprint(k.Tags)), "mutable")
}

func serverConfigCommand(s *cli.Shell) *cobra.Command {
	var node string
	const use = "server_config <meta|replica> <list|name> [get|set] [value]"
	cmd := s.Command(cli.GroupNodes, use, "show the configuration of servers; set changes a key at run time, until the server restarts",
		func(c *cli.Call, args []string) error {
			t := Targets{Kind: args[0] + "-server", List: node}
			if args[0] != "meta" && args[0] != "replica" {
				return cli.Usagef("%q: want meta or replica", args[0])
			}
			metas, replicas, err := Find(c, &t)
			if err != nil {
				return err
			}
			servers := slices.Concat(metas, replicas)
			switch rest := args[1:]; {
			case len(rest) == 1 && rest[0] == "list":
				return listConfig(c, servers, "")
			case len(rest) == 1, len(rest) == 2 && rest[1] == "get":
				return listConfig(c, servers, rest[0])
			case len(rest) == 3 && rest[1] == "set":
				return setConfig(c, servers, rest[0], rest[2])
			}
			return cli.Usagef("usage: %s", use)
		})
	nodeFlag(s, cmd, &node, "this server only", false)
	cmd.ValidArgsFunction = func(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		words := [][]string{{"meta", "replica"}, {"list"}, {"get", "set"}}
		if len(args) >= len(words) {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return words[len(args)], cobra.ShellCompDirectiveNoFileComp
	}
	return cli.Note(cmd, cli.NoteNoDash)
}

// pageAnswer is what a server said.
type pageAnswer struct {
	Body []byte
	Err  error
}

func Pages(c *cli.Call, servers []string, path string, query url.Values) []pageAnswer {
	ctx, cancel := c.WithTimeout()
	defer cancel()
	return each(servers, func(server string) pageAnswer {
		body, err := NewWeb(c).fetch(ctx, server, path, query)
		return pageAnswer{body, err}
	})
}

// listConfig prints all keys of the servers, or one.
func listConfig(c *cli.Call, servers []string, name string) error {
	path, query := "/configs", url.Values{}
	if name != "" {
		path, query = "/config", url.Values{"name": {name}}
	}
	var d report.Doc
	var failed error
	t := d.Table("configuration", "server", "name", "value", "mutable")
	for i, answer := range Pages(c, servers, path, query) {
		keys := map[string]ConfigKey{}
		err := answer.Err
		switch {
		case err != nil:
		case name == "":
			err = json.Unmarshal(answer.Body, &keys)
		default:
			var k ConfigKey
			if err = json.Unmarshal(answer.Body, &k); err != nil {
				err = errors.New(strings.TrimSpace(string(answer.Body))) // it says why not
			}
			keys[name] = k
		}
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("%s: %w", servers[i], err))
			continue
		}
		for _, name := range slices.Sorted(maps.Keys(keys)) {
			k := keys[name]
			t.Row(servers[i], name, k.Value, k.mutable())
		}
	}
	return printPartly(c, &d, failed, len(servers))
}

// printPartly prints what some servers have answered. What the others failed with comes behind it, or in place of it when none has.
func printPartly(c *cli.Call, d *report.Doc, failed error, servers int) error {
	if many, ok := failed.(interface{ Unwrap() []error }); ok && len(many.Unwrap()) == servers {
		return failed
	}
	return errors.Join(c.Print(d), failed)
}

func setConfig(c *cli.Call, servers []string, name, value string) error {
	var d report.Doc
	t := d.Table("configuration", "server", "name", "value", "status")
	failed := false
	for i, answer := range Pages(c, servers, "/updateConfig", url.Values{name: {value}}) {
		var said struct {
			Status string `json:"update_status"`
		}
		err := answer.Err
		if err == nil {
			err = json.Unmarshal(answer.Body, &said)
		}
		if err != nil {
			said.Status = err.Error()
		}
		mark := report.Good(said.Status)
		if said.Status != "ERR_OK" {
			mark, failed = report.Bad(said.Status), true
		}
		t.Row(servers[i], name, value, mark)
	}
	if err := c.Print(&d); err != nil || !failed {
		return err
	}
	return cli.ErrNotAll
}

// dataVersionCommand asks the primaries; others may not have opened a partition yet.
func dataVersionCommand(s *cli.Shell) *cobra.Command {
	return s.Command(cli.GroupTables, "data_version", "show the value format of the current table, by partition", func(c *cli.Call, _ []string) error {
		return c.Ask(func(ctx context.Context, a admin.Admin) error {
			cfg, err := c.Configured(ctx, a)
			if err != nil {
				return err
			}
			var primaries []string
			for i := range cfg.Partitions {
				if p := PrimaryOf(&cfg.Partitions[i]); p != "" && !slices.Contains(primaries, p) {
					primaries = append(primaries, p)
				}
			}
			versions := map[string]map[string]string{}
			var failed error
			for i, answer := range Pages(c, primaries, "/replica/data_version", url.Values{"app_id": {strconv.Itoa(int(cfg.AppID))}}) {
				var parts map[string]struct {
					Version string `json:"data_version"`
				}
				err := answer.Err
				if err == nil {
					err = json.Unmarshal(answer.Body, &parts)
				}
				if err != nil {
					failed = errors.Join(failed, fmt.Errorf("%s: %w", primaries[i], err))
				}
				versions[primaries[i]] = map[string]string{}
				for pidx, v := range parts {
					versions[primaries[i]][pidx] = v.Version
				}
			}
			var d report.Doc
			t := d.Table("data_version", "pidx", "primary", "data_version")
			for i := range cfg.Partitions {
				p := PrimaryOf(&cfg.Partitions[i])
				t.Row(i, cli.OrNil(p), cli.OrNil(versions[p][strconv.Itoa(i)]))
			}
			return errors.Join(c.Print(&d), failed)
		})
	})
}
