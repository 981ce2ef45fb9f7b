/* Compares the free slots of the store with the claims of the running calls. */
#include "volume/base/keyless_slots.h"

#include <pthread.h>
#include <stdlib.h>

#include "needle/err.h"
#include "net/cluster/gateway_slots.h"
#include "volume/engine/store.h"

/* A process has one store. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static LIST_HEAD(, slot_claim) claims;
static uint32_t most_blob_volumes; /* at any unmount */

static bool is_here(struct store *store, uint32_t volume_id)
{
    struct volume_info info;

    return store_volume_info(store, volume_id, &info);
}

static int count_blob_volumes(struct store *store, uint32_t *out)
{
    struct volume_info *all = NULL;
    uint32_t count = 0;
    int rc = store_snapshot(store, &all, &count);

    *out = 0;
    for (uint32_t i = 0; rc == 0 && i < count; i++)
        *out += all[i].role == COLLECTION_USER;
    free(all);
    return rc;
}

static bool has_free_slot(struct store *store, uint32_t claimed)
{
    uint64_t slots = 0, free_slots = 0;

    for (uint32_t i = 0; i < store_location_count(store); i++) {
        struct location_info dir;

        store_location_info(store, i, &dir);
        if (disk_type_is_journal(store_disk_type(store, i)))
            continue;
        slots += (uint64_t)dir.volumes + dir.free_slots;
        free_slots += dir.free_slots;
    }
    uint64_t kept = gateway_slots(slots, store_knows_gateway_collections(store));

    return kept == 0 || free_slots > kept + claimed;
}

static bool may_claim_locked(struct store *store, const struct slot_claim *claim)
{
    uint32_t claimed = 0, blob_volumes;

    for (const struct slot_claim *other = LIST_FIRST(&claims); other != NULL; other = LIST_NEXT(other, entry))
        claimed += other != claim && !is_here(store, other->volume_id);
    if (is_here(store, claim->volume_id) || has_free_slot(store, claimed))
        return true;
    return claim->is_mount && count_blob_volumes(store, &blob_volumes) == 0 && blob_volumes + claimed < most_blob_volumes;
}

int keyless_slot_claim(struct rpc *c, struct store *store, struct slot_claim *claim)
{
    if (!c->is_keyless)
        return 0;
    pthread_mutex_lock(&lock);
    bool may_claim = may_claim_locked(store, claim);

    if (may_claim && !claim->is_held)
        LIST_INSERT_HEAD(&claims, claim, entry);
    claim->is_held |= may_claim;
    pthread_mutex_unlock(&lock);
    if (may_claim)
        return 0;
    return rpc_fail(c, DFS_ENOSPC,
                    "no space left: no slot is free, apart from any that are kept for S3, file systems and virtual disks");
}

void keyless_slot_release(struct slot_claim *claim)
{
    if (!claim->is_held)
        return;
    pthread_mutex_lock(&lock);
    LIST_REMOVE(claim, entry);
    claim->is_held = false;
    pthread_mutex_unlock(&lock);
}

void keyless_slot_note_unmount(struct store *store)
{
    uint32_t count;

    pthread_mutex_lock(&lock);
    if (count_blob_volumes(store, &count) == 0 && count > most_blob_volumes)
        most_blob_volumes = count;
    pthread_mutex_unlock(&lock);
}
