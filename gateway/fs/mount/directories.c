/* A call that the cache could not save brings a lease on its directory, and one further page of it.  So a large directory costs
 * each miss little, and a small one a single call. */
#include "gateway/fs/mount/directories.h"

#include "gateway/fs/base/lease_limits.h"
#include "gateway/fs/mount/vnodes.h"
#include "net/sys/clock.h"

#define FIRST_PAGE_ENTRIES 128u /* a path may only pass through the directory */
#define PAGE_ENTRIES       512u
#define ASK_PAUSE_MS       100u /* without a lease in the result; so that threads that miss together fetch one page */

/* ---- serving ---- */

static struct cached_directory *find_usable(struct mount *m, uint64_t directory, const char *name)
{
    struct directory_cache *c = &m->directories;

    if (directory_cache_lease_ms(c, directory, 0, clock_mono_ms()) == 0 || directory_cache_is_changing(c, directory, name))
        return NULL;
    struct cached_directory *d = directory_cache_find(c, directory);

    directory_cache_touch(c, d);
    return d;
}

bool directories_look_up(struct mount *m, uint64_t directory, const char *name, struct vnode **out)
{
    const struct cached_directory *d = find_usable(m, directory, name);

    *out = NULL;
    if (d == NULL || !cached_directory_knows(d, bytes_str(name)))
        return false;
    uint64_t id = cached_directory_id_of(d, bytes_str(name));

    if (id == 0)
        return true;
    *out = vnode_find(m, id);
    return *out != NULL && vnode_home_lease_ms(m, *out) > 0;
}

const struct cached_directory *directories_find_listable(struct mount *m, uint64_t directory)
{
    return find_usable(m, directory, NULL);
}

/* ---- asking ---- */

static Fs__DirectoryRequest *ask(struct mount *m, uint64_t directory, uint32_t first, Fs__DirectoryRequest *out)
{
    const struct cached_directory *d = directory_cache_find(&m->directories, directory);
    struct vnode *v = vnode_find(m, directory);

    if (v != NULL && mount_now_ms(m) < v->next_request_ms)
        return NULL;
    if (v != NULL)
        v->next_request_ms = mount_now_ms(m) + ASK_PAUSE_MS;
    *out = *FS_MESSAGE(DirectoryRequest, directory_request, .directory = directory,
                       .limit = d != NULL ? PAGE_ENTRIES : FIRST_PAGE_ENTRIES);
    if (first > 0)
        out->after = binary_of(cached_name_text(d->names[first - 1]));
    return out;
}

static bool has_more_after(const struct cached_directory *d, uint32_t count)
{
    return count < d->count || (!d->is_complete && count < DIRECTORY_NAMES_MAX);
}

Fs__DirectoryRequest *directories_ask_for_names(struct mount *m, uint64_t directory, Fs__DirectoryRequest *out)
{
    const struct cached_directory *d = directory_cache_find(&m->directories, directory);

    if (!mount_leases_directories(m))
        return NULL;
    if (d == NULL)
        return ask(m, directory, 0, out);
    if (d->wants_no_inodes || !has_more_after(d, d->with_inodes))
        return NULL;
    return ask(m, directory, d->with_inodes, out);
}

Fs__DirectoryRequest *directories_ask_for_lease(const struct mount *m, uint64_t directory, struct bytes after,
                                                Fs__DirectoryRequest *out)
{
    if (!mount_leases_directories(m))
        return NULL;
    *out = *FS_MESSAGE(DirectoryRequest, directory_request, .directory = directory, .after = binary_of(after));
    return out;
}

/* A program that reads one file of a directory may need no other. */
Fs__DirectoryRequest *directories_ask_for_layouts(struct mount *m, const struct vnode *file, Fs__DirectoryRequest *out)
{
    struct cached_directory *d = directory_cache_find(&m->directories, file->home);

    if (d == NULL || d->wants_no_layouts || !has_more_after(d, d->with_layouts))
        return NULL;
    if (!d->has_missed_layout) {
        d->has_missed_layout = true;
        return NULL;
    }
    if (ask(m, d->id, d->with_layouts, out) == NULL)
        return NULL;
    out->wants_layouts = true;
    return out;
}

/* ---- pages ---- */

struct page {
    struct bytes after;
    Fs__DirectoryEntry *const *entries;
    size_t count;
    bool is_at_end;
};

