/* The list of a server's volumes that are not ours. */
#include "master/topology/rejected_replica.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/array.h"

struct rejected_replica *rejected_replicas_find(const struct rejected_replicas *r, uint32_t id)
{
    for (uint32_t i = 0; i < r->count; i++)
        if (r->v[i].id == id)
            return &r->v[i];
    return NULL;
}

static struct rejected_replica *append(struct rejected_replicas *r, uint32_t id, struct bytes collection)
{
    struct rejected_replica *c;

    if (r->count == REJECTED_REPLICAS_MAX)
        return NULL;
    if (!ARRAY_RESERVE(r->v, r->cap, r->count + 1))
        return NULL;
    c = &r->v[r->count];
    c->id = id;
    c->collection = strndup(collection.n != 0 ? collection.p : "", collection.n);
    if (c->collection == NULL)
        return NULL;
    r->count++;
    return c;
}

bool rejected_replicas_add(struct rejected_replicas *r, uint32_t id, struct bytes collection, struct replica_placement placement,
                           struct ttl ttl, uint64_t heartbeat)
{
    struct rejected_replica *c = rejected_replicas_find(r, id);
    bool new = c == NULL;

    if (new)
        c = append(r, id, collection);
    if (c == NULL)
        return false;
    c->placement = placement;
    c->ttl = ttl;
    c->seen_seq = heartbeat;
    return new;
}

static void remove_at(struct rejected_replicas *r, uint32_t i)
{
    free(r->v[i].collection);
    r->v[i] = r->v[--r->count];
}

void rejected_replicas_remove(struct rejected_replicas *r, uint32_t id)
{
    struct rejected_replica *c = rejected_replicas_find(r, id);

    if (c != NULL)
        remove_at(r, (uint32_t)(c - r->v));
}

void rejected_replicas_forget_before(struct rejected_replicas *r, uint64_t heartbeat)
{
    for (uint32_t i = r->count; i-- > 0;)
        if (r->v[i].seen_seq < heartbeat)
            remove_at(r, i);
}

bool rejected_replicas_in_collection(const struct rejected_replicas *r, const char *collection)
{
    for (uint32_t i = 0; i < r->count; i++)
        if (strcmp(r->v[i].collection, collection) == 0)
            return true;
    return false;
}

void rejected_replicas_clear(struct rejected_replicas *r)
{
    while (r->count > 0)
        remove_at(r, r->count - 1);
    free(r->v);
    *r = (struct rejected_replicas){0};
}

void rejected_replica_text(const struct rejected_replica *c, char out[REJECTED_REPLICA_TEXT_MAX])
{
    char replication[4], ttl[TTL_TEXT_MAX];

    replica_placement_format(c->placement, replication);
    ttl_format(c->ttl, ttl);
    snprintf(out, REJECTED_REPLICA_TEXT_MAX,
             "its volume %u (collection '%.200s', replication %s, ttl '%s') is not a replica of the volume %u that other servers "
             "have, and is not used: move it away, or stop its server and rename its files to an unused volume id (its file ids "
             "then begin with that id)",
             c->id, c->collection, replication, ttl, c->id);
}
