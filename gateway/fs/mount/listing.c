/* Lists a directory by pages, each of which continues after a name.  A handle keeps a log of the names that it has fetched, and an
 * offset is a position in that log, so that seekdir() also continues by name.  An NFS server opens a new handle for each
 * request, so the offsets of an exported mount are those of offset_cache.h. */
#include "gateway/fs/mount/listing.h"

#include <stdlib.h>

#include "gateway/fs/mount/directories.h"
#include "gateway/fs/mount/export.h"
#include "gateway/fs/mount/name_log.h"
#include "gateway/fs/mount/offset_cache.h"
#include "gateway/fs/mount/operation.h"
#include "gateway/fs/mount/vnodes.h"
#include "needle/check.h"

#define PAGE_ENTRIES  512u
#define LOG_BYTES_MAX (256u << 20) /* the older half is then dropped, and its offsets are invalid */

enum { OFFSET_START, OFFSET_AFTER_DOT, OFFSET_AFTER_DOTS, OFFSET_LOG };
static_assert(NAME_OFFSET_MIN == OFFSET_LOG, "the offsets of names follow those of the dots");

struct listed_entry {
    uint64_t offset;
    uint64_t position; /* of its name in the log */
    uint64_t id;
    uint32_t type;
};

struct directory_cursor {
    struct name_log log;

    /* The last page. */
    uint64_t page_offset, fetched_ms;
    Fs__Feed feed;        /* only its id and position */
    uint64_t seen_change; /* the last of the backlog that it includes */
    bool has_page, has_more, has_inodes;
    uint32_t count;
    struct listed_entry entries[PAGE_ENTRIES];

    /* The last response, as indexes into the page, and its thread.  Only an exported mount uses these. */
    uint32_t response_start, response_end;
    uint32_t next_to_take; /* see listing_take_entry() */
    uint64_t taken_id;
    uint32_t thread;
    bool is_of_ganesha;
    LIST_ENTRY(directory_cursor) link;
};

struct list_operation {
    struct operation op;
    uint64_t offset;
    bool wants_attributes;
};

/* ---- cursors ---- */

static struct directory_cursor *new_cursor(struct mount *m)
{
    struct directory_cursor *c = calloc(1, sizeof *c);

    if (c != NULL && m->export != NULL)
        LIST_INSERT_HEAD(&m->export->cursors, c, link);
    return c;
}

static void cache_response(struct mount_export *e, const struct directory_cursor *c, bool is_preferred)
{
    for (uint32_t i = c->response_start; i < c->response_end; i++)
        offset_cache_add(e->offsets, c->entries[i].offset, name_log_at(&c->log, c->entries[i].position), is_preferred);
}

/* The NFS server's own response has ended somewhere in the last one of its handle, and the client will continue there. */
void directory_cursor_free(struct mount *m, struct directory_cursor *c)
{
    if (c == NULL)
        return;
    if (m->export != NULL) {
        cache_response(m->export, c, true);
        LIST_REMOVE(c, link);
    }
    name_log_release(&c->log);
    free(c);
}

bool listing_is_examining(const struct mount *m, uint32_t thread, uint64_t id)
{
    const struct directory_cursor *c;

    LIST_FOREACH (c, &m->export->cursors, link)
        if (c->is_of_ganesha && c->thread == thread && c->taken_id == id)
            return true;
    return false;
}

bool listing_take_entry(struct mount *m, uint32_t thread, uint64_t id)
{
    struct directory_cursor *c;

    if (listing_is_examining(m, thread, id))
        return true;
    LIST_FOREACH (c, &m->export->cursors, link) {
        if (thread == 0 || c->thread != thread)
            continue;
        for (uint32_t i = c->next_to_take; i < c->response_end; i++) {
            if (c->entries[i].id == id) {
                c->next_to_take = i + 1;
                c->taken_id = id;
                return true;
            }
        }
    }
    return false;
}

