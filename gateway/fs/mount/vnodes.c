/* Keeps the vnodes in a hash table, and the unreferenced ones in the order of their use. */
#include "gateway/fs/mount/vnodes.h"

#include <stdlib.h>

#include "gateway/fs/base/injected_bugs.h"
#include "gateway/fs/mount/private_pages.h"
#include "needle/array.h"
#include "needle/check.h"
#include "needle/crc.h"
#include "net/sys/clock.h"

#define UNUSED_MAX         131072u
#define EVICTION_RETRY_MS  100u
#define LAYOUT_BYTES_MAX   (64u << 20)
#define KEPT_LAYOUT_BYTES  (80u << 10) /* of a file that is not open; enough for one batch that was deferred */
#define LAYOUT_EXTRA_BYTES 160u        /* for the array of a file's layouts */
#define OPEN_DELAY_MS      1000u       /* an open is assumed to arrive within this time after the kernel has used a name */
#define PREFERRED_IO_BYTES (128u << 10)

static uint32_t hash_of(uint64_t id)
{
    return (uint32_t)(id * UINT64_C(0x9e3779b97f4a7c15) >> 40);
}

/* ---- the table ---- */

/* Inodes are numbered consecutively, so files that were created together share cache lines and pages of the table. */
static uint64_t table_hash(uint64_t id)
{
    return fs_inode_number(id);
}

static struct vnode *peek(const struct mount *m, uint64_t id)
{
    struct vnode *v;

    HASH_FOREACH_MATCH (v, &m->vnodes, table_hash(id), table_link)
        if (v->id == id)
            break;
    return v;
}

struct vnode *vnode_find(struct mount *m, uint64_t id)
{
    struct vnode *v = peek(m, id);

    if (v != NULL && v->references == 0) {
        TAILQ_REMOVE(&m->unused, v, unused_link);
        TAILQ_INSERT_TAIL(&m->unused, v, unused_link);
    }
    return v;
}

static void add_unused(struct mount *m, struct vnode *v)
{
    TAILQ_INSERT_TAIL(&m->unused, v, unused_link);
    m->unused_count++;
    if (m->unused_count > UNUSED_MAX && !loop_timer_pending(&m->eviction))
        loop_timer_set(&m->eviction, 0);
}

static void remove_unused(struct mount *m, struct vnode *v)
{
    TAILQ_REMOVE(&m->unused, v, unused_link);
    m->unused_count--;
}

/* Once a file is removed and closed, the COMMIT of an NFS client gets ESTALE. */
static void forget_losses_if_gone(struct mount *m, const struct vnode *v)
{
    if (v->links == 0 && v->references == 0)
        lost_writes_remove(&m->lost, v->id, 0, FS_FILE_BYTES_MAX);
}

static void free_unused(struct mount *m, struct vnode *v)
{
    vnode_drop_layouts(m, v);
    remove_unused(m, v);
    hash_table_remove(&m->vnodes, &v->table_link);
    free(v);
}

/* A vnode stays while the kernel may use its name, so that the loss of that name is noticed, and while the holder lacks its state.
 */
static bool may_evict(const struct mount *m, const struct vnode *v)
{
    return v->named_until_ms <= mount_now_ms(m) && !vnode_is_ahead(m, v);
}

static void evict_oldest(struct mount *m)
{
    struct vnode *v = TAILQ_FIRST(&m->unused);

    if (v->has_known_pages && !v->is_stale_in_kernel && !v->is_predicted && v->links != 0)
        kept_pages_add(&m->kept_pages, v->id, v->data_version);
    free_unused(m, v);
}

static void evict(void *arg)
{
    struct mount *m = arg;

    while (m->unused_count > UNUSED_MAX && may_evict(m, TAILQ_FIRST(&m->unused)))
        evict_oldest(m);
    if (m->unused_count > UNUSED_MAX)
        loop_timer_set(&m->eviction, EVICTION_RETRY_MS);
}

struct vnode *vnode_find_or_add(struct mount *m, uint64_t id)
{
    struct vnode *v = vnode_find(m, id);

    if (v != NULL)
        return v;
    v = calloc(1, sizeof *v);
    if (v == NULL)
        return NULL;
    v->id = id;
    hash_table_insert(&m->vnodes, &v->table_link, table_hash(id));
    add_unused(m, v);
    return v;
}

void mount_forget(struct mount *m, uint64_t id)
{
    struct vnode *v = peek(m, id);

    if (v == NULL)
        (void)kept_pages_take(&m->kept_pages, id);
    else if (v->file == NULL || v->file->open_handles == 0)
        v->has_known_pages = false;
}

