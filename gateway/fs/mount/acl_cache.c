#include "gateway/fs/mount/acl_cache.h"

#include <stdlib.h>

#include "gateway/fs/base/acl.h"
#include "gateway/fs/base/format.h"
#include "needle/err.h"

struct cached_acl {
    uint64_t id, version;
    size_t bytes;
    char value[];
};

static size_t slot_of(uint64_t id)
{
    return fs_inode_number(id) % ACL_CACHE_SLOTS;
}

int acl_cache_add(struct acl_cache *c, uint64_t id, uint64_t version, struct bytes acl)
{
    if (!fs_acl_is_valid(acl))
        return DFS_EPROTO;
    struct cached_acl *cached = realloc(c->slots[slot_of(id)], sizeof *cached + acl.n);

    if (cached == NULL)
        return DFS_ENOMEM;
    *cached = (struct cached_acl){.id = id, .version = version, .bytes = acl.n};
    memcpy(cached->value, acl.p, acl.n);
    c->slots[slot_of(id)] = cached;
    return 0;
}

struct bytes acl_cache_find(const struct acl_cache *c, uint64_t id, uint64_t version)
{
    const struct cached_acl *cached = c->slots[slot_of(id)];

    if (cached == NULL || cached->id != id || cached->version != version)
        return BYTES_NONE;
    return bytes_of(cached->value, cached->bytes);
}

void acl_cache_clear(struct acl_cache *c)
{
    for (size_t i = 0; i < ACL_CACHE_SLOTS; i++) {
        free(c->slots[i]);
        c->slots[i] = NULL;
    }
}
