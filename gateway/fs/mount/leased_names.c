/* Keeps the names in a hash table by inode, and in the order in which the kernel has got them. */
#include "gateway/fs/mount/leased_names.h"

#include <stdlib.h>

#include "gateway/fs/base/lease_limits.h"
#include "needle/array.h"
#include "needle/err.h"
#include "net/sys/clock.h"

#define PROBES_MAX 32u /* a file may have thousands of links, and its older names are then stored repeatedly */

void entry_name_set(struct entry_name *name, uint64_t directory, const char *text)
{
    size_t length = strnlen(text, FS_NAME_MAX);

    name->directory = directory;
    memcpy(name->text, text, length);
    name->text[length] = '\0';
}

void leased_names_init(struct leased_names *l)
{
    TAILQ_INIT(&l->by_age);
}

void leased_names_trim(struct leased_names *l, uint64_t now_ms)
{
    for (struct leased_name *name = TAILQ_FIRST(&l->by_age), *next; name != NULL && name->until_ms <= now_ms; name = next) {
        next = TAILQ_NEXT(name, age_link);
        TAILQ_REMOVE(&l->by_age, name, age_link);
        hash_table_remove(&l->by_inode, &name->inode_link);
        free(name);
    }
}

void leased_names_release(struct leased_names *l)
{
    leased_names_trim(l, UINT64_MAX);
    hash_table_release(&l->by_inode);
}

static bool is_same(const struct leased_name *name, uint64_t inode, uint64_t directory, const char *text)
{
    return name->inode == inode && name->directory == directory && strcmp(name->text, text) == 0;
}

/* NULL: out of memory. */
static struct leased_name *find_or_add(struct leased_names *l, uint64_t inode, uint64_t directory, const char *text)
{
    size_t text_bytes = strlen(text) + 1;
    struct leased_name *name;
    uint32_t probes = 0;

    HASH_FOREACH_MATCH (name, &l->by_inode, fs_inode_number(inode), inode_link) {
        if (is_same(name, inode, directory, text))
            return name;
        probes++;
        if (probes == PROBES_MAX)
            break;
    }
    name = malloc(sizeof *name + text_bytes);
    if (name == NULL)
        return NULL;
    *name = (struct leased_name){.inode = inode, .directory = directory};
    memcpy(name->text, text, text_bytes);
    hash_table_insert(&l->by_inode, &name->inode_link, fs_inode_number(inode));
    TAILQ_INSERT_TAIL(&l->by_age, name, age_link);
    return name;
}

/* Takes a result of find_or_add(). */
static void give_to_thread(struct leased_names *l, struct leased_name *name, uint32_t thread, uint64_t until_ms)
{
    if (name == NULL) {
        l->incomplete_until_ms = max_u64(l->incomplete_until_ms, until_ms);
        return;
    }
    name->others_pending_until_ms = leased_name_pending_until_ms(l, name);
    name->pending_until_ms = clock_mono_ms() + FS_LEASE_MARGIN_MS;
    name->thread = thread;
    name->until_ms = max_u64(name->until_ms, until_ms);
    l->last_serial++;
    name->serial = l->last_serial;
    TAILQ_REMOVE(&l->by_age, name, age_link);
    TAILQ_INSERT_TAIL(&l->by_age, name, age_link);
}

static void mark_covered(struct leased_name *name, uint64_t until_ms)
{
    if (name == NULL || until_ms == 0)
        return;
    name->covered_serial = name->serial;
    name->covered_until_ms = max_u64(name->covered_until_ms, until_ms);
}

void leased_names_add(struct leased_names *l, uint32_t thread, const struct mount_entry *entry, uint64_t directory,
                      const char *text, bool is_covered)
{
    if (entry->name_timeout_ms == 0)
        return;
    struct leased_name *name = find_or_add(l, entry->id, directory, text);
    uint64_t until_ms = clock_mono_ms() + entry->name_timeout_ms + FS_LEASE_MARGIN_MS;

    give_to_thread(l, name, thread, until_ms);
    if (is_covered)
        mark_covered(name, until_ms);
}

void leased_names_add_attributes(struct leased_names *l, const struct mount_entry *entry, uint64_t parent)
{
    if (entry->timeout_ms == 0)
        return;
    struct leased_name *name = find_or_add(l, entry->id, parent, "");
    uint64_t until_ms = clock_mono_ms() + entry->timeout_ms + FS_LEASE_MARGIN_MS;

    give_to_thread(l, name, 0, until_ms);
    mark_covered(name, until_ms);
}

void leased_names_rename(struct leased_names *l, uint32_t thread, uint64_t inode, const struct entry_name *from,
                         const struct entry_name *to)
{
    const struct leased_name *old;

    HASH_FOREACH_MATCH (old, &l->by_inode, fs_inode_number(inode), inode_link) {
        if (!is_same(old, inode, from->directory, from->text))
            continue;
        struct leased_name *name = find_or_add(l, inode, to->directory, to->text);

        give_to_thread(l, name, thread, old->until_ms);
        mark_covered(name, old->covered_until_ms);
        if (name != NULL)
            name->others_pending_until_ms = max_u64(name->others_pending_until_ms, leased_name_pending_until_ms(l, old));
    }
}

void leased_names_note_request(struct leased_names *l, uint32_t thread)
{
    if (thread != 0)
        l->threads[thread % THREAD_SLOTS] = (struct thread_progress){.thread = thread, .serial = l->last_serial};
}

const struct leased_name *leased_names_next(const struct leased_names *l, uint64_t inode, uint64_t after)
{
    const struct leased_name *first = NULL;
    const struct leased_name *name;

    HASH_FOREACH_MATCH (name, &l->by_inode, fs_inode_number(inode), inode_link)
        if (name->inode == inode && name->serial > after && (first == NULL || name->serial < first->serial))
            first = name;
    return first;
}

const struct leased_name *leased_names_next_covered(const struct leased_names *l, uint64_t inode, uint64_t after)
{
    const struct leased_name *first = NULL;
    const struct leased_name *name;

    HASH_FOREACH_MATCH (name, &l->by_inode, fs_inode_number(inode), inode_link)
        if (name->inode == inode && name->covered_serial > after && (first == NULL || name->covered_serial < first->covered_serial))
            first = name;
    return first;
}

int leased_names_list_covered(const struct leased_names *l, uint64_t directory, uint64_t **out, uint32_t *count)
{
    uint64_t now_ms = clock_mono_ms();
    const struct leased_name *name;
    uint32_t cap = 0;

    *out = NULL;
    *count = 0;
    TAILQ_FOREACH (name, &l->by_age, age_link) {
        if (name->directory != directory || name->covered_until_ms <= now_ms)
            continue;
        if (!ARRAY_RESERVE(*out, cap, *count + 1))
            return DFS_ENOMEM;
        (*out)[*count] = name->inode;
        (*count)++;
    }
    return 0;
}

uint64_t leased_name_pending_until_ms(const struct leased_names *l, const struct leased_name *name)
{
    const struct thread_progress *progress = &l->threads[name->thread % THREAD_SLOTS];
    bool is_stored = progress->thread == name->thread && progress->serial >= name->serial;

    return max_u64(name->others_pending_until_ms, is_stored ? 0 : name->pending_until_ms);
}