int vnode_ref(struct mount *m, struct vnode *v)
{
    if (v->references == 0) {
        struct open_file *f = calloc(1, sizeof *f);

        if (f == NULL)
            return DFS_ENOMEM;
        f->vnode = v;
        TAILQ_INIT(&f->invalidation_waiters);
        TAILQ_INIT(&f->short_reads);
        TAILQ_INIT(&f->size_waiters);
        TAILQ_INIT(&f->batches);
        TAILQ_INIT(&f->flush_waiters);
        TAILQ_INIT(&f->lock_waiters);
        LIST_INSERT_HEAD(&m->files, f, link);
        v->file = f;
        remove_unused(m, v);
    }
    v->references++;
    return 0;
}

void vnode_unref(struct mount *m, struct vnode *v)
{
    if (v == NULL)
        return;
    v->references--;
    if (v->references > 0)
        return;
    CHECK(LIST_EMPTY(&v->file->handles) && TAILQ_EMPTY(&v->file->batches) && LIST_EMPTY(&v->file->lock_owners));
    if (!mount_leases_directories(m) || v->layouts.memory_bytes > KEPT_LAYOUT_BYTES) /* the next open brings or needs others */
        vnode_drop_layouts(m, v);
    LIST_REMOVE(v->file, link);
    free(v->file);
    v->file = NULL;
    forget_losses_if_gone(m, v);
    add_unused(m, v);
}

void vnodes_visit_open(struct mount *m, void (*visit)(struct mount *m, struct vnode *v))
{
    struct open_file *f = LIST_FIRST(&m->files);

    if (f != NULL)
        f->vnode->references++;
    while (f != NULL) {
        struct vnode *v = f->vnode;

        visit(m, v);
        f = LIST_NEXT(f, link);
        if (f != NULL)
            f->vnode->references++;
        vnode_unref(m, v);
    }
}

void vnodes_init(struct mount *m)
{
    TAILQ_INIT(&m->unused);
    TAILQ_INIT(&m->with_layouts);
    directory_cache_init(&m->directories);
    loop_timer_init(&m->eviction, m->loop, evict, m);
}

void vnodes_release(struct mount *m)
{
    while (!LIST_EMPTY(&m->files)) {
        struct vnode *v = LIST_FIRST(&m->files)->vnode;

        CHECK(v->references == 1 && v->file->running_invalidation != 0);
        vnode_unref(m, v);
    }
    while (!TAILQ_EMPTY(&m->unused))
        free_unused(m, TAILQ_FIRST(&m->unused));
    hash_table_release(&m->vnodes);
    kept_pages_release(&m->kept_pages);
    directory_cache_clear(&m->directories);
    acl_cache_clear(&m->acls);
    loop_timer_release(&m->eviction);
}

/* ---- open files without a name ---- */

void vnode_report_unnamed(struct mount *m, struct vnode *v)
{
    struct unnamed_reports *u = &m->unnamed;
    bool is_open = v->file->open_handles > 0 && S_ISREG(v->mode);

    if (!is_open && !v->file->may_be_unnamed)
        return;
    v->file->may_be_unnamed = is_open;
    if (!ARRAY_RESERVE(u->ids, u->cap, u->count + 1))
        return;
    u->ids[u->count++] = v->id;
    loop_timer_set(&u->timer, 0);
}

/* An NFS server keeps files open that no client uses, so those of an export count only once they are written again. */
static void note_lost_name(struct mount *m, struct vnode *v)
{
    if (v->file == NULL)
        return;
    m->reported_ms = 0; /* in case a purge cannot reach the mount */
    if (m->export == NULL)
        vnode_report_unnamed(m, v);
}

/* ---- invalidations ---- */

/* A short read lowers the kernel's size only if no invalidation overtakes it.  Otherwise the kernel returns zeros up to its old
 * size. Later reads that are still locating do not count, because there might always be one. */
static bool may_overtake_short_read(const struct vnode *v)
{
    const struct open_file *f = v->file;
    const struct running_read *r;

    LIST_FOREACH (r, &f->reads, link)
        if ((r->is_locating && r->wanted_invalidation <= f->done_invalidation) || (f->has_shrunk && r->end > v->size))
            return true;
    return false;
}

