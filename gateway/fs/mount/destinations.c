/* Keeps the destinations in a list that begins with the base. */
#include "gateway/fs/mount/destinations.h"

#include <stdio.h>
#include <stdlib.h>

#include "gateway/fs/mount/pace.h"

static void init(struct destination *d, const char *collection)
{
    *d = (struct destination){0};
    snprintf(d->collection, sizeof d->collection, "%s", collection);
    TAILQ_INIT(&d->throttled);
    TAILQ_INIT(&d->queued_writes);
}

void destinations_init(struct mount *m)
{
    init(&m->base, "");
}

void destinations_release(struct mount *m)
{
    while (m->base.next != NULL) {
        struct destination *d = m->base.next;

        m->base.next = d->next;
        free(d);
    }
}

struct destination *destination_get(struct mount *m, const char *collection)
{
    uint32_t count = 0;

    for (struct destination *d = &m->base; d != NULL; d = d->next) {
        if (strncmp(d->collection, collection, sizeof d->collection) == 0)
            return d;
        count++;
    }
    struct destination *added = NULL;

    if (count < GRANT_TARGETS_MAX && strlen(collection) < sizeof added->collection)
        added = malloc(sizeof *added);
    if (added == NULL)
        return NULL;
    init(added, collection);
    added->next = m->base.next;
    m->base.next = added;
    return added;
}

struct destination *destinations_learn(struct mount *m, const Fs__Usage *usage)
{
    struct destination *d = destination_get(m, usage->collection);

    if (d == NULL)
        return NULL;
    d->is_full = usage->is_full;
    d->expects_room = usage->expects_room;
    d->deferrable_bytes = usage->deferrable_bytes;
    d->learned_ms = mount_now_ms(m);
    return d;
}

struct destination *destination_of_subvolume(const struct mount *m, uint64_t subvolume)
{
    if (subvolume == m->usage.subvolume)
        return m->usage_destination;
    const struct subvolume_quota *q = subvolume_quotas_find(&m->subvolume_quotas, subvolume);

    return q != NULL ? q->destination : NULL;
}

struct destination *destination_of(struct mount *m, const struct vnode *v)
{
    return v->destination != NULL ? v->destination : &m->base;
}

/* The collections that have batches get equal shares.  One that is stalled keeps what it has taken before. */
bool destination_is_throttled(const struct mount *m, const struct destination *d)
{
    uint32_t in_use = 0;

    if (pace_is_buffer_full(m))
        return true;
    if (m->buffered_bytes <= m->options.buffer_bytes)
        return false;
    for (const struct destination *other = &m->base; other != NULL; other = other->next)
        in_use += other->buffered_bytes != 0;
    return d->buffered_bytes * in_use > m->options.buffer_bytes;
}

bool destination_has_writes(const struct destination *d)
{
    return d->running_writes > 0 || !TAILQ_EMPTY(&d->queued_writes);
}

static bool destination_is_stalled(const struct mount *m, const struct destination *d)
{
    bool has_others = m->base.next != NULL;

    return has_others && destination_has_writes(d) && mount_now_ms(m) >= d->waiting_since_ms + MOUNT_OUTAGE_MS;
}

bool destinations_have_stalled(const struct mount *m)
{
    for (const struct destination *d = &m->base; d != NULL; d = d->next)
        if (destination_is_stalled(m, d))
            return true;
    return false;
}

bool file_is_stalled(const struct mount *m, const struct open_file *f)
{
    return f->oldest_destination != NULL && destination_is_stalled(m, f->oldest_destination);
}
