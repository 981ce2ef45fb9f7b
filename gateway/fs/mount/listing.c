/* Lists a directory by pages, each of which continues after a name.  A handle keeps a log of the names that it has fetched, and an
 * offset is a position in that log, so that seekdir() also continues by name. */
#include "gateway/fs/mount/listing.h"

#include <stdlib.h>

#include "gateway/fs/mount/name_log.h"
#include "gateway/fs/mount/operation.h"
#include "gateway/fs/mount/vnodes.h"
#include "needle/check.h"

#define PAGE_ENTRIES  512u
#define LOG_BYTES_MAX (256u << 20) /* the older half is then dropped, and its offsets are invalid */

enum { OFFSET_START, OFFSET_AFTER_DOT, OFFSET_AFTER_DOTS, OFFSET_LOG };

struct listed_entry {
    uint64_t offset; /* OFFSET_LOG and the position of its name */
    uint64_t id;
    uint32_t type;
};

struct directory_cursor {
    struct name_log log;

    /* The last page. */
    uint64_t page_offset, fetched_ms;
    Fs__Feed feed; /* only its id and position */
    bool has_page, has_more, has_inodes;
    uint32_t count;
    struct listed_entry entries[PAGE_ENTRIES];
};

struct list_operation {
    struct operation op;
    uint64_t offset;
    bool wants_attributes;
};

void directory_cursor_free(struct directory_cursor *c)
{
    if (c != NULL)
        name_log_release(&c->log);
    free(c);
}

/* The name after which a listing continues at that offset.  NULL: the offset is invalid. */
static const char *name_at(const struct directory_cursor *c, uint64_t offset)
{
    if (offset < OFFSET_LOG)
        return "";
    return name_log_at(&c->log, offset - OFFSET_LOG);
}

static int add_to_page(struct directory_cursor *c, const Fs__DirectoryEntry *e)
{
    uint64_t position;

    if (e->name.len == 0 || e->name.len > FS_NAME_MAX || memchr(e->name.data, '\0', e->name.len) != NULL)
        return DFS_EPROTO;
    int rc = name_log_add(&c->log, bytes_of(e->name.data, e->name.len), &position);
    if (rc != 0)
        return rc;
    c->entries[c->count++] = (struct listed_entry){.offset = OFFSET_LOG + position, .id = e->id, .type = e->type & S_IFMT};
    return 0;
}

static int take_page(struct list_operation *l, const Fs__Result *result)
{
    struct directory_cursor *c = l->op.handle->cursor;
    int rc = result->n_entries <= PAGE_ENTRIES && (result->n_entries > 0 || !result->has_more) ? 0 : DFS_EPROTO;

    name_log_trim(&c->log, LOG_BYTES_MAX);
    c->count = 0;
    for (size_t i = 0; rc == 0 && i < result->n_entries; i++) {
        rc = add_to_page(c, result->entries[i]);
        if (result->entries[i]->inode != NULL)
            (void)vnode_learn(l->op.mount, result->entries[i]->inode, result->feed, l->op.sent_ms, false);
    }
    c->page_offset = max_u64(l->offset, OFFSET_AFTER_DOTS);
    c->fetched_ms = mount_now_ms(l->op.mount);
    c->feed = result->feed != NULL ? (Fs__Feed){.id = result->feed->id, .position = result->feed->position} : (Fs__Feed){0};
    c->has_page = rc == 0;
    c->has_more = result->has_more;
    c->has_inodes = l->wants_attributes;
    return rc;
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
    const char *name = name_at(c, e->offset);
    struct vnode *v = NULL;

    if (l->wants_attributes)
        v = vnode_find(m, e->id);
    if (!vnode_is_fresh(m, v) || vnode_is_growing_in_kernel(v) || !vnode_is_as_in_result(m, v, &c->feed))
        return add_plain(l->op.request, name, e->offset, e->id, e->type);
    struct mount_entry entry = vnode_named_entry(m, v, &c->feed, vnode_name_hash(l->op.vnode->id, name));

    leased_names_add(&m->names, l->op.request->thread, &entry, l->op.vnode->id, name);
    return l->op.request->add_entry(l->op.request, &(struct mount_dirent){name, e->offset, entry});
}

static void respond(struct list_operation *l, uint32_t index)
{
    const struct directory_cursor *c = l->op.handle->cursor;
    const struct vnode *v = l->op.vnode;
    bool has_room = true;

    if (l->offset == OFFSET_START)
        has_room = add_plain(l->op.request, ".", OFFSET_AFTER_DOT, v->id, S_IFDIR);
    if (has_room && l->offset <= OFFSET_AFTER_DOT)
        has_room = add_plain(l->op.request, "..", OFFSET_AFTER_DOTS, v->parent, S_IFDIR);
    for (; has_room && index < c->count; index++)
        has_room = add_listed(l, &c->entries[index]);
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
        h->cursor = calloc(1, sizeof *h->cursor);
    if (h->cursor == NULL) {
        operation_end(&l->op, ENOMEM);
        return;
    }
    const struct directory_cursor *c = h->cursor;
    const char *after = name_at(c, offset);
    Fs__List *list = FS_MESSAGE(List, list, .directory = h->vnode->id, .limit = PAGE_ENTRIES, .wants_inodes = wants_attributes);

    if (after == NULL) {
        operation_end(&l->op, EINVAL);
    } else if (offset != OFFSET_START && find_in_page(c, offset, &index) && mount_now_ms(m) - c->fetched_ms < CACHE_LEASE_MS &&
               (c->has_inodes || !wants_attributes)) {
        respond(l, index);
    } else {
        list->after = binary_of(bytes_str(after));
        operation_call(&l->op, FS_CALL(LIST, list, list), on_page);
    }
}
