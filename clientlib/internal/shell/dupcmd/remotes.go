package dupcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/compare"
	"pegasus/clientlib/internal/shell/report"
	"pegasus/netcore/proto"
)

// Commands for the clusters that tables can be duplicated to.

func addClusterCommand(s *cli.Shell) *cobra.Command {
	var own int32
	var holdBack time.Duration
	var rate int64
	cmd := s.Command(cli.GroupDup, "add_cluster <name> <id> <host:port,...>", "register a remote cluster by its name, ID and meta servers", func(c *cli.Call, args []string) error {
		id, err := strconv.ParseInt(args[1], 10, 32)
		if err != nil || id < 1 || id > 127 {
			return cli.Usagef("%q: want the ID of that cluster, 1 to 127", args[1])
		}
		if own < 0 || own > 127 || own == int32(id) {
			return cli.Usagef("--own_id=%d: want an ID from 1 to 127 that differs from the remote cluster's", own)
		}
		return c.Ask(func(ctx context.Context, a admin.Admin) error {
			if own != 0 {
				if err := a.SetClusterID(ctx, own); err != nil {
					return err
				}
			}
			r := admin.Cluster{ID: int32(id), Metas: strings.Split(args[2], ","), HoldBackMS: holdBack.Milliseconds(), Rate: rate << 20}
			if err := a.AddCluster(ctx, args[0], r); err != nil {
				return err
			}
			if doubt := checkRemoteCluster(c, c.Ctx, r); doubt != "" {
				fmt.Fprintf(c.Opt.Err, "warning: %s\n", doubt)
			}
			return c.Done("cluster %s is known", args[0])
		})
	})
	cmd.Flags().Int32Var(&own, "own_id", 0, "also set the ID of this cluster")
	cmd.Flags().DurationVar(&holdBack, "hold_back", 0, "hold writes back for so long; for Apache Pegasus 1s, because its servers exit when a write comes from the future")
	cmd.Flags().Int64Var(&rate, "rate", 0, "MiB per second that each server may send there; 0: no limit")
	return cmd
}

// clusterCheckTimeout is the timeout for checking a remote cluster.
const clusterCheckTimeout = 2 * time.Second

// checkRemoteCluster checks that a remote cluster has the given ID, and returns a warning or "". Clusters
// of Apache Pegasus do not report their ID.
func checkRemoteCluster(c *cli.Call, ctx context.Context, r admin.Cluster) string {
	ctx, cancel := context.WithTimeout(ctx, clusterCheckTimeout)
	defer cancel()
	client, err := dialOther(c.Shell, r.Metas)
	if err != nil {
		return cli.ErrorText(err)
	}
	defer client.Close()
	there := admin.New(client)
	if _, err := there.ListTables(ctx, proto.AppAvailable, "", proto.PMTInvalid); err != nil {
		return "its meta servers do not answer here: " + cli.ErrorText(err)
	}
	if id, _, err := there.Clusters(ctx); err == nil && id != 0 && id != r.ID {
		return fmt.Sprintf("the cluster at these addresses has the ID %d, not %d", id, r.ID)
	}
	return ""
}

// dialOther connects to a cluster by its meta servers, with its configured settings if there are
// any.
func dialOther(s *cli.Shell, metas []string) (*clientlib.Client, error) {
	other := cli.Cluster{Metas: metas}
	for _, k := range s.Settings.Clusters {
		if cli.SameMetas(k.Metas, metas) {
			other = k
		}
	}
	o := clientlib.Options{Metas: metas, TLSFiles: s.Settings.TLS[other.Name], Observer: &s.Waiting, Logger: slog.New(slog.DiscardHandler)}
	if err := s.LogIn(&other, &o); err != nil {
		return nil, err
	}
	if s.Opt.AdjustClient != nil {
		s.Opt.AdjustClient(&o)
	}
	return clientlib.Dial(o)
}

