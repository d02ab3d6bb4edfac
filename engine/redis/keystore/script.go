package keystore

import "pegasus/engine"

// A script is a record with markScript and its SHA-1 as the sort key. It belongs to no Redis key.

// Script returns the record of a script under the transaction's hash key.
func (w *Tx) Script(sha []byte) (v engine.Value, exist bool) {
	return w.get(w.raw([]byte(markScript), sha))
}

// PutScript stores a script with an expiry as records have it.
func (w *Tx) PutScript(sha, source []byte, expire uint32) {
	w.put(w.raw([]byte(markScript), sha), source, expire)
}

// RemoveScripts deletes all scripts, but no library.
func (w *Tx) RemoveScripts() {
	w.removeRange(keyRange{w.raw([]byte(markScript)), w.raw([]byte(markLibraries))})
}
