package admin

import "context"

// MetaMember is a member of the meta group: where it serves, and where it takes part in Raft.
type MetaMember struct {
	Address string `json:"address"`
	Raft    string `json:"raft"`
	Leader  bool   `json:"leader"`
	// State is "alive" for a member that takes part, and says what is wrong with any other; "" from
	// servers that do not tell.
	State string `json:"state"`
}

// Ill tells whether a member is known not to take part.
func (m *MetaMember) Ill() bool { return m.State != "" && m.State != "alive" }

// maxMetasAsked bounds a search for the leader, whom every meta may name another way.
const maxMetasAsked = 16

// MetaMembers returns the members of the meta group as the leader knows them: a meta server that has been removed, or is yet to join,
// answers with a view of its own. When nobody leads it is the first view that somebody has.
func (a Admin) MetaMembers(ctx context.Context) ([]MetaMember, error) {
	if answer, err := a.membersFrom(ctx, a.client.Metas()); err == nil || !a.client.FollowsMetas() {
		return answer, err
	}
	leader, err := a.client.MetaLeader(ctx) // the servers in the options may have been replaced
	if err != nil {
		return nil, err
	}
	return a.membersFrom(ctx, []string{leader})
}

func (a Admin) membersFrom(ctx context.Context, next []string) ([]MetaMember, error) {
	var view []MetaMember
	last := errNoLeader
	asked := map[string]bool{}
	for len(next) > 0 && len(asked) < maxMetasAsked {
		address := next[0]
		if next = next[1:]; asked[address] {
			continue
		}
		asked[address] = true
		answer, err := a.metaCommand(ctx, address, "meta.members")
		switch {
		case err != nil:
			last = err
			continue
		case answer.Error != "ok":
			last = refusal(answer.Error)
			continue
		}
		for _, m := range answer.Members {
			switch {
			case m.Leader && m.Address == address:
				return answer.Members, nil
			case m.Leader:
				next = append([]string{m.Address}, next...)
			}
		}
		if view == nil {
			view = answer.Members
		}
	}
	if len(view) > 0 {
		return view, nil
	}
	return nil, last
}

// AddMeta takes a meta server into the group, which must have been started to join it, or gives a member another Raft
// address.
func (a Admin) AddMeta(ctx context.Context, address, raft string) error {
	_, err := a.leaderCommand(ctx, "meta.add", address, raft)
	return err
}

// RemoveMeta excludes a member from the meta group.
func (a Admin) RemoveMeta(ctx context.Context, address string) error {
	_, err := a.leaderCommand(ctx, "meta.remove", address)
	return err
}

// BackupMeta has the leader write the state of the cluster into one file of its data directory, and returns the path there.
func (a Admin) BackupMeta(ctx context.Context, name string) (path string, err error) {
	var args []string
	if name != "" {
		args = append(args, name)
	}
	answer, err := a.leaderCommand(ctx, "meta.backup", args...)
	if err != nil {
		return "", err
	}
	return answer.File, nil
}
