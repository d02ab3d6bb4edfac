package transfer

// Refusal returns the complete reply to an unauthorized peer, whatever it has requested.
func Refusal(text string) []byte {
	text = text[:min(len(text), maxErrorText)]
	h := header{kind: kindError, code: codeProtocol, length: len(text), sum: sumOf([]byte(text))}
	out := make([]byte, headerLen, headerLen+len(text))
	h.put(out)
	return append(out, text...)
}
