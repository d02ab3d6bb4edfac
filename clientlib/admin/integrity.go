package admin

import "context"

// CheckReplicas starts a job that verifies the files of all replicas of a table, compares their
// records, and rebuilds replicas that are corrupt or outvoted. The job's Reason has the findings.
func (a Admin) CheckReplicas(ctx context.Context, table string) (Job, error) {
	return a.job(ctx, "check_replicas", table)
}

// CheckKeys starts a job that finds the Redis keys of a table whose heads, elements and indexes
// disagree. An empty name means all tables. The job fails if it finds such a key; its Reason has
// the findings.
func (a Admin) CheckKeys(ctx context.Context, table string) (Job, error) {
	if table == "" {
		return a.job(ctx, "check_keys")
	}
	return a.job(ctx, "check_keys", table)
}

// RepairKeys is CheckKeys for one table, and repairs the keys. The job fails if one remains.
func (a Admin) RepairKeys(ctx context.Context, table string) (Job, error) {
	return a.job(ctx, "check_keys", table, "repair")
}