void vnode_start_invalidation(struct mount *m, struct vnode *v)
{
    struct open_file *f = v->file;

    if (f->running_invalidation != 0 || f->wanted_invalidation == f->done_invalidation)
        return;
    if (!m->is_stopping && may_overtake_short_read(v))
        return;
    f->running_invalidation = f->wanted_invalidation;
    f->least_size = S_ISREG(v->mode) && v->must_raise_size ? v->size : 0;
    f->raised_size = f->least_size;
    v->must_raise_size = false;
    v->references++;
    m->options.invalidate(m->options.arg, v->id);
}

void vnode_refresh_kernel(struct mount *m, struct vnode *v)
{
    if (!v->is_stale_in_kernel)
        return;
    v->is_stale_in_kernel = false;
    v->file->wanted_invalidation++;
    vnode_start_invalidation(m, v);
}

const _Atomic uint64_t *mount_least_size(struct mount *m, uint64_t id)
{
    return &vnode_find(m, id)->file->least_size;
}

void vnode_invalidated(struct mount *m, struct vnode *v)
{
    struct open_file *f = v->file;

    CHECK(f->running_invalidation != 0);
    f->done_invalidation = f->running_invalidation;
    f->running_invalidation = 0;
    v->greatest_size = max_u64(v->greatest_size, f->raised_size);
    vnode_start_invalidation(m, v);
}

static void uncount_layouts(struct mount *m, struct vnode *v)
{
    if (v->layouts.count == 0)
        return;
    m->layout_bytes -= v->layouts.memory_bytes + LAYOUT_EXTRA_BYTES;
    TAILQ_REMOVE(&m->with_layouts, v, layout_link);
}

void vnode_drop_layouts(struct mount *m, struct vnode *v)
{
    uncount_layouts(m, v);
    layout_cache_release(&v->layouts);
}

static bool has_paged_handles(const struct vnode *v)
{
    return v->file != NULL && v->file->paged_handles > 0;
}

/* The extents go first, or a read could fill a dropped page from them again. */
void vnode_outdate_content(struct mount *m, struct vnode *v)
{
    vnode_drop_layouts(m, v);
    v->is_stale_in_kernel = true;
    if (has_paged_handles(v))
        vnode_refresh_kernel(m, v);
}

void vnode_outdate(struct mount *m, struct vnode *v)
{
    v->must_raise_size = true;
    vnode_outdate_content(m, v);
}

void mount_outdate(struct mount *m, uint64_t id)
{
    struct vnode *v = vnode_find(m, id);

    if (v != NULL)
        vnode_outdate(m, v);
}

bool vnode_is_growing_in_kernel(const struct vnode *v)
{
    const struct open_file *f = v->file;

    if (f == NULL || f->paged_handles == 0)
        return false;
    return v->must_raise_size || (f->running_invalidation != 0 && f->least_size != 0);
}

bool vnode_may_have_dirty_pages(const struct vnode *v)
{
    const struct mount_handle *h;

    if (v->size == 0 && v->file->dirty_size == 0)
        return false;
    LIST_FOREACH (h, &v->file->handles, link)
        if (h->may_be_mapped && !h->is_released)
            return true;
    return false;
}

void vnodes_drop_changed_directories(struct mount *m)
{
    for (uint32_t i = 0; i < m->changed_directory_count; i++)
        m->options.drop_attributes(m->options.arg, m->changed_directories[i]);
    m->changed_directory_count = 0;
}

/* A directory keeps its attributes until the next lock.  Otherwise each path through a busy one would cost a call. */
static void outdate_attributes(struct mount *m, struct vnode *v, bool keeps_pages)
{
    bool is_in_kernel = v->shown_until_ms > mount_now_ms(m);

    v->is_current = false;
    v->shown_until_ms = 0;
    if (!is_in_kernel || (!keeps_pages && has_paged_handles(v))) /* they are dropped with the pages */
        return;
    if (!S_ISDIR(v->mode)) {
        m->options.drop_attributes(m->options.arg, v->id);
        return;
    }
    if (m->changed_directory_count == CHANGED_DIRECTORIES_MAX)
        vnodes_drop_changed_directories(m);
    m->changed_directories[m->changed_directory_count++] = v->id;
}

/* For a change that may have left the content alone.  Dropping the attributes at once could overtake a short read, whereas an
 * invalidation waits for it.  Predicted content has no data version yet. */
static void outdate_all_but_pages(struct mount *m, struct vnode *v)
{
    bool keeps_pages = !has_paged_handles(v) || !(v->is_predicted || may_overtake_short_read(v));

    outdate_attributes(m, v, keeps_pages);
    if (!keeps_pages)
        vnode_outdate_content(m, v);
}

