/* Keeps the directories in a hash table and in the order of their use, and the names of each in a sorted array. */
#include "gateway/fs/mount/directory_cache.h"

#include <stdlib.h>

#include "gateway/fs/base/format.h"
#include "needle/array.h"

#define NAME_OVERHEAD_BYTES      48u  /* its header, its place in the array, and what malloc() adds */
#define DIRECTORY_OVERHEAD_BYTES 256u /* the same */

/* ---- directories ---- */

void directory_cache_init(struct directory_cache *c)
{
    TAILQ_INIT(&c->by_age);
}

struct cached_directory *directory_cache_find(const struct directory_cache *c, uint64_t id)
{
    struct cached_directory *d;

    HASH_FOREACH_MATCH (d, &c->table, fs_inode_number(id), link)
        if (d->id == id)
            break;
    return d;
}

struct cached_directory *directory_cache_add(struct directory_cache *c, uint64_t id, uint64_t version)
{
    struct cached_directory *d = malloc(sizeof *d);

    if (d == NULL)
        return NULL;
    *d = (struct cached_directory){.id = id, .version = version};
    hash_table_insert(&c->table, &d->link, fs_inode_number(id));
    TAILQ_INSERT_TAIL(&c->by_age, d, age_link);
    c->bytes += DIRECTORY_OVERHEAD_BYTES;
    return d;
}

static void free_name(struct directory_cache *c, struct cached_name *name)
{
    c->bytes -= NAME_OVERHEAD_BYTES + name->length;
    free(name);
}

static void keep_first_names(struct directory_cache *c, struct cached_directory *d, uint32_t count)
{
    for (uint32_t i = count; i < d->count; i++)
        free_name(c, d->names[i]);
    d->count = count;
    d->is_complete = false;
    d->with_inodes = (uint32_t)min_u64(d->with_inodes, count);
    d->with_layouts = (uint32_t)min_u64(d->with_layouts, count);
}

static void free_directory(struct directory_cache *c, struct cached_directory *d)
{
    keep_first_names(c, d, 0);
    hash_table_remove(&c->table, &d->link);
    TAILQ_REMOVE(&c->by_age, d, age_link);
    c->bytes -= DIRECTORY_OVERHEAD_BYTES;
    free(d->names);
    free(d);
}

void directory_cache_drop(struct directory_cache *c, uint64_t id)
{
    struct cached_directory *d = directory_cache_find(c, id);

    if (d != NULL)
        free_directory(c, d);
}

void directory_cache_touch(struct directory_cache *c, struct cached_directory *d)
{
    TAILQ_REMOVE(&c->by_age, d, age_link);
    TAILQ_INSERT_TAIL(&c->by_age, d, age_link);
}

static void trim_to(struct directory_cache *c, size_t bytes)
{
    for (struct cached_directory *d = TAILQ_FIRST(&c->by_age), *next; d != NULL && c->bytes > bytes; d = next) {
        next = TAILQ_NEXT(d, age_link);
        free_directory(c, d);
    }
}

void directory_cache_trim(struct directory_cache *c)
{
    trim_to(c, DIRECTORY_CACHE_BYTES_MAX);
}

void directory_cache_clear(struct directory_cache *c)
{
    trim_to(c, 0);
    hash_table_release(&c->table);
    c->until_ms = 0;
    c->clears++;
}

/* ---- names ---- */

static int compare(const struct cached_name *cached, struct bytes name)
{
    int order = name.n != 0 ? memcmp(cached->text, name.p, min_u64(cached->length, name.n)) : 0;

    return order != 0 ? order : (cached->length > name.n) - (cached->length < name.n);
}

