/* The hash of one volume in a heartbeat. */
#include "net/cluster/heartbeat_digest.h"

#include "needle/check.h"
#include "net/sys/rand.h"

uint64_t heartbeat_digest(const MasterPb__VolumeInformationMessage *v)
{
    const uint64_t words[] = {
        (uint64_t)v->id << 32 | v->disk_id,
        v->size ^ v->coded_size << 20,
        v->file_count,
        v->delete_count,
        v->deleted_byte_count,
        (uint64_t)v->modified_at_second,
        (uint64_t)v->replica_placement << 32 | v->ttl,
        (uint64_t)v->version << 32 | v->compact_revision,
        (v->read_only ? 1u : 0u) | (v->read_only_can_delete ? 2u : 0u),
    };
    uint64_t h = 0;

    for (const char *c = v->collection; *c != '\0'; c++)
        h = rand_mix64(h ^ (uint8_t)*c);
    for (size_t i = 0; i < ARRAY_LEN(words); i++)
        h = rand_mix64(h ^ words[i]);
    return h;
}
