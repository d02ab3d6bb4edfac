// Snapshots, implemented in shim_iter.cc. The rules of shim.h apply.
#ifndef PEGASUS_ENGINE_ROCKS_SHIM_SNAPSHOT_H
#define PEGASUS_ENGINE_ROCKS_SHIM_SNAPSHOT_H

#include "shim.h"

#ifdef __cplusplus
extern "C" {
#endif

// A snapshot is used by one thread at a time, and is freed after its iterators and before its store.
pg_snapshot *pg_snapshot_new(pg_store *s, pg_status *st);
void pg_snapshot_free(pg_snapshot *snapshot);

// As pg_iter_new.
pg_iter *pg_snapshot_iter(pg_snapshot *snapshot, const char *lower, size_t lower_len, const char *upper, size_t upper_len,
                          int flags, uint32_t now, pg_status *st);

#ifdef __cplusplus
}
#endif
#endif