uint32_t cached_directory_position(const struct cached_directory *d, struct bytes name, bool *is_found)
{
    uint32_t low = 0, high = d->count;

    while (low < high) {
        uint32_t middle = low + (high - low) / 2;

        if (compare(d->names[middle], name) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    *is_found = low < d->count && compare(d->names[low], name) == 0;
    return low;
}

uint64_t cached_directory_id_of(const struct cached_directory *d, struct bytes name)
{
    bool is_found;
    uint32_t at = cached_directory_position(d, name, &is_found);

    return is_found ? d->names[at]->id : 0;
}

bool cached_directory_knows(const struct cached_directory *d, struct bytes name)
{
    return d->is_complete || (d->count > 0 && compare(d->names[d->count - 1], name) >= 0);
}

void directory_cache_set(struct directory_cache *c, struct cached_directory *d, struct bytes name, uint64_t id, uint32_t type)
{
    bool is_found;
    uint32_t at = cached_directory_position(d, name, &is_found);

    if (is_found) {
        d->names[at]->id = id;
        d->names[at]->type = type;
        return;
    }
    struct cached_name *added = NULL;

    if (ARRAY_RESERVE(d->names, d->cap, d->count + 1))
        added = malloc(sizeof *added + name.n);
    if (added == NULL) {
        keep_first_names(c, d, at);
        return;
    }
    *added = (struct cached_name){.id = id, .type = type, .length = (uint32_t)name.n};
    memcpy(added->text, name.p, name.n);
    ARRAY_INSERT(d->names, d->count, at, added);
    c->bytes += NAME_OVERHEAD_BYTES + name.n;
    d->with_inodes += at < d->with_inodes;
    d->with_layouts += at < d->with_layouts;
    if (d->count > DIRECTORY_NAMES_MAX)
        keep_first_names(c, d, DIRECTORY_NAMES_MAX);
}

void directory_cache_add_own(struct directory_cache *c, struct cached_directory *d, struct bytes name, uint64_t id, uint32_t type)
{
    bool has_all_inodes = d->with_inodes == d->count;

    directory_cache_set(c, d, name, id, type);
    if (has_all_inodes)
        d->with_inodes = d->count;
}

void directory_cache_remove(struct directory_cache *c, struct cached_directory *d, struct bytes name)
{
    bool is_found;
    uint32_t at = cached_directory_position(d, name, &is_found);

    if (!is_found)
        return;
    free_name(c, d->names[at]);
    ARRAY_REMOVE(d->names, d->count, at);
    d->with_inodes -= at < d->with_inodes;
    d->with_layouts -= at < d->with_layouts;
}

/* ---- the mount's own changes ---- */

void directory_cache_begin_change(struct directory_cache *c, struct name_change *change)
{
    change->is_running = true;
    LIST_INSERT_HEAD(&c->changes, change, link);
}

void directory_cache_end_change(struct name_change *change)
{
    if (change->is_running)
        LIST_REMOVE(change, link);
    change->is_running = false;
}

bool directory_cache_is_changing(const struct directory_cache *c, uint64_t directory, const char *name)
{
    const struct name_change *change;

    LIST_FOREACH (change, &c->changes, link) {
        if (change->directory == directory && (name == NULL || strcmp(change->name, name) == 0))
            return true;
        if (change->old_name != NULL && change->old_directory == directory && (name == NULL || strcmp(change->old_name, name) == 0))
            return true;
    }
    return false;
}

bool directory_cache_is_removing(const struct directory_cache *c, uint64_t inode)
{
    const struct name_change *change;

    LIST_FOREACH (change, &c->changes, link)
        if (change->inode == inode)
            return true;
    return false;
}

bool directory_cache_is_renaming(const struct directory_cache *c, uint32_t links, uint32_t name_hash)
{
    const struct name_change *change;

    LIST_FOREACH (change, &c->changes, link)
        if (change->old_name != NULL && name_change_may_rename(change, links, name_hash))
            return true;
    return false;
}

/* Once the holder has moved an inode out of the directory, other mounts change it without a recall. */
static bool may_move_inode_out(const struct name_change *change, uint64_t directory)
{
    if (change->old_name == NULL || change->old_directory == change->directory)
        return false;
    return change->old_directory == directory || (change->kind == NAMES_ARE_EXCHANGED && change->directory == directory);
}

uint32_t directory_cache_lease_ms(const struct directory_cache *c, uint64_t directory, uint64_t inode, uint64_t now_ms)
{
    const struct name_change *change;

    if (now_ms >= c->until_ms || directory_cache_find(c, directory) == NULL)
        return 0;
    if (inode != 0)
        LIST_FOREACH (change, &c->changes, link)
            if (change->inode == inode || may_move_inode_out(change, directory))
                return 0;
    return (uint32_t)(c->until_ms - now_ms);
}