/* ---- the feed ---- */

static void note_change(struct mount *m, uint64_t id, uint64_t position)
{
    uint64_t *slot = &m->changed_at[hash_of(id) % CHANGE_SLOTS];

    *slot = max_u64(*slot, position);
}

static void apply_entries(struct mount *m, const uint64_t *ids, size_t count, size_t same_data_count, bool have_lost_names)
{
    for (size_t i = 0; i < count; i++) {
        struct vnode *v = vnode_find(m, ids[i]);

        note_change(m, ids[i], m->feed_position);
        if (v == NULL)
            continue;
        if (i < same_data_count) {
            outdate_all_but_pages(m, v);
        } else {
            outdate_attributes(m, v, false);
            vnode_outdate_content(m, v); /* the feed has no sizes, and the file may have shrunk */
            private_pages_note_change(m, v->id);
        }
        if (have_lost_names) {
            m->outdated_until_ms = max_u64(m->outdated_until_ms, v->named_until_ms);
            note_lost_name(m, v);
        }
    }
}

static void apply_recalls(struct mount *m, const Fs__Feed *feed)
{
    for (size_t i = 0; i < feed->n_recalled; i++) {
        note_change(m, feed->recalled[i], m->feed_position);
        directory_cache_drop(&m->directories, feed->recalled[i]);
    }
}

/* A file keeps its pages if the next result shows the same content.  For an open one, refresh_tick() asks for that. */
void vnodes_reset(struct mount *m)
{
    struct vnode *v;

    HASH_FOREACH (v, &m->vnodes, table_link) {
        outdate_all_but_pages(m, v);
        v->is_from_old_feed = true;
        v->leased_until_ms = 0;
        m->outdated_until_ms = max_u64(m->outdated_until_ms, v->named_until_ms);
        vnode_drop_layouts(m, v);
        if (v->file != NULL && v->file->unconfirmed_ms == 0)
            v->file->unconfirmed_ms = mount_now_ms(m);
    }
    directory_cache_clear(&m->directories);
    m->directories.epoch = 0;
    acl_cache_clear(&m->acls); /* a restore may use a version again */
    memset(m->changed_at, 0, sizeof m->changed_at);
    m->feed_id = 0;
    m->feed_position = 0;
}

/* The feed leaves this mount's changes out, and the result that begins a feed may be older than one that has arrived before it. */
static void note_own_change(struct mount *m, uint64_t id, const Fs__Feed *feed)
{
    struct feed_mark *mark = &m->own_changes[feed->id == m->feed_id];

    if (mark->id != feed->id)
        *mark = (struct feed_mark){.id = feed->id};
    mark->position = max_u64(mark->position, feed->position);
    if (feed->id == m->feed_id)
        note_change(m, id, feed->position);
}

static void begin_feed(struct mount *m, const Fs__Feed *feed)
{
    vnodes_reset(m);
    m->reported_ms = 0; /* a new holder does not know which files are open */
    if (!LIST_EMPTY(&m->files) && loop_timer_pending(&m->tick))
        loop_timer_set(&m->tick, 0); /* for refresh_tick() */
    m->feed_id = feed->id;
    m->feed_position = feed->position;
    m->reset_position = feed->position;
    for (size_t i = 0; i < ARRAY_LEN(m->own_changes); i++)
        if (m->own_changes[i].id == feed->id)
            m->reset_position = max_u64(m->reset_position, m->own_changes[i].position);
}

void vnodes_follow_feed(struct mount *m, const Fs__Feed *feed, uint64_t sent_ms)
{
    if (feed != NULL && (feed->id != m->feed_id || (feed->is_reset && feed->position > m->feed_position))) {
        begin_feed(m, feed);
    } else if (feed != NULL && feed->position > m->feed_position) {
        m->feed_position = feed->position;
        apply_recalls(m, feed);
        apply_entries(m, feed->changed, feed->n_changed, feed->changed_with_same_data, false);
        apply_entries(m, feed->unnamed, feed->n_unnamed, feed->unnamed_with_same_data, true);
    }
    if (feed != NULL)
        m->fresh_until_ms = max_u64(m->fresh_until_ms, sent_ms + CACHE_LEASE_MS);
}

static bool is_of_present_feed(const struct mount *m, const Fs__Feed *feed)
{
    return feed != NULL && feed->id == m->feed_id && feed->position >= m->reset_position;
}

