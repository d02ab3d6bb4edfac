package support

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"path"
	"strings"
	"time"

	"pegasus/clientlib/admin"
	"pegasus/netcore/proto"
)

// state adds a redacted JSON file with the answer to a request, and returns the answer.
func state[T any](ctx context.Context, b *bundle, name string, request func(context.Context) (T, error)) (answer T, err error) {
	err = b.collect(ctx, name, func(ctx context.Context) (_ []byte, err error) {
		if answer, err = request(ctx); err != nil {
			return nil, err
		}
		return redactedJSON(answer)
	})
	return answer, err
}

// collectCluster adds the state that the meta leader holds, and returns the servers that it names.
// Errors are in the manifest.
func (b *bundle) collectCluster(ctx context.Context) (metas, replicas []string) {
	a := b.admin
	modes, err := state(ctx, b, "cluster/nodes.json", a.NodeModes)
	if err != nil {
		b.leaderless = true
		return nil, nil // without a leader, every further request would wait for its timeout
	}
	for _, n := range modes {
		replicas = append(replicas, n.Address)
	}
	members, _ := state(ctx, b, "cluster/meta_members.json", a.MetaMembers)
	for _, m := range members {
		metas = append(metas, m.Address)
	}
	_, _ = state(ctx, b, "cluster/problems.json", func(ctx context.Context) (*admin.Health, error) { return withoutKeys(a.Health(ctx)) })
	_, _ = state(ctx, b, "cluster/info.json", func(ctx context.Context) (map[string]string, error) {
		pairs, err := a.ClusterInfo(ctx)
		info := map[string]string{}
		for _, p := range pairs {
			info[p.Key] = p.Value
		}
		return info, err
	})
	_, _ = state(ctx, b, "cluster/identity.json", a.Identity)
	_, _ = state(ctx, b, "cluster/jobs.json", a.Jobs)
	_, _ = state(ctx, b, "cluster/backups.json", a.Backups)
	_, _ = state(ctx, b, "cluster/backup_policies.json", func(ctx context.Context) (any, error) { return a.BackupPolicies(ctx, 1) })
	_, _ = state(ctx, b, "cluster/duplications.json", func(ctx context.Context) (any, error) {
		return a.AllDuplications(ctx, "", proto.PMTMatchAll)
	})
	tables, _ := state(ctx, b, "cluster/tables.json", func(ctx context.Context) ([]proto.AppInfo, error) {
		return a.ListTables(ctx, proto.AppAvailable, "", proto.PMTInvalid)
	})
	var names []string
	for i := range tables {
		names = append(names, tables[i].AppName)
	}
	inParallel(names, func(table string) {
		_, _ = state(ctx, b, "cluster/partitions/"+fileName(url.PathEscape(table))+".json", func(ctx context.Context) ([]partition, error) {
			return partitionsOf(a.Client().QueryConfig(ctx, table))
		})
	})
	return metas, replicas
}

// partition is a configuration with readable addresses.
type partition struct {
	Index       int      `json:"index"`
	Ballot      int64    `json:"ballot"`
	Primary     string   `json:"primary"`
	Secondaries []string `json:"secondaries"`
}

func partitionsOf(table *proto.QueryCfgResponse, err error) (list []partition, _ error) {
	if err != nil {
		return nil, err
	}
	for i, c := range table.Partitions {
		p := partition{Index: i, Ballot: int64(c.Ballot), Primary: cmp.Or(c.PrimaryAddress(), "invalid"), Secondaries: c.SecondaryAddresses()}
		list = append(list, p)
	}
	return list, nil
}

// disk is a data directory without its replicas, which replicas.json lists.
type disk struct {
	Tag         string `json:"tag"`
	Dir         string `json:"dir"`
	CapacityMB  int64  `json:"capacity_mb"`
	AvailableMB int64  `json:"available_mb"`
}

func disksOf(info *proto.QueryDiskInfoResponse, err error) (list []disk, _ error) {
	if err != nil {
		return nil, err
	}
	for _, d := range info.DiskInfos {
		list = append(list, disk{d.Tag, d.FullDir, d.DiskCapacityMB, d.DiskAvailableMB})
	}
	return list, nil
}