/* The name after which the listing continues.  NULL: its offset is unknown. */
static const char *previous_name(const struct list_operation *l)
{
    const struct directory_cursor *c = l->op.handle->cursor;
    const struct mount_export *e = l->op.mount->export;

    if (l->offset < OFFSET_LOG)
        return "";
    if (e == NULL)
        return name_log_at(&c->log, l->offset - OFFSET_LOG);
    for (uint32_t i = 0; i < c->count; i++)
        if (c->entries[i].offset == l->offset)
            return name_log_at(&c->log, c->entries[i].position);
    return offset_cache_find(e->offsets, l->op.vnode->id, l->offset);
}

/* ---- pages ---- */

static struct bytes name_of(const Fs__DirectoryEntry *e)
{
    return bytes_of(e->name.data, e->name.len);
}

static int add_to_page(struct list_operation *l, struct bytes name, uint64_t id, uint32_t type)
{
    struct directory_cursor *c = l->op.handle->cursor;
    uint64_t position;

    if (name.n == 0 || name.n > FS_NAME_MAX || memchr(name.p, '\0', name.n) != NULL)
        return DFS_EPROTO;
    int rc = name_log_add(&c->log, name, &position);
    if (rc != 0)
        return rc;
    uint64_t offset = l->op.mount->export != NULL ? name_offset(l->op.vnode->id, name) : OFFSET_LOG + position;

    c->entries[c->count++] = (struct listed_entry){.offset = offset, .position = position, .id = id, .type = type & S_IFMT};
    return 0;
}

/* The page is empty, and is valid only once the caller sets `has_page`. */
static void begin_page(struct list_operation *l, const Fs__Feed *feed, uint64_t seen_change, bool has_more)
{
    struct directory_cursor *c = l->op.handle->cursor;

    name_log_trim(&c->log, l->op.mount->export != NULL ? 0 : LOG_BYTES_MAX); /* an export needs only the page's names */
    c->count = 0;
    c->response_end = 0;
    c->page_offset = max_u64(l->offset, OFFSET_AFTER_DOTS);
    c->fetched_ms = mount_now_ms(l->op.mount);
    c->feed = feed != NULL ? (Fs__Feed){.id = feed->id, .position = feed->position} : (Fs__Feed){0};
    c->seen_change = seen_change;
    c->has_page = false;
    c->has_more = has_more;
    c->has_inodes = l->wants_attributes;
}

static int take_page(struct list_operation *l, const Fs__Result *result)
{
    int rc = result->n_entries <= PAGE_ENTRIES && (result->n_entries > 0 || !result->has_more) ? 0 : DFS_EPROTO;

    begin_page(l, result->feed, l->op.seen_change, result->has_more);
    for (size_t i = 0; rc == 0 && i < result->n_entries; i++) {
        const Fs__DirectoryEntry *e = result->entries[i];

        rc = add_to_page(l, name_of(e), e->id, e->type);
        if (e->inode != NULL)
            (void)vnode_learn(l->op.mount, e->inode, result->feed, l->op.sent_ms, false);
    }
    l->op.handle->cursor->has_page = rc == 0;
    if (rc == 0)
        directories_learn_listing(l->op.mount, result);
    return rc;
}

/* Otherwise one List is cheaper than the lookups that would follow. */
static bool has_current_inodes(struct mount *m, struct cached_name *const *names, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        const struct vnode *v = vnode_find(m, names[i]->id);

        if (v == NULL || !v->is_current)
            return false;
    }
    return true;
}