bool vnode_is_as_in_result(const struct mount *m, const struct vnode *v, const Fs__Feed *feed)
{
    return m->is_snapshot || (is_of_present_feed(m, feed) && feed->position >= m->changed_at[hash_of(v->id) % CHANGE_SLOTS]);
}

static uint32_t freshness_ms(const struct mount *m)
{
    if (m->is_snapshot)
        return CACHE_LEASE_MS;
    return (uint32_t)(m->fresh_until_ms - min_u64(m->fresh_until_ms, mount_now_ms(m)));
}

Fs__Feed vnodes_present_feed(const struct mount *m)
{
    uint64_t position = max_u64(m->feed_position, m->reset_position);

    if (m->own_changes[1].id == m->feed_id)
        position = max_u64(position, m->own_changes[1].position);
    return *FS_MESSAGE(Feed, feed, .id = m->feed_id, .position = position);
}

/* ---- leases ---- */

static uint32_t inode_lease_ms(const struct mount *m, const struct vnode *v)
{
    if (m->is_snapshot || INJECTED(FS_BUG_OPENS_OLD_NAME))
        return CACHE_LEASE_MS;
    return (uint32_t)(v->leased_until_ms - min_u64(v->leased_until_ms, clock_mono_ms()));
}

/* It reads the clock, because the process may have been stopped since the loop has.  The rename of a link takes a file from its
 * home even if that is neither of the call's directories. */
uint32_t vnode_home_lease_ms(const struct mount *m, const struct vnode *v)
{
    if (!v->is_current || v->links == 0 || v->home == 0)
        return 0;
    if (!S_ISDIR(v->mode) && directory_cache_is_renaming(&m->directories, v->links, v->name_hash))
        return 0;
    return directory_cache_lease_ms(&m->directories, v->home, v->id, clock_mono_ms());
}

static uint32_t own_directory_lease_ms(const struct mount *m, const struct vnode *v)
{
    if (!v->is_current || !S_ISDIR(v->mode))
        return 0;
    return directory_cache_lease_ms(&m->directories, v->id, 0, clock_mono_ms());
}

/* Of the leases whose recall names the inode itself. */
static uint32_t direct_lease_ms(const struct mount *m, const struct vnode *v)
{
    return (uint32_t)max_u64(inode_lease_ms(m, v), own_directory_lease_ms(m, v));
}

uint32_t vnode_lease_ms(const struct mount *m, const struct vnode *v)
{
    return (uint32_t)max_u64(direct_lease_ms(m, v), vnode_home_lease_ms(m, v));
}

bool vnode_is_covered(const struct mount *m, const struct vnode *v)
{
    if (S_ISDIR(v->mode))
        return own_directory_lease_ms(m, v) > 0 && !directory_cache_is_removing(&m->directories, v->id);
    return vnode_home_lease_ms(m, v) > 0;
}

static bool follows_recalls(const struct mount *m, uint64_t id, uint64_t sent_ms)
{
    return sent_ms > m->recalled_ms[hash_of(id) % RECALL_SLOTS];
}

bool vnode_may_take_lease(const struct mount *m, const struct vnode *v, const Fs__Feed *feed, uint64_t sent_ms)
{
    return v->is_current && !vnode_is_ahead(m, v) && vnode_is_as_in_result(m, v, feed) && follows_recalls(m, v->id, sent_ms);
}

void vnodes_give_up_lease(struct mount *m, uint64_t id)
{
    struct vnode *v = vnode_find(m, id);

    m->recalled_ms[hash_of(id) % RECALL_SLOTS] = mount_now_ms(m);
    if (v != NULL)
        v->leased_until_ms = 0;
}

void vnodes_give_up_directory(struct mount *m, uint64_t id)
{
    m->recalled_ms[hash_of(id) % RECALL_SLOTS] = mount_now_ms(m);
    directory_cache_drop(&m->directories, id);
}

/* The lookup of a file's name brings its permissions, but a path may begin at a directory without any lookup. */
static uint32_t attributes_timeout_ms(const struct mount *m, const struct vnode *v)
{
    if (!v->is_current)
        return 0;
    if (S_ISDIR(v->mode))
        return (uint32_t)min_u64(freshness_ms(m), vnode_lease_ms(m, v));
    return freshness_ms(m);
}

bool vnode_is_fresh(const struct mount *m, const struct vnode *v)
{
    return v != NULL && attributes_timeout_ms(m, v) > 0;
}