// collectServer adds the files of one server. Errors are in the manifest.
func (b *bundle) collectServer(ctx context.Context, address string, meta bool) {
	dir := path.Join("replica", fileName(address))
	if meta {
		dir = path.Join("meta", fileName(address))
	}
	command := func(name string, filter func(string) ([]byte, error), words ...string) error {
		return b.collect(ctx, path.Join(dir, name), func(ctx context.Context) ([]byte, error) {
			answer, err := b.command(ctx, address, words...)
			if err != nil {
				return nil, err
			}
			return filter(answer)
		})
	}
	if command("version.json", verbatim, "server-info") != nil {
		return // the server is down
	}
	if command("log.jsonl", diagnosis, "diagnostics", "log") == nil {
		b.permitted.Store(true)
	}
	_ = command("goroutines.txt", diagnosis, "diagnostics", "goroutines")
	_ = command("heap.pprof", diagnosis, "diagnostics", "heap")
	_ = command("metrics.txt", diagnosis, "diagnostics", "metrics")
	_ = command("config.toml", redactedConfig, "config-dump")
	if meta {
		b.collectLeaderlessProblems(ctx, dir, address)
	} else {
		_, _ = state(ctx, b, path.Join(dir, "replicas.json"), func(ctx context.Context) (any, error) { return b.admin.ReplicaInfo(ctx, address) })
		_, _ = state(ctx, b, path.Join(dir, "disks.json"), func(ctx context.Context) (any, error) {
			return disksOf(b.admin.DiskInfo(ctx, address, ""))
		})
	}
	if b.CPUProfile > 0 {
		b.collectCPUProfile(ctx, dir, address)
	}
}

// collectLeaderlessProblems adds a meta server's own problem list if no leader has supplied one.
func (b *bundle) collectLeaderlessProblems(ctx context.Context, dir, address string) {
	if b.leaderless {
		_, _ = state(ctx, b, path.Join(dir, "problems.json"), func(ctx context.Context) (*admin.Health, error) {
			return withoutKeys(b.admin.HealthAt(ctx, address))
		})
	}
}

func (b *bundle) collectCPUProfile(ctx context.Context, dir, address string) {
	starting, cancel := context.WithTimeout(ctx, b.Timeout)
	defer cancel()
	_, err := b.profiler(starting, address, "cpu-start", b.CPUProfile.String())
	if err == nil {
		select {
		case <-time.After(b.CPUProfile):
		case <-ctx.Done():
		}
	}
	_ = b.collect(ctx, path.Join(dir, "cpu.pprof"), func(ctx context.Context) ([]byte, error) {
		if err != nil {
			return nil, err
		}
		return b.profiler(ctx, address, "cpu")
	})
}

func (b *bundle) profiler(ctx context.Context, address string, args ...string) ([]byte, error) {
	answer, err := b.command(ctx, address, append([]string{"diagnostics"}, args...)...)
	if err != nil {
		return nil, err
	}
	return diagnosis(answer)
}

// command runs a remote command. An answer that is a JSON object with an error becomes that error.
func (b *bundle) command(ctx context.Context, address string, words ...string) (string, error) {
	answer, err := b.admin.Command(ctx, address, words[0], words[1:]...)
	var failure struct{ Error string }
	if err != nil || !strings.HasPrefix(answer, "{") || json.Unmarshal([]byte(answer), &failure) != nil || failure.Error == "" {
		return answer, err
	}
	if reason, denied := strings.CutPrefix(failure.Error, proto.ErrACLDeny.String()); denied {
		return "", fmt.Errorf("%w%s", proto.ErrACLDeny, reason)
	}
	return "", errors.New(failure.Error)
}

func verbatim(answer string) ([]byte, error) { return []byte(answer), nil }

// diagnosis returns the content of an answer to the command diagnostics; see package diagnose.
func diagnosis(answer string) ([]byte, error) {
	content, ok := strings.CutPrefix(answer, "ok\n")
	if !ok {
		return nil, errors.New("the server's release does not provide this")
	}
	return []byte(content), nil
}
