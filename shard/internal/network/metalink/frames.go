package metalink

import (
	"cmp"
	"fmt"
	"time"

	"go.uber.org/zap"

	"pegasus/netcore/clusterversion"
	"pegasus/netcore/health/loadreport"
	"pegasus/netcore/proto"
)

// receive handles the frames that meta sent.
func (l *Link) receive(in []byte) (consumed, need int, err error) {
	for consumed < len(in) {
		var f proto.PeerFrame
		n, more, err := proto.ParsePeer(in[consumed:], l.MaxFrame, &f)
		if err != nil {
			return consumed, 0, err
		}
		if n == 0 {
			return consumed, more, nil
		}
		consumed += n
		if err := l.take(&f); err != nil {
			return consumed, 0, err
		}
	}
	return consumed, 0, nil
}

func (l *Link) take(f *proto.PeerFrame) error {
	switch f.Kind {
	case proto.PeerHelloAck:
		return unmarshal(f, l.welcomed)
	case proto.PeerBeaconAck:
		return unmarshal(f, l.beaconed)
	case proto.PeerAssign:
		return unmarshal(f, func(a *proto.Assignments) error {
			if err := cmp.Or(l.checkCluster(a.Cluster), l.checkVersion(a.ClusterVersion)); err != nil {
				return err
			}
			l.revision = max(l.revision, a.Revision)
			l.assign(a, false)
			l.learnMetas(a.Metas)
			return nil
		})
	case proto.PeerProposal:
		return unmarshal(f, func(p *proto.Proposal) error { l.server.Propose(p); return nil })
	case proto.PeerDiscard:
		return unmarshal(f, func(d *proto.Discard) error { l.server.Discard(d); return nil })
	case proto.PeerBackupOrder:
		return unmarshal(f, func(o *proto.BackupOrder) error {
			state := l.server.BackUp(o)
			l.send(proto.PeerBackupState, &state)
			return nil
		})
	case proto.PeerBarrierOrder:
		return unmarshal(f, func(o *proto.BarrierOrder) error { l.server.Barrier(o); return nil })
	case proto.PeerLoadOrder:
		return unmarshal(f, func(o *proto.LoadOrder) error {
			state := l.server.Load(o)
			l.send(proto.PeerLoadState, &state)
			return nil
		})
	case proto.PeerIntegrityOrder:
		if l.Integrity != nil {
			return unmarshal(f, func(o *proto.IntegrityOrder) error { l.Integrity.Order(o); return nil })
		}
	case proto.PeerUpdateConfigAck:
		return unmarshal(f, l.answered)
	}
	return fmt.Errorf("meta sent a frame of kind %d", f.Kind)
}

func unmarshal[T any](f *proto.PeerFrame, take func(*T) error) error {
	body := new(T)
	if err := proto.Unmarshal(f.Body, body); err != nil {
		return err
	}
	return take(body)
}

func (l *Link) checkCluster(theirs proto.ClusterUUID) error {
	if ours := l.Cluster(); ours.Conflicts(theirs) {
		return fmt.Errorf("it belongs to cluster %v, the data of this server to cluster %v", theirs, ours)
	}
	return nil
}

// checkVersion refuses a leader that is too old for the server's data, and a cluster that is too new
// for this program. The leader then names the release when it refuses the next Hello.
func (l *Link) checkVersion(theirs proto.ClusterVersion) error {
	switch ours := l.ClusterVersion(); {
	case theirs > clusterversion.Latest:
		return fmt.Errorf("%w for cluster version %d", clusterversion.ErrProgramTooOld, theirs)
	case clusterversion.OrBaseline(theirs) < ours:
		return fmt.Errorf("the data of this server has cluster version %d, so the meta servers need release %s or later",
			ours, clusterversion.Describe(ours).Release)
	}
	return nil
}

