/* A hash table by the id of the subvolume. */
#include "gateway/fs/relay/subvolume_cache.h"

#include <stdlib.h>

#include "gateway/fs/base/format.h"

#define ENTRIES_MAX 65536u
#define FRESH_MS    1000u
#define USABLE_MS   1500u /* with the time of a lookup, it stays within the two seconds that the manual promises */
#define IDLE_MS     60000u

struct entry {
    struct subvolume_id id;
    struct known_subvolume known;
    uint64_t learned_ms, asked_ms, used_ms;
    struct hash_link link;
};

static struct entry *find(const struct subvolume_cache *c, struct subvolume_id id)
{
    struct entry *e;

    HASH_FOREACH_MATCH (e, &c->by_id, fs_inode_number(id.subvolume), link)
        if (e->id.subvolume == id.subvolume && e->id.file_system == id.file_system)
            break;
    return e;
}

bool subvolume_cache_get(struct subvolume_cache *c, struct subvolume_id id, bool needs_limit, uint64_t now_ms,
                         struct known_subvolume *out)
{
    struct entry *e = find(c, id);

    if (e == NULL)
        return false;
    e->used_ms = now_ms;
    if (needs_limit && (now_ms - e->asked_ms >= FRESH_MS || now_ms - e->learned_ms >= USABLE_MS)) {
        e->asked_ms = now_ms;
        return false;
    }
    *out = e->known;
    return true;
}

void subvolume_cache_put(struct subvolume_cache *c, struct subvolume_id id, const struct known_subvolume *s, uint64_t now_ms)
{
    struct entry *e = find(c, id);

    if (e == NULL) {
        e = c->by_id.count < ENTRIES_MAX ? malloc(sizeof *e) : NULL;
        if (e == NULL)
            return;
        e->id = id;
        hash_table_insert(&c->by_id, &e->link, fs_inode_number(id.subvolume));
    }
    e->known = *s;
    e->learned_ms = now_ms;
    e->asked_ms = now_ms;
    e->used_ms = now_ms;
}

bool subvolume_cache_sweep(struct subvolume_cache *c, uint64_t now_ms)
{
    for (struct hash_link *link = hash_table_walk(&c->by_id, NULL), *next; link != NULL; link = next) {
        struct entry *e = CONTAINER_OF(link, struct entry, link);

        next = hash_table_walk(&c->by_id, link);
        if (now_ms - e->used_ms >= IDLE_MS) {
            hash_table_remove(&c->by_id, link);
            free(e);
        }
    }
    return c->by_id.count != 0;
}

void subvolume_cache_release(struct subvolume_cache *c)
{
    (void)subvolume_cache_sweep(c, UINT64_MAX);
    hash_table_release(&c->by_id);
}