static bool is_valid_name(struct bytes name)
{
    return name.n != 0 && name.n <= FS_NAME_MAX && memchr(name.p, '\0', name.n) == NULL;
}

/* The number of cached names up to this one. */
static uint32_t count_through(const struct cached_directory *d, struct bytes name)
{
    bool is_found;
    uint32_t at = cached_directory_position(d, name, &is_found);

    return at + is_found;
}

static void append_names(struct mount *m, struct cached_directory *d, const struct page *p)
{
    if (d->is_complete || (p->after.n != 0 && !cached_directory_knows(d, p->after)))
        return;
    for (size_t i = 0; i < p->count; i++) {
        const Fs__DirectoryEntry *e = p->entries[i];
        struct bytes name = bytes_of(e->name.data, e->name.len);

        if (!is_valid_name(name))
            return;
        if (!cached_directory_knows(d, name))
            directory_cache_set(&m->directories, d, name, e->id, e->type & S_IFMT);
        if (!cached_directory_knows(d, name)) /* there is no room */
            return;
    }
    d->is_complete = p->is_at_end;
}

/* Moves a count of prefetched names to the end of a page that continues them. */
static void advance(const struct cached_directory *d, const struct page *p, uint32_t *count)
{
    if (p->count == 0 || count_through(d, p->after) > *count)
        return;
    const ProtobufCBinaryData *last = &p->entries[p->count - 1]->name;

    *count = (uint32_t)max_u64(*count, count_through(d, bytes_of(last->data, last->len)));
}

/* NULL unless the cached names have the version of the result, and no buffered change beyond it. */
static struct cached_directory *directory_of(struct mount *m, const Fs__DirectoryLease *lease)
{
    if (lease == NULL || lease->directory == NULL)
        return NULL;
    struct cached_directory *d = directory_cache_find(&m->directories, lease->directory->id);
    const struct vnode *v = vnode_find(m, lease->directory->id);

    if (v != NULL && vnode_is_ahead(m, v))
        return NULL;
    return d != NULL && d->version == lease->directory->version ? d : NULL;
}

static struct page page_of(const Fs__DirectoryLease *lease)
{
    return (struct page){.after = bytes_of(lease->after.data, lease->after.len),
                         .entries = lease->entries,
                         .count = lease->n_entries,
                         .is_at_end = lease->is_at_end};
}

void directories_learn_listing(struct mount *m, const Fs__Result *result)
{
    struct cached_directory *d = directory_of(m, result->directory_lease);

    if (d == NULL)
        return;
    struct page p = page_of(result->directory_lease);

    p.entries = result->entries;
    p.count = result->n_entries;
    p.is_at_end = !result->has_more;
    append_names(m, d, &p);
    if (p.count != 0 && p.entries[0]->inode != NULL)
        advance(d, &p, &d->with_inodes);
    directory_cache_trim(&m->directories);
}

static void learn_inodes(const struct operation *op, const Fs__Result *result)
{
    for (size_t i = 0; i < result->directory_lease->n_entries; i++) {
        const Fs__DirectoryEntry *e = result->directory_lease->entries[i];
        struct vnode *v = e->inode != NULL ? vnode_learn(op->mount, e->inode, result->feed, op->sent_ms, false) : NULL;
        struct file_layout *layout;

        if (v != NULL && file_layout_decode(e->layout, 0, &layout) == 0)
            vnode_keep_layout(op->mount, v, e->inode->version, result->feed, layout);
    }
}

/* A page without progress ends at a damaged row, or the subvolume has a limit. */
static void take_page(struct mount *m, struct cached_directory *d, const Fs__Result *result)
{
    const Fs__DirectoryLease *lease = result->directory_lease;
    const struct page p = page_of(lease);
    bool is_of_list = result->n_entries != 0 || (result->n_inodes != 0 && result->inodes[0]->id == d->id);

    append_names(m, d, &p);
    advance(d, &p, &d->with_inodes);
    if (lease->wants_layouts)
        advance(d, &p, &d->with_layouts);
    if (p.count != 0 || p.is_at_end || is_of_list)
        return;
    if (lease->wants_layouts)
        d->wants_no_layouts = true;
    else
        d->wants_no_inodes = true;
}

/* ---- leases ---- */

