package dupcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/compare"
	"pegasus/netcore/proto"
)

// A table keeps no tombstones until it is duplicated. So when two tables with existing data are
// joined, a key that only one of them has may be new there, or deleted in the other. add_dup cannot
// know which, and asks the operator.

// joinSettle lets writes arrive that a third cluster is sending to both tables.
const joinSettle = 2 * time.Second

// join is an add_dup that copies a table.
type join struct {
	*cli.Call
	pair   *dupPair // nil: there is no other table to reconcile with
	winner string
}

// beginJoin determines the winning side, and adopts the remote records if the remote side wins. The
// caller closes the join.
func beginJoin(c *cli.Call, table, cluster, remoteTable, winner string) (j *join, err error) {
	j = &join{Call: c, winner: winner}
	if winner == winnerNewest {
		return j, nil
	}
	ctx, cancel := c.WithTimeout()
	defer cancel()
	j.pair, err = openPair(c, ctx, table, cluster, remoteTable)
	switch {
	case err == nil:
	case errors.Is(err, clientlib.ErrNoTable) && winner != winnerThere:
		return j, nil
	case winner != "":
		return j, err
	case errors.As(err, new(remoteError)):
		j.warnUnchecked(err)
		return j, nil
	default:
		return j, nil // the meta servers name the cause when they refuse the duplication
	}
	if j.pair.duplicated {
		j.winner = winnerNewest // likewise; nothing is changed before that refusal
		return j, nil
	}
	if winner == "" {
		if j.winner, err = j.chooseWinner(cluster); err != nil {
			return j, err
		}
	}
	return j, j.reconcile(winnerThere)
}

func (j *join) warnUnchecked(err error) {
	fmt.Fprintf(j.Opt.Err, "warning: the tables were not compared (%s). If the other one has records, run `verify_duplication` after the copy\n", cli.ErrorText(err))
}

func (j *join) close() {
	if j.pair != nil {
		j.pair.close()
	}
}

// reconcile repairs the losing table if side is the winner. This cluster wins after its duplication
// was added, so that no delete falls between both; the other one wins before anything is sent to it.
func (j *join) reconcile(side string) error {
	if j.pair == nil || j.winner != side {
		return nil
	}
	n, err := repairPair(j.Call, j.pair, side, joinSettle)
	_, loses := j.pair.sides(side)
	if err == nil {
		fmt.Fprintf(j.Opt.Err, "%d keys were changed in %s\n", n, loses.label)
	}
	return err
}

// chooseWinner returns winnerNewest if the timestamps give the right result, and asks otherwise.
func (j *join) chooseWinner(cluster string) (string, error) {
	doubt, err := j.ambiguity(cluster)
	switch {
	case j.Ctx.Err() != nil:
		return "", j.Ctx.Err()
	case err != nil:
		j.warnUnchecked(err)
		return winnerNewest, nil
	case doubt == "":
		return winnerNewest, nil
	}
	choices := fmt.Sprintf("\n  here    make %s equal to %s\n  there   make %[2]s equal to %[1]s\n"+
		"  newest  keep the records of both; records that were deleted in one cluster can come back", j.pair.there.label, j.pair.here.label)
	if !j.Opt.Terminal {
		return "", fmt.Errorf("%s Choose the winning side with --winner:%s", doubt, choices)
	}
	fmt.Fprintf(j.Opt.Err, "%s%s\nWhich side wins? [here/there/newest] ", doubt, choices)
	answer, _ := j.Asker.Line() // without an answer the command is declined
	if answer = strings.TrimSpace(answer); !slices.Contains([]string{winnerHere, winnerThere, winnerNewest}, answer) {
		return "", cli.ErrDeclined
	}
	return answer, nil
}

// ambiguity explains why the correct result cannot be determined, or returns "" if it can.
func (j *join) ambiguity(cluster string) (string, error) {
	here, there := &j.pair.here, &j.pair.there
	ctx, cancel := j.WithTimeout()
	defer cancel()
	history, err := here.admin.DuplicationHistory(ctx, here.table.Name())
	if err != nil {
		return "", err
	}
	if slices.ContainsFunc(deref(history).Ended, func(e proto.EndedDuplication) bool {
		return e.Remote == cluster && e.There == there.table.ID() && time.Now().Unix() < e.Until
	}) {
		return "", nil // both tables have kept tombstones since they were equal
	}
	if back, err := there.duplicationTo(ctx, here); err != nil || back != nil {
		return "", err // the question was settled when that was added
	}
	for _, side := range []*dupSide{there, here} {
		if used, err := side.everWritten(ctx); err != nil || !used {
			return "", err
		}
	}
	r, err := compare.Tables(j.Ctx, here.table, there.table, joinSettle)
	partial := errors.Is(err, compare.ErrTooMany)
	if err != nil && !partial {
		return "", err
	}
	count := map[string]int{}
	for _, k := range r.Keys {
		count[k.What]++
	}
	atLeast := ""
	if partial {
		atLeast = "at least "
	} else if count[compare.MissingHere]+count[compare.MissingThere] == 0 {
		return "", nil
	}
	return fmt.Sprintf("%s%d keys are only in %s and %d only in %s. Whether the other table has deleted them or never had them cannot be known; "+
		"`verify_duplication` lists them.", atLeast, count[compare.MissingThere], here.label, count[compare.MissingHere], there.label), nil
}

// everWritten reports whether a table has records or may have deleted some.
func (s *dupSide) everWritten(ctx context.Context) (bool, error) {
	// Only servers of this project, which can list their clusters, have a change feed that reports
	// decrees.
	if _, _, err := s.admin.Clusters(ctx); err == nil {
		for part := range s.table.Partitions() {
			req := proto.ChangesRequest{Partitions: int32(s.table.Partitions()), Follow: int32(part) + 1}
			result, err := s.table.Exec(ctx, proto.CodeChanges, uint64(part), proto.AppendArgs(nil, &req, 1))
			var resp proto.ChangesResponse
			if err == nil {
				err = proto.UnmarshalArgs(result, &resp)
			}
			if err != nil || resp.Next != 1 {
				return true, err
			}
		}
	}
	scanners, err := s.table.GetUnorderedScanners(ctx, 1, nil)
	if err != nil {
		return false, err
	}
	defer scanners[0].Close()
	done, _, _, _, err := scanners[0].Next(ctx)
	return !done, err
}