func clustersCommand(s *cli.Shell) *cobra.Command {
	return s.Command(cli.GroupDup, "ls_clusters", "list the clusters that tables can be duplicated to", func(c *cli.Call, _ []string) error {
		return c.Ask(func(ctx context.Context, a admin.Admin) error {
			own, others, err := a.Clusters(ctx)
			if err != nil {
				return err
			}
			var d report.Doc
			d.Fields("this_cluster").Set("id", int(own))
			t := d.Table("clusters", "name", "id", "metas", "hold_back", "rate")
			for _, name := range slices.Sorted(maps.Keys(others)) {
				r := others[name]
				rate := "unlimited"
				if r.Rate > 0 {
					rate = fmt.Sprintf("%dMiB/s", r.Rate>>20)
				}
				t.Row(name, int(r.ID), strings.Join(r.Metas, ","), r.HoldBack(), rate)
			}
			return c.Print(&d)
		})
	})
}

func removeClusterCommand(s *cli.Shell) *cobra.Command {
	return cli.Note(s.Command(cli.GroupDup, "remove_cluster <name>", "remove a cluster that was added with add_cluster", func(c *cli.Call, args []string) error {
		if err := c.Confirm(fmt.Sprintf("Cluster %s will be forgotten; duplications to it stop.", args[0])); err != nil {
			return err
		}
		return c.Ask(func(ctx context.Context, a admin.Admin) error {
			if err := a.RemoveCluster(ctx, args[0]); err != nil {
				return err
			}
			return c.Done("cluster %s is forgotten", args[0])
		})
	}), cli.NoteDanger)
}

func verifyDupCommand(s *cli.Shell) *cobra.Command {
	var name, winner string
	var settle time.Duration
	var repair bool
	cmd := s.Command(cli.GroupDup, "verify_duplication <table> <remote_cluster_name>", "compare a table with the one in another cluster, and name the keys that differ", func(c *cli.Call, args []string) error {
		if winner != "" && (!repair || winner != winnerHere && winner != winnerThere) {
			return cli.Usagef("--winner=%s: want here or there, together with --repair", winner)
		}
		ctx, cancel := c.WithTimeout()
		defer cancel()
		p, err := openPair(c, ctx, args[0], args[1], name)
		if err != nil {
			return err
		}
		defer p.close()
		same := "both tables have the same records"
		if repair {
			wins, loses := p.sides(winner)
			if err := c.Permit("Records of %s will be overwritten or deleted where they differ from %s.", loses.label, wins.label); err != nil {
				return err
			}
			n, err := repairPair(c, p, winner, settle)
			if err != nil {
				return err
			}
			same = fmt.Sprintf("%d keys were repaired in %s; %s", n, loses.label, same)
		}
		return verifyDuplication(c, p, settle, same)
	})
	cmd.Flags().StringVarP(&name, "remote_app_name", "a", "", "name of the table in the other cluster; default: that of the duplication")
	cmd.Flags().DurationVar(&settle, "settle", 10*time.Second, "how long a difference must last, because writes may be on their way")
	cmd.Flags().BoolVar(&repair, "repair", false, "overwrite or delete the records that differ, in the table that is not the --winner")
	cmd.Flags().StringVar(&winner, "winner", "", "the table that --repair leaves as it is: here (the default) or there")
	cmd.ValidArgsFunction = s.CompleteTable
	return cmd
}

// verifyDuplication lists the keys that differ, or prints same if there are none.
func verifyDuplication(c *cli.Call, p *dupPair, settle time.Duration, same string) error {
	r, err := compare.Tables(c.Ctx, p.here.table, p.there.table, settle) // the time limit is for single requests
	if err != nil && !errors.Is(err, compare.ErrTooMany) {
		return err
	}
	if len(r.Keys) == 0 {
		return c.Done("%s", same)
	}
	var d report.Doc
	t := d.Table("differences", "hash_key", "sort_key", "difference")
	for _, k := range r.Keys {
		t.Row(c.Shown(cli.HashKey, k.HashKey), c.Shown(cli.SortKey, k.SortKey), k.What)
	}
	if err := c.Print(&d); err != nil {
		return err
	}
	return cmp.Or(err, fmt.Errorf("%d keys differ", len(r.Keys)))
}
