/* A pass over a file: it gets the extents of a window, reads them, stores them as one needle, and sends a Move. */
#include "gateway/fs/mount/cleaning.h"

#include <inttypes.h>
#include <stdlib.h>

#include "gateway/fs/mount/commits.h"
#include "gateway/fs/mount/needle_read.h"
#include "gateway/fs/mount/needle_write.h"
#include "gateway/fs/mount/vnodes.h"
#include "needle/check.h"
#include "net/sys/log.h"

#define PASSES_MAX 4u
#define RETRY_MS   10000u

struct cleaning {
    struct operation op;
    uint64_t size;        /* of the file, when the pass began */
    uint64_t offset, end; /* of the window */
    uint64_t version;
    struct file_layout *layout;
    struct assembly assembly;
    struct needle_write write;
};

static void begin_window(struct cleaning *c);

static void release_window(struct cleaning *c)
{
    assembly_reset(&c->assembly);
    buffer_pool_put(&c->op.mount->buffers, c->assembly.buffer, FS_NEEDLE_BYTES);
    c->assembly.buffer = NULL;
    needle_write_reset(&c->write);
    dirty_release(&c->write.data);
    free(c->layout);
    c->layout = NULL;
}

static void release_pass(struct operation *op)
{
    release_window(CONTAINER_OF(op, struct cleaning, op));
    op->mount->cleaning_passes--;
}

static void end_pass(struct cleaning *c, int error)
{
    struct open_file *f = c->op.vnode->file;

    if (error != 0) {
        log_warning("cannot clean the inode %" PRIu64 ": %s", fs_inode_number(c->op.vnode->id), strerror(error));
        f->next_cleaning_ms = mount_now_ms(c->op.mount) + RETRY_MS;
    }
    f->cleaning = NULL;
    f->is_cleaning_overdue = false;
    commits_advance(c->op.mount, c->op.vnode);
    operation_free(&c->op);
}

static void on_pass_recorded(struct operation *op, const struct outcome *outcome)
{
    end_pass(CONTAINER_OF(op, struct cleaning, op), outcome->error);
}

static void end_window(struct cleaning *c)
{
    release_window(c);
    c->offset = c->end;
    c->op.vnode->file->may_commit_while_overdue = true;
    commits_advance(c->op.mount, c->op.vnode);
    begin_window(c);
}

static void on_moved(struct operation *op, const struct outcome *outcome)
{
    struct cleaning *c = CONTAINER_OF(op, struct cleaning, op);

    if (outcome->error == FS_GRANT_CLOSED)
        needle_write_note_closed(&c->write);
    if (outcome->error != 0) {
        end_pass(c, outcome->error);
        return;
    }
    vnode_drop_layouts(op->mount, op->vnode);
    end_window(c);
}

static void on_stored(struct needle_write *w, int error)
{
    struct cleaning *c = CONTAINER_OF(w, struct cleaning, write);
    struct extent_list list = {0};

    if (error == 0 && needle_write_describe(w, false, &list) != 0)
        error = ENOMEM;
    Fs__Move *move = FS_MESSAGE(Move, move, .inode = c->op.vnode->id, .version = c->version, .n_needles = list.needle_count,
                                .needles = list.needles, .n_extents = list.extent_count, .extents = list.extents);

    if (error == 0)
        operation_call(&c->op, FS_CALL(MOVE, move, move), on_moved);
    else
        end_pass(c, error);
    arena_release(&list.arena);
}

/* A needle that is gone has been replaced by a writer, and the window is left to the next pass. */
static void on_assembled(struct assembly *a)
{
    struct cleaning *c = CONTAINER_OF(a, struct cleaning, assembly);
    int rc = a->rc;

    for (const struct file_extent *e = file_layout_find(c->layout, c->offset); rc == 0 && e != NULL && e->offset < c->end;
         e = file_layout_next(c->layout, e)) {
        uint64_t from = max_u64(e->offset, c->offset);
        uint64_t to = min_u64(e->offset + e->length, c->end);

        rc = dirty_add(&c->write.data, from, bytes_of(a->buffer + (from - a->offset), to - from));
    }
    if (rc == 0)
        needle_write_begin(c->op.mount, c->op.vnode, &c->write);
    else if (rc == DFS_ENOTFOUND)
        end_window(c);
    else
        end_pass(c, errno_of(rc));
}