/* Returns whether the result is of the mount's present epoch. */
static bool follow_epoch(const struct operation *op, const Fs__Feed *feed)
{
    struct mount *m = op->mount;
    struct directory_cache *c = &m->directories;

    if (feed == NULL || feed->id != m->feed_id || feed->lease_epoch == 0 || op->client != m->client)
        return false;
    if (feed->lease_epoch > c->epoch) {
        directory_cache_clear(c);
        c->epoch = feed->lease_epoch;
    }
    if (feed->lease_epoch != c->epoch)
        return false;
    if (feed->renews_leases && !op->changes) {
        c->until_ms = max_u64(c->until_ms, op->sent_ms + FS_LEASE_MS);
        mount_watch_leases(m, FS_LEASE_MS + FS_LEASE_MARGIN_MS);
    }
    return true;
}

/* A grant is discarded if a recall or a change of this mount has overtaken it. */
static void take_lease(const struct operation *op, const Fs__Result *result, bool is_of_epoch)
{
    struct mount *m = op->mount;
    const Fs__Inode *inode = result->directory_lease->directory;
    struct vnode *v = vnode_learn(m, inode, result->feed, op->sent_ms, false);

    learn_inodes(op, result);
    if (v == NULL)
        return;
    v->next_request_ms = 0;
    if (is_of_epoch && v->version == inode->version && vnode_may_take_lease(m, v, result->feed, op->sent_ms) &&
        directory_cache_find(&m->directories, v->id) == NULL)
        (void)directory_cache_add(&m->directories, v->id, v->version);
    struct cached_directory *d = directory_of(m, result->directory_lease);

    if (d != NULL)
        take_page(m, d, result);
}

/* ---- the mount's own changes ---- */

uint64_t directories_begin_change(struct operation *op, struct name_change *change, bool may_remove)
{
    struct mount *m = op->mount;
    const struct cached_directory *d = directory_cache_find(&m->directories, change->directory);

    op->name_change = change;
    directory_cache_begin_change(&m->directories, change);
    if (d == NULL || !may_remove)
        return 0;
    uint64_t id = cached_directory_id_of(d, bytes_str(change->name));
    const struct vnode *v = vnode_find(m, id);

    if (v != NULL && v->file != NULL && !LIST_EMPTY(&v->file->handles))
        return 0;
    change->inode = id;
    return id;
}

void directories_end_change(struct operation *op)
{
    if (op->name_change != NULL)
        directory_cache_end_change(op->name_change);
    op->name_change = NULL;
}

static void change_names(struct mount *m, struct cached_directory *d, const struct name_change *change, const Fs__Inode *subject)
{
    struct bytes name = bytes_str(change->name);

    if (change->kind == NAME_IS_MOVED && d->id == change->old_directory)
        directory_cache_remove(&m->directories, d, bytes_str(change->old_name));
    if (d->id != change->directory)
        return;
    if (change->kind == NAME_IS_REMOVED)
        directory_cache_remove(&m->directories, d, name);
    else if (cached_directory_knows(d, name))
        directory_cache_add_own(&m->directories, d, name, subject->id, subject->mode & S_IFMT);
}

/* Results may arrive in any order, so the names follow a change only from the version before it. */
static void follow_change(const struct operation *op, const Fs__Result *result, const Fs__Inode *directory)
{
    struct mount *m = op->mount;
    const struct name_change *change = op->name_change;
    struct cached_directory *d = directory_cache_find(&m->directories, directory->id);

    if (d == NULL || directory->version <= d->version)
        return;
    if (directory->previous_version != d->version || directory->links == 0 ||
        (change != NULL && change->kind == NAMES_ARE_EXCHANGED)) {
        directory_cache_drop(&m->directories, d->id);
        return;
    }
    d->version = directory->version;
    if (change != NULL)
        change_names(m, d, change, result->inodes[0]);
}

void directories_learn(struct operation *op, const Fs__Result *result)
{
    struct mount *m = op->mount;

    if (!mount_leases_directories(m))
        return;
    bool is_of_epoch = follow_epoch(op, result->feed);

    if (op->changes && result->error == 0) {
        for (size_t i = 0; i < result->n_inodes; i++)
            follow_change(op, result, result->inodes[i]);
        directories_end_change(op);
    }
    if (result->directory_lease != NULL && result->directory_lease->directory != NULL)
        take_lease(op, result, is_of_epoch);
    directory_cache_trim(&m->directories);
}
