package writepath

// Seal raises the timestamp of the current mutation to now, the cluster time in microseconds, just
// before the mutation is proposed. The timestamp was the start of the turn in which the first write
// arrived, and so may precede the sending of any of the writes. A restore to a moment in between
// would include them. The records keep their timetags.
func (w *Writer) Seal(now int64) {
	w.Current.Timestamp = max(w.Current.Timestamp, now)
	w.lastTimestamp = max(w.lastTimestamp, w.Current.Timestamp)
}
