// Package wholekey moves Redis keys as wholes, for tools that otherwise see only records.
//
// An Assembler turns the records of a table, an export or a backup into keys, in any layout.
// A Sorter puts records in the order that it needs, and ScanPartition feeds it from a table that
// clients are writing. A Writer stores keys in a table of any layout. All of them use a bounded
// amount of memory, and temporary files beyond that.
//
// It does not know how the records of a key are encoded: package keystore reads and writes them. It
// knows neither file formats nor the shell.
package wholekey
