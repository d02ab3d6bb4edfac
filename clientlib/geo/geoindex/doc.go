// Package geoindex keeps records with coordinates in one table and an index of their S2 cells in
// another, laid out as the geo library of Apache Pegasus does. Package geo and the port for clients
// of Redis both use it; it knows no connections, and sends its requests through a Store.
//
// Two tables cannot be written atomically, so one of them decides: a point is where its record
// says. An entry of the index only tells a search to look at a record. Three rules make searches
// exact, whatever writers do and wherever they stop:
//
//  1. A record has its entry. A writer holds the entries of the old and the new position before it
//     changes the record, and changes it only if it is still the old one. Holds are counted in a
//     mark beside the entry. The last writer to let go makes the entry agree with the record,
//     provided that the mark has not changed since before it read the record.
//  2. A search reads the record of each entry, and believes the record.
//  3. The mark of a removed entry stays for longer than a search takes, and a search reads marks
//     after entries. So a point cannot slip from a cell that is yet to be read into one that was.
//
// A writer that dies leaves its holds, which expire, and at worst an entry too many.
package geoindex
