// The layout of the blocks of table files. See shim.h for the rules.
#ifndef PEGASUS_ENGINE_ROCKS_SHIM_BLOCKS_H
#define PEGASUS_ENGINE_ROCKS_SHIM_BLOCKS_H

#ifdef __cplusplus
extern "C" {
#endif

// Gives each large value a block of its own. tables is a rocksdb_block_based_table_options_t *.
void pg_tables_separate_large(void *tables);

// Keeps each file's compression dictionary in the block cache, and its index and filter if they are
// not partitioned, as in files of Apache Pegasus.
void pg_tables_pin_dictionaries(void *tables);

#ifdef __cplusplus
}
#endif
#endif
