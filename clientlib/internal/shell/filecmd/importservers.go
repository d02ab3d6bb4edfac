package filecmd

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/clustercmd"
)

// This file has the settings of the replica servers that import and bulk_files depend on.

// defaultMaxWrite is the default of limits.max_write, here and in Apache Pegasus.
const defaultMaxWrite = 1 << 20

// replicaSetting returns the value of a configuration key on each replica server that answers.
func replicaSetting(c *cli.Call, name string) (byServer map[string]string, err error) {
	_, servers, err := clustercmd.Find(c, &clustercmd.Targets{Kind: "replica-server"})
	if err != nil {
		return nil, err
	}
	byServer, err = map[string]string{}, errors.New("no replica server is alive")
	for i, answer := range clustercmd.Pages(c, servers, "/config", url.Values{"name": {name}}) {
		var key clustercmd.ConfigKey
		switch {
		case answer.Err != nil:
			err = answer.Err
		case json.Unmarshal(answer.Body, &key) != nil:
			err = errors.New(strings.TrimSpace(string(answer.Body)))
		default:
			byServer[servers[i]] = key.Value
		}
	}
	if len(byServer) == 0 {
		return nil, err
	}
	return byServer, nil
}

// parseByteSize reads a size as configuration files write it.
func parseByteSize(text string) (int, bool) {
	for i, unit := range []string{"GiB", "MiB", "KiB", "B"} {
		if digits, ok := strings.CutSuffix(text, unit); ok {
			n, err := strconv.ParseUint(strings.TrimSpace(digits), 10, 31)
			return int(n) << (30 - 10*i), err == nil
		}
	}
	return 0, false
}

// leastSize returns the lowest value of a size on the replica servers, or 0 if none reports it.
func leastSize(c *cli.Call, name string) (least int, err error) {
	values, err := replicaSetting(c, name)
	for _, text := range values {
		if n, ok := parseByteSize(text); ok && (least == 0 || n < least) {
			least = n
		}
	}
	return least, err
}

// maxWrite returns a function for transfer.Import.MaxWrite. given is the value of --max_write. If
// the servers' limit cannot be read, *unknown receives the cause.
func maxWrite(c *cli.Call, given string, unknown *error) (func() int, error) {
	if given != "" {
		n, ok := parseByteSize(given)
		if !ok || n < 1<<10 {
			return nil, cli.Usagef("--max_write %s: want a size of at least 1KiB, such as 8MiB", given)
		}
		return func() int { return n }, nil
	}
	return func() int {
		least, err := leastSize(c, "limits.max_write")
		if least == 0 {
			*unknown = fmt.Errorf("the servers did not report their limits.max_write (%v), so 1MiB was assumed; --max_write sets another", err)
			return defaultMaxWrite
		}
		return least
	}, nil
}

// localProviderFolder finds a path of a provider without a configuration file, which works if a
// replica server runs on this machine and the provider is a folder. It is "" otherwise.
func localProviderFolder(c *cli.Call, provider, path string) (string, error) {
	key := "backup.provider." + provider
	types, _ := replicaSetting(c, key+".type") // the caller explains how to name the provider
	roots, _ := replicaSetting(c, key+".root")
	path = filepath.Clean(path)
	for server, root := range roots {
		address, err := netip.ParseAddrPort(server)
		if err != nil || !address.Addr().IsLoopback() || types[server] != "local_service" || !filepath.IsAbs(root) || !filepath.IsLocal(path) {
			continue
		}
		if info, err := os.Stat(root); err == nil && info.IsDir() {
			folder := filepath.Join(root, path)
			return folder, os.MkdirAll(folder, 0o755)
		}
	}
	return "", nil
}
