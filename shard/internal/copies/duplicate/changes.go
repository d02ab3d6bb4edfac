package duplicate

import (
	"pegasus/consensus/mutlog"
	"pegasus/engine"
	"pegasus/netcore/proto"
)

// changeBytes is more than a change takes in a reply besides its key and value.
const changeBytes = 64

// Page asks for a part of a mutation that is too large for one reply. The zero value asks for all.
type Page struct {
	Skip  int32 // records of the first mutation
	Bytes int   // a reply is larger only with a single record
}

// ReadChanges appends mutations from a partition's log to resp: at least one, and no more once size
// bytes are reached. A part of a large one is alone in its response. It blocks.
func ReadChanges(reader *mutlog.MultiReader, size int, page Page, resp *proto.ChangesResponse) error {
	for first := true; size > 0 && (first || page.Skip == 0) && reader.Next(); first = false {
		m := reader.Record()
		if engine.Ingestion(m.Payload) != 0 {
			return engine.ErrIngestion
		}
		deletions, records := deletionTimes{mutation: &m}, engine.ReadBatch(m.Payload)
		large := page.Bytes > 0 && len(m.Payload)+changeBytes*int(records.Count()) > page.Bytes
		if large && !first {
			break
		}
		filtered := false
		for index, used := int32(0), 0; ; index++ {
			if !records.Next() {
				if records.Err() != nil {
					return records.Err()
				}
				break
			}
			rec := records.Record()
			if engine.IsPassKey(rec.Key) {
				filtered = string(rec.Key) == engine.PassStepKey
				continue
			}
			if index < page.Skip || IsWatermark(rec.Key) || engine.IsTransactionKey(rec.Key) {
				continue
			}
			if used += len(rec.Key) + len(rec.Value) + changeBytes; large && used > page.Bytes && len(resp.Changes) > 0 {
				resp.Skip = index
				return nil
			}
			c := proto.RecordChange{Decree: m.Decree, Key: append([]byte(nil), rec.Key...), Deleted: rec.Delete}
			if rec.Delete {
				c.Timestamp = deletions.of(rec.Key)
			} else {
				v, err := engine.ParseValue(engine.DataV1, rec.Value)
				if err != nil {
					return err
				}
				c.Timestamp, c.Cluster = engine.TimetagTimestamp(v.Timetag), int32(engine.TimetagCluster(v.Timetag))
				if c.Deleted = engine.TimetagDeleted(v.Timetag); !c.Deleted {
					c.Value, c.Expire = append([]byte(nil), v.User...), int32(v.Expire)
				} else if v.Weak() {
					c.Timestamp = v.WeakWritten()
				}
			}
			if filtered { // the record has kept the timetag of its write
				c.Timestamp = m.Timestamp
			}
			resp.Changes = append(resp.Changes, c)
			size -= len(c.Key) + len(c.Value)
		}
		resp.Next = m.Decree + 1
	}
	return reader.Err()
}
