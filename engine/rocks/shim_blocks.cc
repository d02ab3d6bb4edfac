// A large value gets a block of its own, so that reads of its neighbours do not decompress it.
//
// RocksDB closes a block before a record that does not fit only if the block is nearly full.
// Rejected: block_size_deviation=99, which closes it before every such record. Blocks of ordinary
// records would then be smaller, and compress worse.

#include <rocksdb/flush_block_policy.h>
#include <rocksdb/table.h>

#include <memory>
#include <utility>

#include "shim_blocks.h"

// The handle of RocksDB's C API; db/c.cc defines it so.
struct rocksdb_block_based_table_options_t {
    rocksdb::BlockBasedTableOptions rep;
};

namespace {

constexpr size_t large_value = 16 << 10;

class SeparateLarge : public rocksdb::FlushBlockPolicy
{
public:
    explicit SeparateLarge(rocksdb::FlushBlockPolicy *by_size) : _by_size(by_size) {}

    // Only the first record finds an empty block, which must not be closed.
    bool Update(const rocksdb::Slice &key, const rocksdb::Slice &value) override
    {
        const bool first = std::exchange(_first, false);
        return _by_size->Update(key, value) || (!first && value.size() >= large_value);
    }

private:
    const std::unique_ptr<rocksdb::FlushBlockPolicy> _by_size;
    bool _first = true;
};

// It keeps the name of its base, because other programs read the options file of a store.
class Factory : public rocksdb::FlushBlockBySizePolicyFactory
{
public:
    rocksdb::FlushBlockPolicy *NewFlushBlockPolicy(const rocksdb::BlockBasedTableOptions &options,
                                                   const rocksdb::BlockBuilder &block) const override
    {
        return new SeparateLarge(FlushBlockBySizePolicyFactory::NewFlushBlockPolicy(options, block));
    }
};

} // namespace

extern "C" void pg_tables_separate_large(void *tables)
{
    static_cast<rocksdb_block_based_table_options_t *>(tables)->rep.flush_block_policy_factory = std::make_shared<Factory>();
}

extern "C" void pg_tables_pin_dictionaries(void *tables)
{
    static_cast<rocksdb_block_based_table_options_t *>(tables)->rep.metadata_cache_options.unpartitioned_pinning =
        rocksdb::PinningTier::kAll;
}