static bool is_clean(const struct cleaning *c, const struct file_extent *first)
{
    const struct file_extent *next = file_layout_next(c->layout, first);

    return (first->data != NULL || first->length == first->needle_bytes) && (next == NULL || next->offset >= c->end);
}

/* Skips the windows that are empty or clean.  Returns false if the layout has no other, or only a part of it. */
static bool find_window(struct cleaning *c)
{
    for (uint64_t first_offset = c->offset; c->offset < c->layout->end; c->offset = c->end) {
        const struct file_extent *e = file_layout_find(c->layout, c->offset);

        c->end = c->layout->end;
        if (e == NULL)
            continue;
        uint64_t start = max_u64(c->offset, e->offset);
        uint64_t end = (start / FS_NEEDLE_BYTES + 1) * FS_NEEDLE_BYTES;

        if (end > c->layout->end && c->offset > first_offset)
            return false;
        c->offset = start;
        c->end = min_u64(end, c->layout->end);
        if (!is_clean(c, e))
            return true;
    }
    return false;
}

static void on_located(struct operation *op, const struct outcome *outcome)
{
    struct cleaning *c = CONTAINER_OF(op, struct cleaning, op);
    int error = outcome_decode_layout(outcome, c->offset, &c->layout);

    if (error != 0) {
        end_pass(c, error);
        return;
    }
    if (!find_window(c)) {
        release_window(c);
        begin_window(c);
        return;
    }
    c->version = outcome->result->inodes[0]->version;
    c->assembly = (struct assembly){
        .buffer = buffer_pool_get(&op->mount->buffers, FS_NEEDLE_BYTES), .offset = c->offset, .done = on_assembled};
    if (c->assembly.buffer == NULL) {
        end_pass(c, ENOMEM);
        return;
    }
    assembly_add(op->mount, &c->assembly, c->layout, c->offset, c->end, NULL);
    if (LIST_EMPTY(&c->assembly.pieces))
        on_assembled(&c->assembly);
}

/* A pass ends at the size that the file had when it began, or it would follow a writer that appends forever. */
static void begin_window(struct cleaning *c)
{
    uint64_t id = c->op.vnode->id;
    Fs__GetInode *get = FS_MESSAGE(GetInode, get_inode, .inode = id, .offset = c->offset, .extent_limit = FS_LAYOUT_EXTENTS_MAX);

    if (c->op.mount->is_stopping)
        end_pass(c, 0);
    else if (c->offset < c->size)
        operation_call(&c->op, FS_CALL(GET_INODE, get_inode, get), on_located);
    else
        operation_call(&c->op, FS_CALL(MOVE, move, FS_MESSAGE(Move, move, .inode = id, .ends_pass = true)), on_pass_recorded);
}

void cleaning_consider(struct mount *m, struct vnode *v, Fs__Cleaning need)
{
    struct open_file *f = v->file;
    struct cleaning *c = NULL;

    if (need != FS__CLEANING__NOT_DUE && f->cleaning == NULL && m->cleaning_passes < PASSES_MAX &&
        mount_now_ms(m) >= f->next_cleaning_ms) {
        c = operation_new(m, NULL, sizeof *c);
        f->cleaning = c;
    }
    f->is_cleaning_overdue = f->cleaning != NULL && need == FS__CLEANING__OVERDUE;
    if (c == NULL)
        return;
    operation_use_vnode(&c->op, v);
    c->op.release = release_pass;
    c->size = v->size;
    c->write = (struct needle_write){.data.pool = &m->buffers, .done = on_stored};
    m->cleaning_passes++;
    begin_window(c);
}
