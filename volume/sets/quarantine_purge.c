/* Decides which quarantined replicas are removed, the oldest first. */
#include "volume/sets/quarantine_purge.h"

#include <stdlib.h>

#include "net/clock/cluster_clock.h"
#include "net/cluster/space_policy.h"
#include "net/sys/clock.h"
#include "volume/engine/store_quarantine.h"
#include "volume/engine/store_space.h"

#define PURGE_EVERY_S        600u
#define PURGES_PER_RETENTION 10u
/* While there are redundant replicas: how often the free space is examined, and how often what keeps them. */
#define SPACE_LOOK_MS        250u
#define REDUNDANT_LOOK_MS    clock_interval_ms(5000u)

/* The quarantined files may be the best remaining data until the replica that replaces them is complete. */
static bool is_still_needed(struct replica_table *t, uint32_t volume_id)
{
    pthread_mutex_lock(&t->lock);
    const struct local_replica *replica = replica_table_find(t, volume_id);
    bool needed = replica != NULL && !replica->deleted && members_ours(replica->set) != NOT_OURS &&
                  (replica->partial || replica->stepped_down);
    pthread_mutex_unlock(&t->lock);
    return needed;
}

/* The replicas that made it redundant may have been lost since.  If no leader knows, it goes only from a full disk. */
static bool may_go_early(const struct quarantine_purge *p, const struct quarantined *q)
{
    struct replica_table *t = p->table;
    struct location_info l;

    if (!p->yields_space || !q->is_redundant)
        return false;
    store_location_info(t->store, q->dir_index, &l);
    pthread_mutex_lock(&t->lock);
    bool may = l.low_space || (t->unavailable.is_complete && clock_mono_ms() < atomic_load(&t->lease_until_ms));

    for (uint32_t i = 0; i < t->unavailable.count; i++)
        may &= t->unavailable.ids[i] != q->volume_id;
    pthread_mutex_unlock(&t->lock);
    return may;
}

/* Removing a redundant replica costs less than anything else that frees space, so the trash does not count as room. */
static bool needs_space(struct store *store, uint32_t dir_index)
{
    struct dir_room room = store_dir_room(store, dir_index);
    struct space_state space = {.room_bytes = room.free_bytes, .capacity_bytes = room.capacity_bytes};

    return room.capacity_bytes != 0 && (room.free_bytes < room.requested_bytes || space_level_of(space) >= SPACE_SHORT);
}

static bool is_due(const struct quarantine_purge *p)
{
    struct store *store = p->table->store;

    for (uint32_t dir = 0; p->has_redundant && dir < store_location_count(store); dir++) {
        struct location_info l;

        store_location_info(store, dir, &l);
        if (l.redundant_bytes > 0 && needs_space(store, dir))
            return true;
    }
    return clock_mono_ms() >= p->due_ms;
}

static int oldest_first(const void *a, const void *b)
{
    const struct quarantined *x = a, *y = b;

    return (x->since_s > y->since_s) - (x->since_s < y->since_s);
}

/* Removes the replica if it is due, and otherwise adds it to `left`. */
static void visit(struct quarantine_purge *p, const struct quarantined *q, struct quarantine_usage *left)
{
    struct store *store = p->table->store;
    bool is_needed = is_still_needed(p->table, q->volume_id);
    bool is_releasable = !is_needed && may_go_early(p, q);
    bool has_expired = !is_needed && cluster_clock_expiry_s() > q->since_s + p->quarantine_s;

    if (has_expired || (is_releasable && needs_space(store, q->dir_index))) {
        int rc = store_remove_quarantined(store, q);

        store_refresh_space(store, q->dir_index);
        if (rc == 0)
            return;
        is_releasable = false;
    }
    p->has_redundant |= p->yields_space && q->is_redundant;
    left->bytes += q->disk_bytes;
    if (is_releasable)
        left->redundant_bytes += q->disk_bytes;
}

void quarantine_purge_run(struct quarantine_purge *p)
{
    struct quarantine_usage left[STORE_LOCATIONS_MAX] = {0};
    struct store *store = p->table->store;
    struct quarantined *all;
    uint32_t count;

    if (!is_due(p))
        return;
    p->due_ms = clock_mono_ms() + 1000 * min_u64(PURGE_EVERY_S, 1 + p->quarantine_s / PURGES_PER_RETENTION);
    if (store_list_quarantined(store, &all, &count) != 0)
        return;
    if (count > 1)
        qsort(all, count, sizeof *all, oldest_first);
    p->has_redundant = false;
    for (uint32_t i = 0; i < count; i++) {
        if (!p->has_run) /* a crash may have left only some files renamed */
            (void)store_quarantine_leftovers(store, all[i].volume_id);
        visit(p, &all[i], &left[all[i].dir_index]);
    }
    free(all);
    for (uint32_t dir = 0; dir < store_location_count(store); dir++)
        store_note_quarantine(store, dir, left[dir]);
    p->has_run = true;
    if (p->has_redundant)
        p->due_ms = min_u64(p->due_ms, clock_mono_ms() + REDUNDANT_LOOK_MS);
}

uint64_t quarantine_purge_pause_ms(const struct quarantine_purge *p)
{
    uint64_t left_ms = p->due_ms - min_u64(p->due_ms, clock_mono_ms());

    return p->has_redundant ? SPACE_LOOK_MS : max_u64(left_ms, SPACE_LOOK_MS);
}
