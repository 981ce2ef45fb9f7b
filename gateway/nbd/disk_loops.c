/* One list of claims under a lock.  It is searched when a client connects, never for a request. */
#include "gateway/nbd/disk_loops.h"

#include <string.h>

#include "needle/check.h"

void disk_loops_init(struct disk_loops *d, uint32_t count)
{
    CHECK(count >= 1 && count <= DISK_LOOPS_MAX);
    *d = (struct disk_loops){.count = count};
    pthread_mutex_init(&d->lock, NULL);
}

void disk_loops_release(struct disk_loops *d)
{
    CHECK(LIST_EMPTY(&d->claims));
    pthread_mutex_destroy(&d->lock);
}

static void list_locked(struct disk_loops *d, struct loop_claim *claim, const char *name, uint32_t loop)
{
    CHECK(claim->name == NULL && loop < d->count);
    claim->name = name;
    claim->loop = loop;
    LIST_INSERT_HEAD(&d->claims, claim, entry);
}

/* The first loop has other work too, so it comes last among equals. */
static uint32_t loop_for_locked(const struct disk_loops *d, const char *name)
{
    uint32_t claims[DISK_LOOPS_MAX] = {0}, best = 0;
    const struct loop_claim *claim;

    LIST_FOREACH (claim, &d->claims, entry) {
        if (strcmp(claim->name, name) == 0)
            return claim->loop;
        claims[claim->loop]++;
    }
    for (uint32_t i = 1; i < d->count; i++)
        if (claims[i] <= claims[best])
            best = i;
    return best;
}

uint32_t disk_loops_choose(struct disk_loops *d, struct loop_claim *claim, const char *name)
{
    pthread_mutex_lock(&d->lock);
    uint32_t loop = loop_for_locked(d, name);
    list_locked(d, claim, name, loop);
    pthread_mutex_unlock(&d->lock);
    return loop;
}

void disk_loops_claim(struct disk_loops *d, struct loop_claim *claim, const char *name, uint32_t loop)
{
    pthread_mutex_lock(&d->lock);
    CHECK(strchr(name, '@') != NULL || loop_for_locked(d, name) == loop);
    list_locked(d, claim, name, loop);
    pthread_mutex_unlock(&d->lock);
}

void disk_loops_unclaim(struct disk_loops *d, struct loop_claim *claim)
{
    if (claim->name == NULL)
        return;
    pthread_mutex_lock(&d->lock);
    LIST_REMOVE(claim, entry);
    claim->name = NULL;
    pthread_mutex_unlock(&d->lock);
}

bool disk_loops_have_disk(struct disk_loops *d, uint64_t id)
{
    const struct loop_claim *claim;
    bool is_found = false;

    pthread_mutex_lock(&d->lock);
    LIST_FOREACH (claim, &d->claims, entry)
        is_found |= id != 0 && claim->disk_id == id;
    pthread_mutex_unlock(&d->lock);
    return is_found;
}

bool disk_loops_is_full(struct disk_loops *d, uint64_t id)
{
    const struct loop_claim *claim;
    bool is_found = false;

    pthread_mutex_lock(&d->lock);
    LIST_FOREACH (claim, &d->claims, entry)
        is_found |= claim->disk_id == id && claim->is_full;
    pthread_mutex_unlock(&d->lock);
    return is_found;
}
