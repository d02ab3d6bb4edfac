package keystore

import (
	"testing"

	"pegasus/netcore/proto"
)

func TestSlots(t *testing.T) {
	// The check value of CRC-16/XMODEM, and what CLUSTER KEYSLOT of Redis answers.
	for key, want := range map[string]int{"123456789": 0x31c3, "foo": 12182, "{foo}bar": 12182, "": 0} {
		if got := Slot([]byte(key)); got != want {
			t.Errorf("the slot of %q is %d, want %d", key, got, want)
		}
	}
}

// The stored data depends on these values.
func TestHashKeysOfSlotsStay(t *testing.T) {
	for key, want := range map[string]string{"": "57328", "foo": "1968", "user1": "4860"} {
		if got := (Layout{BySlot: true}).HashKey([]byte(key)); string(got) != want {
			t.Errorf("%q, of slot %d, lies under %q, want %q", key, Slot([]byte(key)), got, want)
		}
	}
}

func TestAPartitionHasOneRunOfSlots(t *testing.T) {
	for _, count := range []uint64{1, 2, 8, 1024, Slots} {
		seen, size := map[uint64]bool{}, Slots/int(count)
		for first := 0; first < Slots; first += size {
			part := SlotHash(first) % count
			if seen[part] {
				t.Fatalf("partition %d of %d has a second run, from slot %d", part, count, first)
			}
			seen[part] = true
			for slot := first; slot < first+size; slot++ {
				if got := proto.KeyHash(slotKeys()[slot].text) % count; got != part {
					t.Fatalf("slot %d is in partition %d of %d, and slot %d in %d", slot, got, count, first, part)
				}
			}
		}
	}
}
