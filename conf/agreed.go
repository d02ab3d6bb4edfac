package conf

import (
	"fmt"
	"maps"
	"net/url"
	"slices"
)

// This file lists the settings on which servers must agree: those with which a client's result or a
// guarantee would otherwise depend on the server that it reaches, or on the leader. `health`
// compares each key among the servers that report it, and shows the values, so none may be a
// secret. Addresses, paths of local files, rates and the sizes of resources may differ.
//
// Two keys are checked elsewhere: a server with another cluster_name is not admitted, and the meta
// leader compares redis.tables with the cluster's list.

// Agreed returns the settings on which servers must agree, by key. backupKey is the public ID of
// the key in encryption.backup_key, or "".
func (c *Replica) Agreed(backupKey string) map[string]string {
	s := agreedByAll(&c.Security, &c.Login, &c.Backup)
	maps.Copy(s, map[string]any{
		"log.sync":                    c.Log.Sync,
		"limits.max_frame":            c.Limits.MaxFrame,
		"limits.max_write":            c.Limits.MaxWrite,
		"limits.max_redis_write":      c.Limits.MaxRedisWrite,
		"replication.beacon_interval": c.Replication.BeaconInterval,
		"replication.lease":           c.Replication.Lease,
		"replication.grace":           c.Replication.Grace,
		"redis.flush":                 c.Redis.Flush,
		"encryption.at_rest":          c.Encryption.AtRest,
		"encryption.backup_key":       backupKey,
	})
	if r := &c.Redis; r.Listen != "" {
		s["redis.sentinel_names"], s["redis.geo"] = r.SentinelNames, r.Geo
		if len(r.Geo) > 0 {
			s["redis.geo_level"] = r.GeoLevel
			s["redis.geo_latitude_field"], s["redis.geo_longitude_field"] = r.GeoLatitude, r.GeoLongitude
		}
	}
	return formatSettings(s)
}

// Agreed is like Replica.Agreed.
func (c *Meta) Agreed(backupKey string) map[string]string {
	s := agreedByAll(&c.Security, &c.Login, &c.Backup)
	maps.Copy(s, map[string]any{
		"failure_detection.grace":                c.FailureDetection.Grace,
		"cluster.min_live_nodes":                 c.Cluster.MinLiveNodes,
		"cluster.live_percentage":                c.Cluster.LivePercentage,
		"cluster.min_replica_count":              c.Cluster.MinReplicaCount,
		"cluster.max_replica_count":              c.Cluster.MaxReplicaCount,
		"cluster.hold_seconds_for_dropped":       c.Cluster.HoldSecondsForDropped,
		"cluster.level_on_start":                 c.Cluster.LevelOnStart,
		"cluster.mutation_2pc_min_replica_count": c.Cluster.MinWriteReplicas,
		"cluster.replica_assign_delay":           c.Cluster.AssignDelay,
		"cluster.stale_replica_delay":            c.Cluster.StaleDelay,
		"cluster.deletion_delay":                 c.Cluster.DeletionDelay,
		"cluster.probation":                      c.Cluster.Probation,
		"backup.root":                            c.Backup.Root,
		"backup.disabled":                        c.Backup.Disabled,
		"duplication.cluster_id":                 c.Duplication.ClusterID,
		"duplication.cluster":                    slices.Collect(maps.Keys(c.Duplication.Cluster)),
		"split.auto":                             c.Split.Auto,
		"split.partition_size":                   c.Split.PartitionSize,
		"split.partition_load":                   c.Split.PartitionLoad,
		"split.max_partitions":                   c.Split.MaxPartitions,
		"login.min_password_length":              c.Login.MinPasswordLength,
		"ranger.policies":                        withoutCredentials(c.Ranger.Policies),
		"ranger.legacy_database":                 c.Ranger.Legacy,
		"encryption.backup_key of meta servers":  backupKey, // it need not be that of replica servers
	})
	for name, remote := range c.Duplication.Cluster {
		s["duplication.cluster."+name+".id"] = remote.ID
	}
	return formatSettings(s)
}

// agreedByAll returns the settings that are compared across both kinds of servers.
func agreedByAll(security *Security, login *Login, backup *Backup) map[string]any {
	s := map[string]any{
		"security.tls":                 security.TLS,
		"security.client_certificates": security.Certificates,
		"login.mode":                   login.Mode,
		"login.administrators":         login.Administrators,
		"backup.provider":              slices.Collect(maps.Keys(backup.Provider)),
	}
	for name, p := range backup.Provider {
		key := "backup.provider." + name
		s[key+".type"], s[key+".root"], s[key+".bucket"], s[key+".prefix"] = p.Type, p.Root, p.Bucket, p.Prefix
	}
	return s
}

// withoutCredentials removes the parts of a URL that may hold a password or a token.
func withoutCredentials(source string) string {
	u, err := url.Parse(source)
	if err != nil {
		return "(not shown)"
	}
	return (&url.URL{Scheme: u.Scheme, Host: u.Host, Path: u.Path}).String()
}

func formatSettings(settings map[string]any) map[string]string {
	texts := make(map[string]string, len(settings))
	for key, value := range settings {
		switch v := value.(type) {
		case []string: // none of these lists has an order
			texts[key] = fmt.Sprintf("%q", slices.Sorted(slices.Values(v)))
		case string:
			texts[key] = fmt.Sprintf("%q", v)
		default:
			texts[key] = fmt.Sprint(v)
		}
	}
	return texts
}
