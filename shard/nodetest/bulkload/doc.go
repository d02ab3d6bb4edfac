// Package bulkload tests how a replica server fetches, checks and ingests the files of a bulk load,
// also after an attempt that failed.
package bulkload