/* Returns whether a lease on the directory has given the page. */
static bool take_cached_page(struct list_operation *l, struct bytes after)
{
    struct mount *m = l->op.mount;
    const struct cached_directory *d = directories_find_listable(m, l->op.vnode->id);
    bool is_found;
    int rc = 0;

    if (d == NULL)
        return false;
    uint32_t first = cached_directory_position(d, after, &is_found);

    first += is_found;
    uint32_t count = (uint32_t)min_u64(d->count - first, PAGE_ENTRIES);
    const Fs__Feed feed = vnodes_present_feed(m);

    if (count == 0 && !d->is_complete)
        return false;
    if (count != 0 && l->wants_attributes && !has_current_inodes(m, d->names + first, count))
        return false;
    begin_page(l, &feed, m->backlog.last, first + count < d->count || !d->is_complete);
    for (uint32_t i = first; rc == 0 && i < first + count; i++)
        rc = add_to_page(l, cached_name_text(d->names[i]), d->names[i]->id, d->names[i]->type);
    l->op.handle->cursor->has_page = rc == 0;
    return true;
}

/* Finds the index of the entry that follows the offset.  Returns false if the page cannot serve it. */
static bool find_in_page(const struct directory_cursor *c, uint64_t offset, uint32_t *index)
{
    bool is_found = max_u64(offset, OFFSET_AFTER_DOTS) == c->page_offset;

    for (*index = 0; !is_found && *index < c->count; ++*index)
        is_found = c->entries[*index].offset == offset;
    return c->has_page && is_found && (*index < c->count || !c->has_more);
}

static bool add_plain(struct mount_request *r, const char *name, uint64_t next_offset, uint64_t id, uint32_t type)
{
    return r->add_entry(
        r, &(struct mount_dirent){name, next_offset, {.attributes = {.st_ino = fs_inode_number(id), .st_mode = type}}});
}

static bool add_listed(struct list_operation *l, const struct listed_entry *e)
{
    struct mount *m = l->op.mount;
    const struct directory_cursor *c = l->op.handle->cursor;
    const char *name = name_log_at(&c->log, e->position);
    struct vnode *v = NULL;

    if (l->wants_attributes)
        v = vnode_find(m, e->id);
    if (!vnode_is_fresh(m, v) || vnode_is_growing_in_kernel(v) || !vnode_is_as_in_result(m, v, &c->feed) ||
        v->last_change > c->seen_change)
        return add_plain(l->op.request, name, e->offset, e->id, e->type);
    struct mount_entry entry = vnode_named_entry(m, v, &c->feed, l->op.request->thread, l->op.vnode->id, name);

    return l->op.request->add_entry(l->op.request, &(struct mount_dirent){name, e->offset, entry});
}

/* After an empty response, a client still continues from the one before it. */
static void note_response(struct list_operation *l, uint32_t start, uint32_t end)
{
    struct directory_cursor *c = l->op.handle->cursor;

    if (l->op.mount->export == NULL || start == end)
        return;
    c->response_start = start;
    c->response_end = end;
    c->next_to_take = start;
    if (c->thread != l->op.request->thread)
        c->is_of_ganesha = export_server_of(l->op.mount, l->op.request) == NFS_SERVER_GANESHA;
    c->thread = l->op.request->thread;
    cache_response(l->op.mount->export, c, false);
}

static void respond(struct list_operation *l, uint32_t index)
{
    const struct directory_cursor *c = l->op.handle->cursor;
    const struct vnode *v = l->op.vnode;
    bool has_room = true;
    uint32_t end = index;

    if (l->offset == OFFSET_START)
        has_room = add_plain(l->op.request, ".", OFFSET_AFTER_DOT, v->id, S_IFDIR);
    if (has_room && l->offset <= OFFSET_AFTER_DOT)
        has_room = add_plain(l->op.request, "..", OFFSET_AFTER_DOTS, v->parent, S_IFDIR);
    while (has_room && end < c->count && add_listed(l, &c->entries[end]))
        end++;
    note_response(l, index, end);
    operation_end(&l->op, 0);
}

static void on_page(struct operation *op, const struct outcome *outcome)
{
    struct list_operation *l = CONTAINER_OF(op, struct list_operation, op);

    if (outcome->error != 0) {
        operation_end(op, outcome->error);
        return;
    }
    if (op->handle->is_released) {
        operation_end(op, EBADF);
        return;
    }
    int rc = take_page(l, outcome->result);
    if (rc != 0)
        operation_end(op, errno_of(rc));
    else
        respond(l, 0);
}

