/* The fields that identify a version of a needle, and their hash (needle/FORMAT.md). Internal to the engine; any thread.
 *
 * A *version* is one record or tombstone of a key. Replicas compare versions by these fields, without reading the data, and a
 * replica's digest is the sum of the hashes of its live versions (store_replica.h). */
#ifndef DFS_VOLUME_ENGINE_RECORDS_VERSION_ID_H
#define DFS_VOLUME_ENGINE_RECORDS_VERSION_ID_H

#include <stdint.h>

#include "needle/idx.h"
#include "net/sys/rand.h"
#include "volume/engine/store_replica.h"

struct volume_gen;

struct version_id {
    uint64_t key;
    uint64_t time_ns; /* 0 in volumes of versions 1 and 2 */
    uint32_t cookie, size, checksum;
};

/* Returns the hash that the version adds to a replica's digest. A record from before inherited_ns was written by SeaweedFS, whose
 * replicas differ slightly in time and may differ in the record's size. Its hash therefore rounds the time and omits the size. */
static inline uint64_t version_hash(const struct version_id *id, uint64_t inherited_ns)
{
    bool inherited = id->time_ns < inherited_ns;
    uint64_t h = rand_mix64(id->key);

    h = rand_mix64(h ^ ((uint64_t)id->cookie << 32 | (inherited ? 0 : id->size)));
    h = rand_mix64(h ^ id->checksum);
    return rand_mix64(h ^ (inherited ? digest_coarse_time(id->time_ns) : id->time_ns));
}

static inline struct version_id version_id_of(uint8_t version, const struct needle *n)
{
    return (struct version_id){n->key, version == NEEDLE_V3 ? n->append_at_ns : 0, n->cookie, n->body_bytes, n->checksum};
}

/* Reads the header and trailer of records, and coalesces reads of small adjacent ones. Initialize it to zero, and set gen. */
struct version_reader {
    const struct volume_gen *gen;
    uint64_t read_bytes; /* the bytes read from the disk so far */
    bool salvages;       /* an unreadable page gives filler bytes instead of an error: volume_gen_salvage() */

    /* private */
    uint8_t *window;
    uint64_t window_pos, window_end, last_end;
};
/* Reads the version of an index entry: key and size come from the entry, and the other fields from the record, unverified. A
 * tombstone has size 0, and time 0 if its entry has no offset. Blocks. DFS_EIO, also for a corrupt stub; DFS_ECORRUPT: the record
 * lies outside the file. */
int version_read(struct version_reader *r, const struct idx_row *row, struct version_id *out);
void version_reader_release(struct version_reader *r);

#endif
