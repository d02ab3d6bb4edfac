// The summaries of table files; see summary.go. The rules of shim.h apply.
#ifndef PEGASUS_ENGINE_ROCKS_SHIM_SUMMARY_H
#define PEGASUS_ENGINE_ROCKS_SHIM_SUMMARY_H

#include "shim.h"

#ifdef __cplusplus
extern "C" {
#endif

enum { PG_SUMMARY_SAMPLES = 64, PG_SUMMARY_KEYS = 128 };

// reclaim.Summary as a table file stores it, little endian. Another layout needs another property.
typedef struct {
	uint64_t deletions;
	uint32_t typical_bytes;
	uint32_t keys;
	uint32_t expire[PG_SUMMARY_SAMPLES];
	uint16_t partition[PG_SUMMARY_SAMPLES];
	uint32_t key[PG_SUMMARY_KEYS];
} pg_summary;

typedef struct {
	uint64_t number;
	uint64_t raw_bytes;
	uint64_t entries;
	char codec[16];
	pg_summary summary; // without one, only deletions is set
} pg_file;

// The inputs of the compaction filter.
typedef struct {
	uint32_t now;
	int32_t partition_version;
	int32_t partition_index;
} pg_filter_settings;

// Has the files of a column family summarized. opts is a rocksdb_options_t *.
void pg_options_summaries(void *opts, const pg_state *state);
// Describes the files of the records, from memory. Returns their number, which may exceed cap.
size_t pg_files(pg_store *s, pg_file *files, size_t cap, pg_status *st);
pg_filter_settings pg_state_filter(const pg_state *s);

#ifdef __cplusplus
}
#endif
#endif
