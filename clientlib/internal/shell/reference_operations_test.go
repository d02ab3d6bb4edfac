package shell_test

import (
	"reflect"
	"strings"
	"testing"

	"pegasus/clientlib"
	"pegasus/clientlib/internal/shell"
	"pegasus/conf/reference"
	"pegasus/netcore/proto"
)

// operation describes a data RPC, with the methods of clientlib.Table and the shell commands that
// use it.
type operation struct{ methods, commands, effect string }

var operations = map[proto.Code]operation{
	proto.CodePut:    {"Set SetTTL SetUntil", "set", "Writes one record, with an optional expiry."},
	proto.CodeGet:    {"Get Exist BatchGet", "get exist", "Reads one record. An empty value differs from a missing record."},
	proto.CodeRemove: {"Del", "del", "Deletes one record. A missing record is no error."},
	proto.CodeTTL:    {"TTL", "ttl", "Seconds that a record has left: -1 if it does not expire."},
	proto.CodeMultiPut: {"MultiSet MultiSetOpt MultiSetUntil", "multi_set",
		"Writes records of one hash key atomically, all with the same expiry."},
	proto.CodeMultiRemove: {"MultiDel DelRange DelRangeOpt", "multi_del multi_del_range",
		"Deletes records of one hash key atomically. A range is deleted in batches, so not atomically."},
	proto.CodeMultiGet: {"MultiGet MultiGetOpt MultiGetRange MultiGetRangeOpt MultiGetSortKeys", "multi_get multi_get_range multi_get_sortkeys",
		"Reads records of one hash key, by sort keys or by range, in either direction, with an optional filter. " +
			"The reply says whether a limit cut it short; the Go client's default is 100 records."},
	proto.CodeBatchGet:     {"", "", "Reads records of several hash keys in one partition. The Go client pipelines gets instead."},
	proto.CodeSortkeyCount: {"SortKeyCount", "count", "Counts the records of a hash key: -1 if the time limit ended the count."},
	proto.CodeIncr: {"Incr IncrTTL", "incr",
		"Adds to a signed 64-bit decimal number atomically, or to 0 if the record is missing, and returns the sum."},
	proto.CodeCheckAndSet: {"CheckAndSet", "check_and_set",
		"Writes one record if a record of the same hash key meets a condition, atomically. A failed check is no error."},
	proto.CodeCheckAndMutate: {"CheckAndMutate", "check_and_mutate", "The same with any number of writes and deletes under that hash key."},
	proto.CodeGetScanner: {"GetScanner GetUnorderedScanners GetOrderedScanner ResumeScanner", "hash_scan full_scan",
		"Starts a scan of a hash key or a partition, and returns the first batch."},
	proto.CodeScan:         {"", "", "Returns the next batch of a scan."},
	proto.CodeClearScanner: {"", "", "Ends a scan early."},
	proto.CodeDuplicate:    {"", "", "Applies writes of another cluster; the newer write of a key wins."},
	proto.CodeBulkLoad:     {"", "", "Part of a bulk load; applications do not send it."},
}

func TestReferenceOfDataOperations(t *testing.T) {
	var s reference.Section
	s.Table("RPC", "Go client", "shell", "effect")
	tree := shell.CommandTree(true)
	for c := proto.CodeUnknown + 1; c.String() != ""; c++ {
		name, isData := strings.CutPrefix(c.String(), "RPC_RRDB_RRDB_")
		if !isData {
			continue
		}
		op, described := operations[c]
		if !described {
			t.Errorf("%v is not described in operations_test.go", c)
		}
		var methods, commands []string
		for _, m := range strings.Fields(op.methods) {
			if _, ok := reflect.TypeFor[*clientlib.Table]().MethodByName(m); !ok {
				t.Errorf("clientlib.Table has no method %s", m)
			}
			methods = append(methods, reference.Code(m))
		}
		for _, word := range strings.Fields(op.commands) {
			if found, _, _ := tree.Find([]string{word}); found == tree {
				t.Errorf("the shell has no command %s", word)
			}
			commands = append(commands, reference.Code(word))
		}
		s.Row(reference.Code(name), strings.Join(methods, ", "), strings.Join(commands, ", "), op.effect)
	}
	s.Check(t, "operations.md")
}
