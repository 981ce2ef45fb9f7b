/* The server's interface to the fair queues in front of the disks (base/disk_queue.h), and to the load that each tenant puts on
 * them.
 *
 * When a disk is busy, uncached reads and uploads wait in those queues, and the tenants get equal shares of the disk.  A *tenant*
 * is a source of load, such as a bucket or a virtual disk.  A request belongs to the tenant that it names, or else to the
 * collection of its volume.  Times are those of clock_mono_ms(). */
#ifndef DFS_VOLUME_ENGINE_STORE_TENANTS_H
#define DFS_VOLUME_ENGINE_STORE_TENANTS_H

#include "net/load/tenant_load.h"

struct store;

/* Returns a second id under which the tenant queues the reads of requests that have already begun: the later pieces of a response,
 * and the reads that a write needs.  Their clients cannot be kept waiting with interim (1xx) responses.  These reads alternate with
 * the tenant's new requests, so that neither kind can starve the other. */
static inline uint64_t tenant_id_of_begun(uint64_t tenant)
{
    return tenant + 1;
}

/* Returns the directory's counters of load by tenant, which live as long as the store.  Any thread. */
struct tenant_load *store_tenant_load(struct store *s, uint32_t dir_index);
/* Adds `counts` to the tenant's counters in the volume's directory, if the volume is here.  A NULL tenant means the volume's
 * collection.  Call it on an event loop. */
void store_count_load(struct store *s, uint32_t volume_id, const char *tenant, const struct tenant_counts *counts, uint64_t now_ms);

/* Makes background work wait for its tenant's turn, and charges the tenant `bytes`.  The tenant gets at least one share of the disk
 * for each `parts` that all others get together.  This calls disk_queue_pass() on the read and upload queues of all directories
 * that share this directory's disk.  Blocks. */
void store_wait_for_turn(struct store *s, uint32_t dir_index, const char *tenant, uint64_t bytes, uint32_t parts);
/* Returns whether requests are waiting in the queues of that directory.  Any thread. */
bool store_has_backlog(struct store *s, uint32_t dir_index);

/* Returns whether a write to the volume, which has waited since began_ms, has come closer to its end since since_ms.  That tells a
 * busy disk from one that hangs.  Call it on an event loop. */
bool store_writes_are_moving(struct store *s, uint32_t volume_id, uint64_t began_ms, uint64_t since_ms);
/* Returns whether this server has the volume in its optional SSD directory for journals (-journalDir).  On an event loop. */
bool store_is_in_journal_dir(struct store *s, uint32_t volume_id);

#endif