static void fetch_page(struct list_operation *l, struct bytes after)
{
    Fs__List *list = FS_MESSAGE(List, list, .directory = l->op.vnode->id, .after = binary_of(after), .limit = PAGE_ENTRIES,
                                .wants_inodes = l->wants_attributes);
    Fs__Call *call = FS_CALL(LIST, list, list);
    Fs__DirectoryRequest request;

    if (!take_cached_page(l, after)) {
        call->directory_request = directories_ask_for_lease(l->op.mount, list->directory, after, &request);
        operation_call(&l->op, call, on_page);
    } else if (l->op.handle->cursor->has_page) {
        respond(l, 0);
    } else {
        operation_end(&l->op, ENOMEM);
    }
}

/* ---- scans for an offset that an exported mount has not cached ---- */

static void on_scanned(struct operation *op, const struct outcome *outcome);

static void scan_after(struct operation *op, struct bytes name)
{
    Fs__List *list = FS_MESSAGE(List, list, .directory = op->vnode->id, .after = binary_of(name));

    if (op->request->is_abandoned)
        operation_end(op, EINTR);
    else
        operation_call(op, FS_CALL(LIST, list, list), on_scanned);
}

static void on_scanned(struct operation *op, const struct outcome *outcome)
{
    struct list_operation *l = CONTAINER_OF(op, struct list_operation, op);
    const Fs__Result *result = outcome->result;
    struct bytes name = BYTES_NONE;

    if (outcome->error != 0) {
        operation_end(op, outcome->error);
        return;
    }
    for (size_t i = 0; i < result->n_entries; i++) {
        name = name_of(result->entries[i]);
        if (name_offset(op->vnode->id, name) == l->offset) {
            fetch_page(l, name);
            return;
        }
    }
    if (result->has_more && name.n != 0)
        scan_after(op, name);
    else
        operation_end(op, EINVAL);
}

static void end_scan(struct operation *op)
{
    struct mount_export *e = op->mount->export;

    e->is_scanning = false;
    if (!op->mount->is_freeing)
        operations_resume(&e->scan_waiters, 0);
}

/* One runs at a time, so that invented offsets cannot keep the holder busy. */
static void begin_scan(struct operation *op)
{
    struct mount_export *e = op->mount->export;

    if (e->is_scanning) {
        operation_wait(op, &e->scan_waiters, 0, begin_scan);
        return;
    }
    e->is_scanning = true;
    op->release = end_scan;
    scan_after(op, BYTES_NONE);
}

/* ---- requests ---- */

void mount_list(struct mount *m, struct mount_request *r, struct mount_handle *h, uint64_t offset, bool wants_attributes)
{
    struct list_operation *l = operation_on_handle(m, r, h, sizeof *l);
    uint32_t index;

    if (l == NULL)
        return;
    leased_names_note_request(&m->names, r->thread);
    l->offset = offset;
    l->wants_attributes = wants_attributes;
    if (h->cursor == NULL)
        h->cursor = new_cursor(m);
    if (h->cursor == NULL) {
        operation_end(&l->op, ENOMEM);
        return;
    }
    const struct directory_cursor *c = h->cursor;
    const char *after = previous_name(l);

    if (after == NULL && m->export != NULL && offset <= NAME_OFFSET_MAX) {
        begin_scan(&l->op);
    } else if (after == NULL) {
        operation_end(&l->op, EINVAL);
    } else if (offset != OFFSET_START && find_in_page(c, offset, &index) && mount_now_ms(m) - c->fetched_ms < CACHE_LEASE_MS &&
               (c->has_inodes || !wants_attributes)) {
        respond(l, index);
    } else {
        fetch_page(l, bytes_str(after));
    }
}
