package identity

import (
	"cmp"
	"fmt"
	"time"

	"pegasus/netcore/proto"
)

// HeldTable identifies the table of a replica. found is the identity that its directory had when
// the server found it, and assigned is that of the metas' table with the same ID.
func HeldTable(found, assigned proto.TableIdentity) proto.TableIdentity {
	if found.Conflicts(assigned) {
		return found
	}
	return proto.TableIdentity{AppID: assigned.AppID, UUID: cmp.Or(found.UUID, assigned.UUID), Created: cmp.Or(found.Created, assigned.Created)}
}

// OtherTable returns the reason for quarantining a replica of the table held instead of ours.
func OtherTable(held, ours proto.TableIdentity) string {
	describe := func(t proto.TableIdentity) string {
		return fmt.Sprintf("UUID %q, created %s", t.UUID, time.Unix(t.Created, 0).UTC().Format(time.RFC3339))
	}
	return fmt.Sprintf("the replica belongs to another table (%s) than table %d of the meta servers (%s)",
		describe(held), ours.AppID, describe(ours))
}
