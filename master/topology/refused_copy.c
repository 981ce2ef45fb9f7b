/* The list of a server's volumes that are not ours. */
#include "master/topology/refused_copy.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct refused_copy *refused_copies_find(const struct refused_copies *r, uint32_t id)
{
    for (uint32_t i = 0; i < r->count; i++)
        if (r->v[i].id == id)
            return &r->v[i];
    return NULL;
}

static struct refused_copy *append(struct refused_copies *r, uint32_t id, struct bytes collection)
{
    struct refused_copy *c, *grown;
    uint32_t cap = r->cap == 0 ? 8 : r->cap * 2;

    if (r->count == REFUSED_COPIES_MAX)
        return NULL;
    if (r->count == r->cap) {
        grown = realloc(r->v, cap * sizeof *grown);
        if (grown == NULL)
            return NULL;
        r->v = grown;
        r->cap = cap;
    }
    c = &r->v[r->count];
    c->id = id;
    c->collection = strndup(collection.n != 0 ? collection.p : "", collection.n);
    if (c->collection == NULL)
        return NULL;
    r->count++;
    return c;
}

bool refused_copies_add(struct refused_copies *r, uint32_t id, struct bytes collection, struct replica_placement placement,
                        struct ttl ttl, uint64_t beat)
{
    struct refused_copy *c = refused_copies_find(r, id);
    bool new = c == NULL;

    if (new)
        c = append(r, id, collection);
    if (c == NULL)
        return false;
    c->placement = placement;
    c->ttl = ttl;
    c->seen_beat = beat;
    return new;
}

static void remove_at(struct refused_copies *r, uint32_t i)
{
    free(r->v[i].collection);
    r->v[i] = r->v[--r->count];
}

void refused_copies_remove(struct refused_copies *r, uint32_t id)
{
    struct refused_copy *c = refused_copies_find(r, id);

    if (c != NULL)
        remove_at(r, (uint32_t)(c - r->v));
}

void refused_copies_forget_before(struct refused_copies *r, uint64_t beat)
{
    for (uint32_t i = r->count; i-- > 0;)
        if (r->v[i].seen_beat < beat)
            remove_at(r, i);
}

bool refused_copies_in_collection(const struct refused_copies *r, const char *collection)
{
    for (uint32_t i = 0; i < r->count; i++)
        if (strcmp(r->v[i].collection, collection) == 0)
            return true;
    return false;
}

void refused_copies_clear(struct refused_copies *r)
{
    while (r->count > 0)
        remove_at(r, r->count - 1);
    free(r->v);
    *r = (struct refused_copies){0};
}

void refused_copy_text(const struct refused_copy *c, char out[REFUSED_COPY_TEXT_MAX])
{
    char replication[4], ttl[TTL_TEXT_MAX];

    replica_placement_format(c->placement, replication);
    ttl_format(c->ttl, ttl);
    snprintf(out, REFUSED_COPY_TEXT_MAX,
             "its volume %u (collection '%.200s', replication %s, ttl '%s') is no copy of the volume %u that other servers have, "
             "and is not used: move it away, or stop its server and rename its files to a free number (its file ids then begin "
             "with that)",
             c->id, c->collection, replication, ttl, c->id);
}
