/* Checks the keys of virtual disks, and keeps a sorted table of them. */
#include "net/cluster/disk_keys.h"

#include <sodium.h>

#include "needle/array.h"
#include "needle/err.h"
#include "needle/order.h"
#include "net/sys/rand.h"

bool key_id_parse(struct bytes text, uint64_t *out)
{
    uint8_t id[sizeof *out];

    return text.n == 2 * sizeof id && sodium_hex2bin(id, sizeof id, text.p, text.n, NULL, NULL, NULL) == 0 &&
           (*out = be64_get(id)) != 0;
}

bool disk_key_is_valid(const struct disk_key *key)
{
    const char *star = strchr(key->disks, '*');

    for (const char *c = key->disks; *c != '\0'; c++)
        if (*c <= ' ' || *c > '~')
            return false;
    return key->id != 0 && key->disks[0] != '\0' && (star == NULL || star[1] == '\0') &&
           strspn(key->secret, "0123456789abcdef") == sizeof key->secret - 1;
}

bool disk_key_covers(const struct disk_key *key, const char *disk)
{
    size_t n = strcspn(key->disks, "*");

    return strncmp(key->disks, disk, n) == 0 && (key->disks[n] == '*' || disk[n] == '\0');
}

uint32_t disk_keys_position(const struct disk_keys *t, uint64_t id)
{
    return lower_bound_u64(t->all, sizeof *t->all, t->count, id);
}

const struct disk_key *disk_keys_find(const struct disk_keys *t, uint64_t id)
{
    uint32_t at = disk_keys_position(t, id);

    return at < t->count && t->all[at].id == id ? &t->all[at] : NULL;
}

int disk_keys_add(struct disk_keys *t, const struct disk_key *key)
{
    if (t->count == DISK_KEYS_MAX || disk_keys_find(t, key->id) != NULL)
        return 0;
    if (!ARRAY_RESERVE(t->all, t->cap, t->count + 1))
        return DFS_ENOMEM;
    ARRAY_INSERT(t->all, t->count, disk_keys_position(t, key->id), *key);
    t->version ^= rand_mix64(key->id);
    return 0;
}

void disk_keys_remove(struct disk_keys *t, uint64_t id)
{
    if (disk_keys_find(t, id) == NULL)
        return;
    ARRAY_REMOVE(t->all, t->count, disk_keys_position(t, id));
    t->version ^= rand_mix64(id);
}

void disk_keys_release(struct disk_keys *t)
{
    free(t->all);
    *t = (struct disk_keys){0};
}
