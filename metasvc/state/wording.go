package state

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"pegasus/netcore/proto"
)

// KindInternal marks a note about bookkeeping, which the console leaves out. Such a note is still
// stored, so that meta servers of different releases give the same numbers to the same events.
const KindInternal = "internal"

// optionWords names the options that operators set to a plain value.
var optionWords = map[string]string{
	OptLivePercentage:  "the percentage of servers that must be alive for repairs",
	OptAssignDelay:     "the wait in milliseconds before a lost replica is replaced",
	OptStaleDelay:      "the time in milliseconds for which a server keeps an unused replica",
	OptInTurn:          "balancing one table at a time",
	OptOnlyPrimaries:   "balancing only the primaries",
	OptOnlyMovePrimary: "balancing without copying primaries",
	OptIgnoredApps:     "the list of tables that are not balanced",
	OptBlackList:       "the list of servers that get no new secondaries",
	OptFlowControl:     "limiting the replicas that a server copies at once",
	OptAddSecondaryMax: "the number of replicas that a server copies at once",
	OptProbation:       "probation for servers with a bad network or a slow disk",
	OptClusterID:       "the duplication ID of this cluster",
}

// unknownOption words an option of a later release. Its value might be a secret.
const unknownOption = "a setting that this release does not know was changed"

func (c *SetOption) tell(s *State, _ *Delta) (kind, text string) {
	if text, ok := describeTokenOption(c.Key); ok {
		return "access", text
	}
	if id, ok := strings.CutPrefix(c.Key, optTableUUID); ok {
		return KindInternal, fmt.Sprintf("table %s was given its unique ID", s.appNames(id))
	}
	if name, ok := strings.CutPrefix(c.Key, OptRemoteCluster); ok {
		if c.Default {
			return "config", fmt.Sprintf("cluster %s was removed as a target for duplication", name)
		}
		return "config", fmt.Sprintf("cluster %s was registered as a target for duplication", name)
	}
	what, value := optionWords[c.Key]+" ("+c.Key+")", c.Value
	switch c.Key {
	case optClusterUUID:
		return KindInternal, "the cluster was given its unique ID"
	case OptGrantsInitialized:
		return KindInternal, "the initial grants were set up"
	case optEvacuation:
		if e, ok := s.Evacuation(); ok && e.Job != 0 {
			return "table", fmt.Sprintf("job %d is moving the replicas of dropped table %s", e.Job, e.Name)
		}
		return KindInternal, "the record of a reopened dropped table was updated"
	case OptLevel:
		what, value = "the function level", strings.TrimPrefix(proto.MetaFunctionLevel(s.NumberOption(OptLevel, 0)).String(), "fl_")
	case OptIgnoredApps:
		value = s.appNames(value)
	default:
		if optionWords[c.Key] == "" {
			return "config", unknownOption
		}
	}
	switch {
	case c.Default:
		return "config", what + " was reset to its configured value"
	case value == "true" || value == "false":
		return "config", what + " was turned " + onOff(value == "true")
	}
	return "config", what + " was set to " + value
}

func onOff(on bool) string {
	if on {
		return "on"
	}
	return "off"
}

// appNames replaces the IDs in a list with the names of their tables.
func (s *State) appNames(list string) string {
	ids, _ := ParseIDs(list)
	names := make([]string, len(ids))
	for i, id := range ids {
		names[i] = s.appName(id)
	}
	return strings.Join(names, ", ")
}

// unlessEvacuated returns kind, or KindInternal for the temporary name of an evacuated table.
func unlessEvacuated(kind, table string) string {
	if id, err := strconv.Atoi(table[strings.LastIndexByte(table, '_')+1:]); err == nil && table == EvacuationName(int32(id)) {
		return KindInternal
	}
	return kind
}

// jobWords has the name of each kind of job, followed by what it does in each of its steps.
var jobWords = map[JobKind][]string{
	JobDrain:        {"drain", "moving primaries away", "taking secondaries out of service"},
	JobDecommission: {"decommission", "moving primaries away", "moving replicas away"},
	JobBalance:      {"rebalance", "moving replicas"},
	JobCompact:      {"compaction", "compacting replicas"},
	JobBackup:       {"backup", "copying partitions", "being completed"},
	JobRestore:      {"restore", "copying partitions"},
	JobLoad:         {"bulk load", "downloading files", "ingesting records"},
	JobCheck:        {"replica check", "comparing replicas"},
	JobCheckKeys:    {"key check", "checking Redis keys"},
	JobUpgrade:      {"upgrade", "waiting for a healthy cluster", "draining the server", "waiting for the restart", "moving primaries back"},
}

func (s *State) tellJob(j *Job) string {
	subject, doing := "job", "running" // of a later release
	if words := jobWords[j.Kind]; int(j.Step)+1 < len(words) {
		subject, doing = words[0], words[j.Step+1]
	}
	if !j.Node.IsZero() {
		subject += " of server " + s.NodeName(j.Node)
	} else if j.App != 0 {
		subject += " of table " + s.appName(j.App)
	}
	status := map[JobStatus]string{JobPaused: "was paused", JobDone: "has finished", JobFailed: "has failed", JobCanceled: "was canceled"}[j.Status]
	text := fmt.Sprintf("the %s (job %d) %s", subject, j.ID, cmp.Or(status, "is "+doing))
	if by, ok := strings.CutPrefix(j.Reason, j.Status.String()+" "); ok { // "paused by an operator"
		return text + " " + by
	}
	if j.Reason != "" {
		text += ": " + j.Reason
	}
	return text
}

// tellChange tells how the members of a partition changed. A change concerns one member at most.
func (s *State) tellChange(u *proto.UpdateConfig, d *Delta) (kind, text string) {
	old, node := &d.Parts[0], s.NodeName(u.Node)
	now, name := s.Partition(old.GPID), s.PartitionName(old.GPID)
	switch {
	case old.OldPrimary.IsZero():
		text = node + " became the first primary"
	case s.failedOver(old):
		text = fmt.Sprintf("%s replaced %s as primary in a failover", node, s.NodeName(old.OldPrimary))
	case now.Primary != old.OldPrimary:
		text = fmt.Sprintf("%s replaced %s as primary in a planned move", node, s.NodeName(old.OldPrimary))
	case len(now.Secondaries) > len(old.OldSecondaries):
		text = node + " joined as a secondary"
	case len(now.Secondaries) < len(old.OldSecondaries):
		text = node + " left the replica group"
	default:
		text = node + " remains the primary, with the same secondaries"
	}
	return "partition", name + ": " + text
}

// failedOver reports whether a change removed the primary. After a planned move it is a secondary.
func (s *State) failedOver(c *PartitionChange) bool {
	return !c.OldPrimary.IsZero() && !s.Partition(c.GPID).IsMember(c.OldPrimary)
}
