package rediskey_test

import (
	"fmt"

	"pegasus/clientlib"
	"pegasus/clientlib/rediskey"
)

func ExampleOfChange() {
	const layout = "single" // table.RedisLayout()
	for _, change := range []*clientlib.Change{
		{HashKey: []byte("db"), SortKey: []byte("\x00{\x00\x06user:9name"), Value: []byte("Ann")},
		{HashKey: []byte("db"), SortKey: []byte("\x00{\x00\x06user:9\x00h"), Value: []byte("hash")},
		{HashKey: []byte("db"), SortKey: []byte("\x00{\x00\x04text"), Deleted: true},
		{HashKey: []byte("db"), SortKey: []byte("\x00{\x00\x04text\x00e"), Deleted: true},
		{HashKey: []byte("user:9"), SortKey: []byte("name")},
	} {
		r := rediskey.OfChange(layout, change)
		fmt.Printf("%s %q %q %q\n", r.Kind, r.Key, r.Element, r.Type)
	}
	// Output:
	// element "user:9" "name" ""
	// head "user:9" "" "hash"
	// string "text" "" "none"
	// internal "text" "" ""
	// native "" "" ""
}
