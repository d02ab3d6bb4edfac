package server

import (
	"fmt"

	"pegasus/netcore/jsonanswer"
)

func Failure(format string, args ...any) string {
	return Pretty(map[string]string{"error": fmt.Sprintf(format, args...)})
}

// Pretty is how Apache Pegasus prints the answers of commands: keys in order, two blanks.
func Pretty(v any) string {
	text, err := jsonanswer.MarshalForTerminal(v, "  ")
	if err != nil {
		return fmt.Sprintf("{\n  \"error\": %q\n}", err)
	}
	return string(text)
}
