package replicacheck

import (
	"fmt"
	"slices"

	"pegasus/netcore/health/integrity"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

const (
	// clockMargin is how many seconds after the latest known clock expiry is evaluated. A
	// compaction before a snapshot must not have dropped a record that still counts.
	clockMargin = 60
	// maxMismatches is how often one check finds a mismatch before it stops rebuilding replicas.
	maxMismatches = 3
)

// check is the consistency check of a partition. It compares digests of all records, and after a
// mismatch digests of ever fewer, until the members can list them. Every round takes new snapshots.
type check struct {
	job *Job // nil for a periodic check
	// scanning is set while the members verify their files. For a periodic check the scrub has.
	scanning bool

	ahead      int64 // seconds by which the clock of a member is ahead of the leader's
	first      integrity.Verdict
	filter     []string
	mismatches int
	// tied is the size of an incomplete group that had no majority. The check waits for a larger one.
	tied int
}

func (k *check) restart() { k.first, k.filter = integrity.Verdict{}, nil }

func (r *run) scan(cl Cluster, p *Partition) {
	if _, given := r.ask(cl, p.Members, proto.IntegrityOrder{Task: proto.IntegrityVerify}); given != nil {
		r.check.scanning = false
		r.step(cl)
	}
}

func (r *run) compare(cl Cluster, p *Partition) {
	k := r.check
	if len(p.Members) < min(r.regrow, p.Wanted) {
		r.wait(cl, "a quarantined replica is being rebuilt")
		return
	}
	if len(p.Members) <= k.tied && k.tied < p.Wanted {
		return
	}
	k.tied = 0
	if len(p.Members) == 1 {
		k.job.addSingle()
		r.conclude(cl, p, "")
		r.finishCheck(cl)
		return
	}
	_, unix := cl.Now()
	results, given := r.ask(cl, p.Members, proto.IntegrityOrder{
		Task: proto.IntegrityDigest, Background: k.job == nil, Time: unix + k.ahead + clockMargin, Filter: k.filter,
	})
	if given == nil {
		return
	}
	digests := make([]proto.ContentDigest, len(results))
	for i, result := range results {
		digests[i] = result.Digest
		k.ahead = max(k.ahead, result.Digest.Clock-unix)
	}
	verdict, err := integrity.Compare(digests, given.Time)
	switch {
	case err != nil:
		r.retry(cl, err.Error())
	case !verdict.Equal():
		r.narrow(cl, p, digests, verdict)
	case len(k.filter) > 0: // the keys that differed were overwritten or have expired
		k.restart()
	default:
		k.job.addAgreement(p, &digests[0])
		r.conclude(cl, p, "")
		r.finishCheck(cl)
	}
}

// narrow continues after a round that found a mismatch. A member is outvoted only if it is in the
// minority both of all records and of those that were listed.
func (r *run) narrow(cl Cluster, p *Partition, digests []proto.ContentDigest, verdict integrity.Verdict) {
	k := r.check
	if len(k.filter) == 0 {
		k.first = verdict
	}
	keys, listed := integrity.DifferingKeys(digests)
	if !listed || len(k.filter) == 0 {
		var more bool
		if k.filter, more = integrity.Narrow(k.filter, verdict.Differing); more {
			r.compare(cl, p)
			return
		}
	}
	minority := slices.DeleteFunc(verdict.Minority, func(i int) bool { return !slices.Contains(k.first.Minority, i) })
	finding := fmt.Sprintf("mismatch at decree %d in %s", digests[0].Decree, describeKeys(keys, len(k.first.Differing)))
	k.mismatches++
	k.restart()
	switch {
	case len(minority) == 0:
		finding += "; no majority of the replicas agrees, so none was changed"
	case k.mismatches > maxMismatches:
		finding += "; rebuilding replicas did not remove it"
	default:
		r.outvoted = map[proto.NodeID]string{}
		for _, i := range minority {
			r.outvoted[p.Members[i].ID] = finding
		}
		r.conclude(cl, p, finding)
		return
	}
	k.job.addFailure(p.Name + ": " + finding)
	r.conclude(cl, p, finding)
	r.finishCheck(cl)
	if len(minority) == 0 && len(p.Members) < p.Wanted && !plantedbug.Is(integrity.ForgetTie) {
		r.check = &check{tied: len(p.Members)}
	}
}

// conclude tells the members the result, which they keep across changes of the meta leader.
func (r *run) conclude(cl Cluster, p *Partition, mismatch string) {
	for _, m := range p.Members {
		cl.Order(m.ID, &proto.IntegrityOrder{GPID: r.gpid, Ballot: r.ballot, Task: proto.IntegrityConclude, Reason: mismatch})
	}
}

func (r *run) finishCheck(cl Cluster) {
	r.check.job.addDone(r.gpid)
	r.dropCheck(cl)
}
