// Ingestion of bulk load files into a store.

#include <rocksdb/options.h>

#include <cstring>

#include "shim_internal.hh"

// As in db/c.cc.
struct rocksdb_options_t {
    rocksdb::Options rep;
};

extern "C" {

void pg_options_prefix(void *opts) { static_cast<rocksdb_options_t *>(opts)->rep.prefix_extractor = pegasus::new_hash_key_transform(); }

void pg_ingest(pg_store *s, const char *paths, size_t len, pg_status *st)
{
    pegasus::guarded(st, [&] {
        std::vector<std::string> files;
        for (const char *at = paths; at < paths + len; at += std::strlen(at) + 1) {
            files.emplace_back(at);
        }
        rocksdb::IngestExternalFileOptions o;
        o.move_files = true;
        // Until 8.0 the default modifies the files, which have other hard links.
        o.write_global_seqno = false;
        // Such a flush would block all writes and wait for the listener, which itself writes.
        o.allow_blocking_flush = false;
        pegasus::DeadRanges::Write write(s->dead);
        pegasus::set_status(st, s->db->IngestExternalFile(s->data, files, o));
        return 0;
    });
}

} // extern "C"