struct bytes vnode_acl(const struct mount *m, const struct vnode *v)
{
    return acl_cache_find(&m->acls, v->id, v->acl_version);
}

/* ---- results ---- */

/* For a change by another mount.  The kernel drops its ACLs before it asks for attributes, so another thread may have fetched the
 * old ones since.  It keeps them when it finds a cached inode under a name that it had not cached. */
static void note_permissions(const struct mount *m, struct vnode *v, const Fs__Inode *in)
{
    bool has_other_acls = in->acl_version != v->acl_version;

    if (v->file != NULL && (has_other_acls || in->mode != v->mode || in->uid != v->uid || in->gid != v->gid))
        v->file->access_changed_ms = mount_now_ms(m);
    v->must_drop_acls |= has_other_acls;
    v->must_repeat_attributes |= has_other_acls && v->version != 0;
}

static uint64_t data_version_of(const Fs__Inode *in)
{
    return in->data_version != 0 ? in->data_version : in->version;
}

/* Whether the content is that of the vnode, apart from the mount's own change, which the kernel has made to its pages too. */
static bool has_same_data(const struct vnode *v, const Fs__Inode *in, bool is_change)
{
    if (is_change && (in->previous_version == v->version || in->previous_data_version == v->data_version))
        return true;
    return data_version_of(in) == v->data_version;
}

/* For other content than the vnode has.  A result may show the mount's own commit before that has its response.  An NFS server
 * keeps files open that no client uses. */
static void note_missed_change(const struct mount *m, const struct vnode *v)
{
    struct mount_handle *h;

    if (v->file == NULL || v->is_predicted || !TAILQ_EMPTY(&v->file->batches) || m->export != NULL)
        return;
    LIST_FOREACH (h, &v->file->handles, link)
        h->has_missed_change = !h->is_writable;
    if (v->file->kind == FILE_UNCHANGED)
        v->file->kind = FILE_CHANGED;
}

/* The feed was not applied to the inode while it had no vnode, and may have overtaken this result. */
static void adopt_kept_pages(struct mount *m, struct vnode *v, const Fs__Inode *in)
{
    if (kept_pages_take(&m->kept_pages, v->id) != data_version_of(in))
        return;
    v->has_known_pages = true;
    v->is_from_old_feed = true;
}

static void copy_inode(struct mount *m, struct vnode *v, const Fs__Inode *in)
{
    v->has_moved |= v->version != 0 && in->parent != v->parent;
    v->version = in->version;
    v->data_version = data_version_of(in);
    v->is_predicted = false;
    v->size = min_u64(in->size, FS_FILE_BYTES_MAX);
    v->greatest_size = max_u64(v->greatest_size, v->size);
    v->subvolume = in->subvolume;
    v->live_bytes = in->live_bytes;
    v->atime = (struct timespec){in->atime_s, in->atime_ns};
    v->mtime = (struct timespec){in->mtime_s, in->mtime_ns};
    v->ctime = (struct timespec){in->ctime_s, in->ctime_ns};
    v->mode = in->mode;
    v->uid = in->uid;
    v->gid = in->gid;
    v->links = in->links;
    v->device = in->device;
    v->parent = in->parent;
    v->generation = in->generation;
    v->has_xattrs = in->xattrs != 0;
    v->has_capability = in->has_capability;
    v->has_access_acl = in->has_access_acl;
    v->has_default_acl = in->has_default_acl;
    v->acl_version = in->acl_version;
    v->emptied_version = in->emptied_version;
    forget_losses_if_gone(m, v);
}

static bool is_later(struct timespec a, struct timespec b)
{
    return a.tv_sec != b.tv_sec ? a.tv_sec > b.tv_sec : a.tv_nsec > b.tv_nsec;
}

/* The next commit must not set the ctime back. */
static void keep_ctime(struct vnode *v)
{
    if (v->file != NULL && is_later(v->ctime, v->file->changed))
        v->file->changed = v->ctime;
}

struct vnode *vnode_learn(struct mount *m, const Fs__Inode *inode, const Fs__Feed *feed, uint64_t sent_ms, bool is_change)
{
    if (is_change && feed != NULL)
        note_own_change(m, inode->id, feed);
    struct vnode *v = vnode_find_or_add(m, inode->id);

    if (v == NULL || vnode_is_ahead(m, v))
        return v;
    if (v->version == 0 && inode->version != 0)
        adopt_kept_pages(m, v, inode);
    bool is_latest = vnode_is_as_in_result(m, v, feed);
    bool may_go_back = v->is_from_old_feed && is_latest;
    bool corrects_prediction = v->is_predicted && inode->version == v->version;

