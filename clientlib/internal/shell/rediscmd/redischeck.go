package rediscmd

import (
	"errors"
	"fmt"

	"pegasus/clientlib"
	"pegasus/clientlib/internal/redischeck"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/datacmd"
	"pegasus/clientlib/internal/shell/filecmd"
	"pegasus/clientlib/internal/shell/report"
)

// redisCheck is redis_import --check.
func redisCheck(c *cli.Call, k *redisFlags, args []string) error {
	if k.dryRun || k.noCheck || k.noFollow || k.rejects != "" {
		return cli.Usagef("--check imports nothing, so it takes no --dry_run, --no_check, --no_follow or --rejects")
	}
	server, err := k.server(args)
	if err != nil {
		return err
	} else if server == nil {
		return cli.Usagef("--check needs a server, such as redis://HOST:6379; --dry_run checks a file")
	}
	target, err := k.checkTarget(c)
	if err != nil {
		return err
	}
	o := &redischeck.Options{Skipped: k.skipped, MaxWrite: target.MaxWrite, Rate: k.rate, Monitor: k.monitor}
	if k.monitor > 0 {
		printNotice(c, "monitoring the commands of the server for %v", k.monitor)
	}
	bar := watchShare(c, "checking", &o.Done, func() float64 { return float64(o.Done.Load()) / float64(max(o.All.Load(), 1)) })
	facts, err := redischeck.Gather(c.Ctx, server, o)
	bar.Stop()
	if err != nil {
		return serverError("checking", server, err)
	}
	return printFindings(c, facts, target)
}

// checkTarget describes the tables that the user has named. Without any it needs no cluster.
func (k *redisFlags) checkTarget(c *cli.Call) (target redischeck.Target, err error) {
	names, err := k.databases(c.Table)
	if err != nil && !errors.Is(err, cli.ErrNoTable) {
		return target, err
	}
	target.Tables = map[int]redischeck.Table{}
	for db, name := range names {
		if name == "" {
			continue
		}
		switch t, done, err := datacmd.OpenNamed(c, name, c.Timeout.Milliseconds()); {
		case errors.Is(err, clientlib.ErrNoTable):
			target.Tables[db] = redischeck.Table{Name: name, Missing: true}
		case err != nil:
			return target, err
		default:
			target.Tables[db] = redischeck.Table{Name: name, Layout: t.RedisLayout()}
			done()
		}
	}
	var known bool
	if target.MaxWrite, known = filecmd.ServersMaxWrite(c, len(target.Tables) > 0); !known && len(target.Tables) > 0 {
		printNotice(c, "note: the servers did not report their limits.max_write, so the default is assumed")
	}
	return target, nil
}

func printFindings(c *cli.Call, facts *redischeck.Facts, target redischeck.Target) error {
	var doc report.Doc
	counts := map[redischeck.Level]int{}
	findings := redischeck.Assess(facts, target)
	if len(findings) > 0 || c.Out.JSON {
		table := doc.Table("findings", "level", "topic", "subject", "detail")
		for _, f := range findings {
			table.Row(string(f.Level), f.Topic, f.Subject, f.Text)
			counts[f.Level]++
		}
	}
	layout, conclusion := redischeck.Conclude(facts)
	doc.Fields("summary").Set("redis_version", facts.Version).Set("commands", len(facts.Commands)).Set("keys", facts.Scanned).
		Set("max_write", target.MaxWrite).Set("problems", counts[redischeck.Problem]).Set("warnings", counts[redischeck.Warning]).
		Set("layout", layout).Set("conclusion", conclusion)
	if err := c.Out.Print(&doc); err != nil || counts[redischeck.Problem]+counts[redischeck.Warning] == 0 {
		return err
	}
	return cli.QuietError{Err: fmt.Errorf("the check has findings: %w", cli.ErrRejected)}
}
