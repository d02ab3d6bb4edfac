package keystore

// ReadAll calls visit with each piece of a key until it returns false. visit must not keep the
// pieces, so the records that Read has read ahead do not count towards MaxReadBytes.
func (w *Tx) ReadAll(name []byte, visit func(*Piece) bool) error {
	const recordOverhead = 16
	for at := (Position{}); ; {
		bytes, kept := w.bytes, w.kept
		p, next, err := w.Read(name, at)
		if err != nil {
			return err
		}
		for i := range p.Items {
			bytes += len(name) + p.Items[i].Size() + recordOverhead
		}
		w.bytes, w.kept, at = bytes, kept+len(p.Items), next
		if !visit(&p) || p.Last || w.Stopped() {
			return nil
		}
	}
}
