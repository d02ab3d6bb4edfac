// Package redact removes keys, values and credentials from text that is to leave the operator's
// hands. It relies on a convention of this project: messages show user data only in quotes.
package redact

import "regexp"

// Mask replaces a removed secret.
const Mask = "[redacted]"

var (
	// A quotation may lack its end, because long messages are clipped. RocksDB uses single quotes.
	doubleQuoted = regexp.MustCompile(`(?s)"(?:[^"\\]|\\.)*(?:"|\\?$)`)
	singleQuoted = regexp.MustCompile(`(?s)(^|[^\pL\pN])'.*('|$)`)
	// RocksDB also prints keys in hexadecimal.
	hexadecimal = regexp.MustCompile(`\b(?:0x)?[0-9A-Fa-f]{8,}\b`)
	userInfo    = regexp.MustCompile(`://[^/\s]*@`)
	query       = regexp.MustCompile(`(://[^\s?]*)\?[^\s"]*`)
)

// Text removes quotations, long hexadecimal numbers and the credentials in URLs from a message.
func Text(s string) string {
	s = doubleQuoted.ReplaceAllLiteralString(s, Mask)
	s = singleQuoted.ReplaceAllString(s, "${1}"+Mask)
	return URLs(hexadecimal.ReplaceAllLiteralString(s, Mask))
}

// URLs removes the user information and the query from all URLs in a text.
func URLs(s string) string {
	s = userInfo.ReplaceAllLiteralString(s, "://"+Mask+"@")
	return query.ReplaceAllString(s, "${1}?"+Mask)
}