// rejected acts on a refusal. The leader of another cluster has no say about the replicas here.
func (l *Link) rejected(ack *proto.NodeHelloAck) error {
	delete(l.unanswered, l.address)
	why := ack.Refusal
	if ack.ClusterName == l.ClusterName && l.checkCluster(ack.Cluster) == nil {
		if why.Duplicate && !l.clone {
			l.clone = true
			delete(l.warned, l.address) // the reason so far was only that it has to wait
		}
		l.server.Rejected(why)
	}
	return fmt.Errorf("%w: %s", errRejected, why.Reason)
}

func (l *Link) welcomed(ack *proto.NodeHelloAck) error {
	if ack.Refusal != nil {
		return l.rejected(ack)
	}
	if ack.Err != proto.ErrOK {
		return l.refused(ack.Err)
	}
	if ack.ClusterName != l.ClusterName {
		return fmt.Errorf("it belongs to cluster %q, this server to %q (cluster_name in both configurations)", ack.ClusterName, l.ClusterName)
	}
	if err := cmp.Or(l.checkCluster(ack.Cluster), l.checkVersion(ack.ClusterVersion)); err != nil {
		return err
	}
	l.up, l.changes, l.status.teller = true, ack.StatusChanges, loadreport.DeltaEncoder{}
	if l.Integrity != nil {
		l.Integrity.Connected(ack.Integrity)
	}
	l.revision = ack.Revision
	l.restartSilence()
	clear(l.warned)
	clear(l.unanswered)
	l.Logger.Info("connected to the meta leader", zap.String("meta", l.address), zap.Int("tables", len(ack.Apps)), zap.Int("partitions", len(ack.Partitions)))
	l.assign(&proto.Assignments{Apps: ack.Apps, Partitions: ack.Partitions, Nodes: ack.Nodes, Settings: ack.Settings, Access: ack.Access,
		Cluster: ack.Cluster, ClusterVersion: ack.ClusterVersion, Databases: ack.Databases}, true)
	l.learnMetas(ack.Metas)
	// Its vote may complete a majority, and the other servers need its Redis address.
	if l.time.unsettled || l.Redis != nil && l.Redis() != nil {
		l.sendBeacon()
	}
	l.sendStatus()
	for _, u := range l.asked {
		l.send(proto.PeerUpdateConfig, &u)
	}
	return nil
}

func (l *Link) assign(a *proto.Assignments, complete bool) {
	var dropped []int32
	for i := range a.Apps {
		if a.Apps[i].Status == proto.AppDropped {
			dropped = append(dropped, a.Apps[i].AppID)
		}
	}
	if len(dropped) > 0 {
		l.server.Dropped(dropped)
	}
	if complete || len(a.Databases) > 0 {
		l.server.SetDatabases(a.Databases)
	}
	l.server.Assign(a, complete)
}

func (l *Link) beaconed(ack *proto.NodeBeaconAck) error {
	if ack.Err != proto.ErrOK {
		return l.refused(ack.Err)
	}
	l.restartSilence()
	l.time.answered(ack)
	if l.DiskVerdict != nil {
		l.DiskVerdict(ack.Disk)
	}
	l.roundTrip = time.Duration(l.host.Now() - ack.SentAt)
	if ack.WholeStatus {
		l.status.teller = loadreport.DeltaEncoder{}
	}
	return nil
}

func (l *Link) refused(code proto.ErrCode) error {
	delete(l.unanswered, l.address)
	return fmt.Errorf("%w: %w", errNotLeader, code)
}

// answered takes meta's answer to a change that a replica has asked for.
func (l *Link) answered(ack *proto.UpdateConfigAck) error {
	delete(l.asked, ack.Config.GPID)
	switch ack.Err {
	case proto.ErrOK, proto.ErrInvalidVersion:
		l.server.Assign(&proto.Assignments{Partitions: []proto.PartitionConfig{ack.Config}}, false)
	case proto.ErrBusy, proto.ErrTimeout:
		// Another change is under way, or this one may be; who still wants it asks again.
	default:
		l.server.Refused(ack.Config.GPID, ack.Err)
	}
	return nil
}
