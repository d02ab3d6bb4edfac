package keystore

// MaxItem returns the largest Item.Size that commands can give a key of a type, on servers that
// accept writes of maxWrite bytes. Only a string can grow over several writes.
func MaxItem(of Kind, maxWrite int) int {
	if of == KindString {
		return max(MaxChunked, maxWrite)
	}
	return maxWrite
}