    if (v->version == 0 || inode->version > v->version || (may_go_back && inode->version != v->version) || corrects_prediction) {
        bool keeps_pages = v->version == 0 || has_same_data(v, inode, is_change);
        bool has_shrunk = inode->size < v->size;

        if (!keeps_pages)
            note_missed_change(m, v);
        /* The feed has caused an invalidation already, and a second one could overtake a short read. */
        if (!is_change && is_latest && !v->is_from_old_feed && inode->size <= v->size)
            keeps_pages = true;
        if (v->is_predicted) /* a change may have failed */
            keeps_pages = false;
        if (!is_change || inode->previous_version != v->version)
            note_permissions(m, v, inode);
        if (v->links != 0 && inode->links == 0)
            note_lost_name(m, v);
        if (v->is_from_old_feed && !keeps_pages && has_paged_handles(v)) /* no feed has told of this change */
            private_pages_note_change(m, v->id);
        if (v->file != NULL && has_shrunk)
            v->file->has_shrunk = true;
        copy_inode(m, v, inode);
        if (v->file != NULL && v->file->running_invalidation != 0 && v->size < v->file->least_size) {
            v->file->least_size = v->size;
            keeps_pages = false; /* the caller may have taken the greater size already */
        }
        if (keeps_pages)
            vnode_drop_layouts(m, v);
        else if (has_shrunk)
            vnode_outdate_content(m, v);
        else
            vnode_outdate(m, v); /* only now, because the invalidation may start at once, and needs the new size */
        v->is_current = false;
        if (is_change)
            keep_ctime(v);
    }
    v->learned_ms = mount_now_ms(m);
    if (is_latest && inode->version == v->version) {
        v->is_current = true;
        v->is_from_old_feed = false;
        if (v->file != NULL)
            v->file->unconfirmed_ms = 0;
        v->home = inode->home;
        if (follows_recalls(m, v->id, sent_ms))
            v->leased_until_ms = max_u64(v->leased_until_ms, sent_ms + inode->lease_ms);
    }
    if (inode->lease_ms > 0)
        mount_watch_leases(m, inode->lease_ms);
    return v;
}

void vnode_predict(struct mount *m, struct vnode *v, struct timespec time)
{
    v->last_change = m->backlog.last;
    v->is_predicted = true;
    v->ctime = time;
    keep_ctime(v);
}

/* After any failure, no vnode is current. */
void vnode_confirm(struct mount *m, const Fs__Inode *inode, const Fs__Feed *feed, uint64_t sent_ms)
{
    struct vnode *v = vnode_find(m, inode->id);
    bool is_as_predicted = v != NULL && v->is_predicted && v->is_current && inode->previous_version == v->version;

    if (is_as_predicted && vnode_is_ahead(m, v)) {
        v->version = inode->version;
        v->data_version = data_version_of(inode);
    } else if (is_as_predicted) {
        copy_inode(m, v, inode);
    }
    (void)vnode_learn(m, inode, feed, sent_ms, true);
}

void vnode_keep_layout(struct mount *m, struct vnode *v, uint64_t version, const Fs__Feed *feed, struct file_layout *layout)
{
    bool is_wanted = v->file != NULL || (mount_leases_directories(m) && layout->memory_bytes <= KEPT_LAYOUT_BYTES);

    if (!is_wanted || version != v->version || !v->is_current || v->is_predicted || !vnode_is_as_in_result(m, v, feed))
        free(layout);
    else
        vnode_add_layout(m, v, layout);
}

void vnode_add_layout(struct mount *m, struct vnode *v, struct file_layout *layout)
{
    while (m->layout_bytes > LAYOUT_BYTES_MAX)
        vnode_drop_layouts(m, TAILQ_FIRST(&m->with_layouts));
    uncount_layouts(m, v);
    layout_cache_add(&v->layouts, layout);
    if (v->layouts.count == 0)
        return;
    m->layout_bytes += v->layouts.memory_bytes + LAYOUT_EXTRA_BYTES;
    TAILQ_INSERT_TAIL(&m->with_layouts, v, layout_link);
}

/* ---- what the kernel gets ---- */

