package duplicate

import (
	"pegasus/consensus/mutlog"
	"pegasus/engine"
	"pegasus/netcore/proto"
)

// ReadChanges appends whole mutations from a partition's log to resp: at least one, and no more
// once size bytes are reached. It blocks.
func ReadChanges(reader *mutlog.MultiReader, size int, resp *proto.ChangesResponse) error {
	for size > 0 && reader.Next() {
		m := reader.Record()
		if engine.Ingestion(m.Payload) != 0 {
			return engine.ErrIngestion
		}
		deletions := deletionTimes{mutation: &m}
		for records := engine.ReadBatch(m.Payload); ; {
			if !records.Next() {
				if records.Err() != nil {
					return records.Err()
				}
				break
			}
			rec := records.Record()
			if IsWatermark(rec.Key) {
				continue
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
			resp.Changes = append(resp.Changes, c)
			size -= len(c.Key) + len(c.Value)
		}
		resp.Next = m.Decree + 1
	}
	return reader.Err()
}
