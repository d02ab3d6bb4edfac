// Settings that depend on the linked version of RocksDB.

#include <rocksdb/version.h>

#include "shim_internal.hh"

#define AT_LEAST(major, minor, patch) \
    (ROCKSDB_MAJOR * 1000000 + ROCKSDB_MINOR * 1000 + ROCKSDB_PATCH >= (major)*1000000 + (minor)*1000 + (patch))

#if AT_LEAST(8, 1, 0) && !AT_LEAST(8, 3, 3)
#error "RocksDB 8.1.0 to 8.3.2 loses records in compactions after a failed read (its pull request 11782): use another version"
#endif

extern "C" const char *pg_rocksdb_version(void)
{
    static const std::string version = rocksdb::GetRocksVersionAsString();
    return version.c_str();
}

// Larger partitions mean fewer lookups. But until 9.6 the size applies only to index partitions.
// The matching filter partition grows with it, to many times that size if the filter has both whole
// keys and hash keys.
extern "C" uint64_t pg_metadata_block(void)
{
    return AT_LEAST(9, 6, 0) ? 16 << 10 : 4 << 10;
}

rocksdb::Status pegasus::enable_file_deletions(rocksdb::DB *db)
{
    prefetch_listing(*db->GetFileSystem(), db->GetName());
#if AT_LEAST(9, 0, 0)
    rocksdb::Status s = db->EnableFileDeletions();
#else
    rocksdb::Status s = db->EnableFileDeletions(/* force */ false);
#endif
    discard_prefetched();
    return s;
}