static void apply_attributes(struct stat *st, const struct mount_attributes *a)
{
    if ((a->mask & FS_SET_MODE) != 0)
        st->st_mode = (st->st_mode & S_IFMT) | a->mode;
    if ((a->mask & FS_SET_UID) != 0)
        st->st_uid = a->uid;
    if ((a->mask & FS_SET_GID) != 0)
        st->st_gid = a->gid;
    if ((a->mask & FS_SET_ATIME) != 0)
        st->st_atim = a->atime;
    if ((a->mask & FS_SET_MTIME) != 0)
        st->st_mtim = a->mtime;
}

struct mount_entry vnode_entry(const struct mount *m, const struct vnode *v)
{
    struct stat st = {
        .st_ino = fs_inode_number(v->id),
        .st_mode = v->mode,
        .st_nlink = v->links,
        .st_uid = v->uid,
        .st_gid = v->gid,
        .st_rdev = v->device,
        .st_size = (off_t)v->size,
        .st_blksize = PREFERRED_IO_BYTES,
        .st_atim = v->atime,
        .st_mtim = v->mtime,
        .st_ctim = v->ctime,
    };
    const struct open_file *f = v->file;
    uint64_t bytes = v->live_bytes;

    if (f != NULL && !TAILQ_EMPTY(&f->batches)) {
        apply_attributes(&st, &f->sending);
        apply_attributes(&st, &f->unsent);
        st.st_ctim = f->changed;
        st.st_size = (off_t)max_u64(v->size, f->dirty_size);
        bytes = min_u64(bytes + f->dirty_bytes, (uint64_t)st.st_size);
    }
    st.st_blocks = (blkcnt_t)((bytes + S_BLKSIZE - 1) / S_BLKSIZE);
    return (struct mount_entry){.id = v->id,
                                .attributes = st,
                                .timeout_ms = attributes_timeout_ms(m, v),
                                .generation = v->generation,
                                .is_subvolume = v->subvolume == v->id};
}

static struct mount_entry show(const struct mount *m, struct vnode *v)
{
    struct mount_entry entry = vnode_entry(m, v);
    /* The response to a write cannot tell the kernel that it has cleared these bits. */
    bool may_lose_set_id = v->file != NULL && (entry.attributes.st_mode & (S_ISUID | S_ISGID)) != 0 && S_ISREG(v->mode);

    if (v->must_repeat_attributes || may_lose_set_id)
        entry.timeout_ms = 0;
    v->must_repeat_attributes = false;
    if (entry.timeout_ms > 0)
        v->shown_until_ms = max_u64(v->shown_until_ms, mount_now_ms(m) + entry.timeout_ms + OPEN_DELAY_MS);
    return entry;
}

/* The recall of the lease on its parent must find a directory whose permissions the kernel has without a name. */
struct mount_entry vnode_shown_entry(struct mount *m, struct vnode *v)
{
    uint32_t direct_ms = direct_lease_ms(m, v);
    uint32_t home_ms = vnode_home_lease_ms(m, v);
    struct mount_entry entry = show(m, v);

    if (S_ISDIR(v->mode) && home_ms > direct_ms)
        leased_names_add_attributes(&m->names, &entry, v->home);
    return entry;
}

/* The kernel ignores the invalidation of an inode that it is about to create, and only the recall of a name waits for that.  So the
 * permissions of a directory last no longer than its name. */
struct mount_entry vnode_named_entry(struct mount *m, struct vnode *v, const Fs__Feed *feed, uint32_t thread, uint64_t directory,
                                     const char *name)
{
    uint32_t inode_ms = inode_lease_ms(m, v);
    uint32_t directory_ms = v->home == directory ? vnode_home_lease_ms(m, v) : 0;
    struct mount_entry entry = show(m, v);

    if (v->must_drop_acls)
        m->options.drop_attributes(m->options.arg, v->id);
    v->must_drop_acls = false;
    if (!vnode_is_as_in_result(m, v, feed))
        entry.timeout_ms = 0;
    entry.name_timeout_ms = (uint32_t)min_u64(entry.timeout_ms, max_u64(inode_ms, directory_ms));
    if (S_ISDIR(v->mode))
        entry.timeout_ms = entry.name_timeout_ms;
    if (entry.name_timeout_ms > 0)
        v->named_until_ms = max_u64(v->named_until_ms, mount_now_ms(m) + entry.name_timeout_ms + OPEN_DELAY_MS);
    v->name_hash = vnode_name_hash(directory, name);
    leased_names_add(&m->names, thread, &entry, directory, name, entry.name_timeout_ms > inode_ms);
    return entry;
}

uint32_t vnode_name_hash(uint64_t directory, const char *name)
{
    return crc32c(hash_of(directory), name, strlen(name));
}
