/* What the server needs of the queues before the disks (disk_queue.h), and the load that each tenant puts on them.
 * Times are those of clock_mono_ms(). */
#ifndef DFS_VOLUME_ENGINE_STORE_TENANTS_H
#define DFS_VOLUME_ENGINE_STORE_TENANTS_H

#include "net/load/tenant_load.h"

struct store;

/* The id under which a tenant's reads queue if they cannot send interim responses: the later pieces of a response, and
 * the reads that a write needs.  They alternate with its new requests, so that neither kind can starve the other. */
static inline uint64_t tenant_id_of_begun(uint64_t tenant)
{
    return tenant + 1;
}

/* The counters of that directory, which live as long as the store.  Any thread. */
struct tenant_load *store_tenant_load(struct store *s, uint32_t dir_index);
/* Adds to the counters of the volume's directory, if the volume is here.  tenant NULL: its collection.  Loop thread. */
void store_count_load(struct store *s, uint32_t volume_id, const char *tenant, const struct tenant_counts *counts, uint64_t now_ms);

/* disk_queue_pass() for the reads and writes of all directories on that directory's disk.  Blocks. */
void store_wait_for_turn(struct store *s, uint32_t dir_index, const char *tenant, uint64_t bytes, uint32_t parts);
/* Whether requests wait for their turns in that directory.  Any thread. */
bool store_has_backlog(struct store *s, uint32_t dir_index);

/* Whether a write to that volume, which has waited from began_ms on, has come closer to its end since since_ms, because
 * the disk works.  Loop thread. */
bool store_writes_are_moving(struct store *s, uint32_t volume_id, uint64_t began_ms, uint64_t since_ms);
/* Whether the volume is here, and in the journal directory.  Loop thread. */
bool store_is_in_journal_dir(struct store *s, uint32_t volume_id);

#endif
