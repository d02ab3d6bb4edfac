// The rules of the compaction filter that the summaries of files apply too.
#pragma once

#include <rocksdb/slice.h>

#include <cstdint>

namespace pegasus {

// The hash that assigns a raw key to a partition. part is its hash_key_part, which is not 0.
uint64_t partition_hash(const rocksdb::Slice &key, size_t part);

// The time from which a stored value counts as expired for compactions, in seconds since
// epoch_offset; 0: never.
uint32_t drop_time(uint32_t data_version, const rocksdb::Slice &value, bool *tombstone);

} // namespace pegasus
