/* Reads a range of a file: what is committed, and over it what was buffered when the read began. */
#include <inttypes.h>
#include <stdlib.h>

#include "gateway/fs/mount/claims.h"
#include "gateway/fs/mount/commits.h"
#include "gateway/fs/mount/directories.h"
#include "gateway/fs/mount/needle_read.h"
#include "gateway/fs/mount/scan_reports.h"
#include "gateway/fs/mount/vnodes.h"
#include "needle/check.h"
#include "net/sys/log.h"

#define EXTENTS_PER_CALL 256u
#define ATTEMPTS_MAX     8u           /* each of which has found another needle gone */
#define RESTARTS_MAX     8u           /* each because the file's size has changed meanwhile */
#define LOWERINGS_MAX    32u          /* the kernel ignores a size that a write or an invalidation has overtaken */
#define HAND_OVER_BYTES  (128u << 10) /* a smaller read is copied in the time that another thread needs to wake */

struct file_read {
    struct operation op;
    struct running_read running;
    struct assembly assembly;
    uint32_t length;
    uint64_t began_ms;
    uint64_t position;       /* up to which the assembly has its extents */
    uint64_t committed_size; /* as of the last layout */
    uint32_t attempts;       /* that have failed; a later one does not trust the cache */
    struct fid missing;
    uint32_t restarts, lowerings;
    bool is_refused; /* so that the kernel repeats it */

    /* The buffered bytes.  A commit may end before the read does, and the extents that the read has would not show it. */
    uint64_t dirty_end;
    char *dirty, *is_dirty; /* `length` bytes each, or NULL */
};

static void locate(struct file_read *r);
static void start_read(struct file_read *r);

static void release_buffers(struct file_read *r)
{
    assembly_reset(&r->assembly);
    buffer_pool_put(&r->op.mount->buffers, r->assembly.buffer, r->length);
    free(r->dirty);
    r->assembly.buffer = NULL;
    r->dirty = NULL;
}

static void release_read(struct operation *op)
{
    struct file_read *r = CONTAINER_OF(op, struct file_read, op);
    struct open_file *f = op->vnode->file;

    release_buffers(r);
    LIST_REMOVE(&r->running, link);
    if (op->mount->is_freeing)
        return;
    op->handle->read_ahead.running_reads--;
    op->handle->read_ahead.used_ms = mount_now_ms(op->mount);
    op->mount->running_reads--;
    op->mount->read_ended_ms = mount_now_ms(op->mount);
    if (r->running.end > op->vnode->size && !r->is_refused)
        f->has_shrunk = false;
    op->mount->have_pages_expired = false;
    operations_resume(&f->short_reads, 0);
    if (!r->is_refused) /* it would overtake the repetition */
        vnode_start_invalidation(op->mount, op->vnode);
}

/* Of the reads that are under way together, only the first short one lowers the kernel's size, and to its own end. */
static bool follows_short_read(const struct file_read *r, uint64_t size)
{
    const struct running_read *other;

    if (size >= r->running.offset)
        return false;
    LIST_FOREACH (other, &r->op.vnode->file->reads, link)
        if (other->offset < r->running.offset && other->end > size)
            return true;
    return false;
}

/* Returns whether a read that has found this size must wait, because the kernel may have a greater one. */
static bool begin_lowering(struct file_read *r, uint64_t size, uint64_t present_size)
{
    const struct mount_options *o = &r->op.mount->options;
    struct vnode *v = r->op.vnode;

    if (size >= r->running.end || r->lowerings == LOWERINGS_MAX)
        return false;
    r->lowerings++;
    if (!TAILQ_EMPTY(&v->file->size_waiters))
        return true;
    if (size >= v->greatest_size || o->lower_size == NULL)
        return false;
    if (!o->lower_size(o->arg, v->id))
        return false;
    v->greatest_size = present_size;
    return true;
}

struct stat mount_cached_attributes(struct mount *m, uint64_t id)
{
    return vnode_entry(m, vnode_find(m, id)).attributes;
}

void mount_size_lowered(struct mount *m, uint64_t id, uint64_t size)
{
    struct vnode *v = vnode_find(m, id);
    struct running_read *r;

    if (size != MOUNT_SIZE_UNKNOWN) {
        v->greatest_size = max_u64(v->greatest_size, size);
        LIST_FOREACH (r, &v->file->reads, link)
            r->overtaken_size = min_u64(r->overtaken_size, size);
    }
    operations_resume(&v->file->size_waiters, 0);
}

void mount_read_fill(struct mount_request *request)
{
    assembly_copy(&request->handed_over->assembly);
}

void mount_read_end(struct mount_request *request)
{
    operation_end(&request->handed_over->op, 0);
}

/* A short read changes the kernel's size, so its response must keep its place among the others. */
static bool hand_over(struct file_read *r)
{
    struct mount_request *request = r->op.request;

    if (!r->assembly.defers_copies || request->data.n < r->length)
        return false;
    request->handed_over = r;
    return request->hand_over(request);
}

/* After a short read the kernel fills the page with zeros, and returns them up to any greater size that it has got meanwhile. */
static void respond(struct operation *op)
{
    struct file_read *r = CONTAINER_OF(op, struct file_read, op);
    uint64_t size = max_u64(r->committed_size, r->dirty_end);
    uint64_t present_size = (uint64_t)vnode_entry(r->op.mount, r->op.vnode).attributes.st_size;
    bool has_grown = size < min_u64(present_size, r->running.end);
    bool has_lost_dirty = size > r->committed_size && present_size < min_u64(size, r->running.end); /* to a truncation */

    if ((has_grown || has_lost_dirty) && r->restarts < RESTARTS_MAX) {
        r->restarts++;
        release_buffers(r);
        start_read(r);
        return;
    }
    if (begin_lowering(r, size, present_size)) {
        operation_wait(op, &op->vnode->file->size_waiters, 0, respond);
        return;
    }
    /* The kernel would return zeros up to its old size.  After an error it repeats a read-ahead. */
    if (size < min_u64(r->running.overtaken_size, r->running.end) && !op->handle->bypasses_pages) {
        r->is_refused = true;
        operation_end(op, EIO);
        return;
    }
    if (follows_short_read(r, size)) {
        operation_wait(op, &op->vnode->file->short_reads, 0, respond);
        return;
    }
    for (uint32_t i = 0; r->dirty != NULL && i < r->length; i++)
        if (r->is_dirty[i] != 0)
            r->assembly.buffer[i] = r->dirty[i];
    r->op.request->data = bytes_of(r->assembly.buffer, min_u64(r->length, size - min_u64(size, r->assembly.offset)));
    op->mount->reads++;
    op->mount->read_bytes += r->op.request->data.n;
    scan_reports_send(op->mount, op->handle);
    if (hand_over(r))
        return;
    assembly_copy(&r->assembly);
    operation_end(&r->op, 0);
}

/* A needle that is gone has usually been replaced.  It is lost only if the holder still names it. */
static void on_assembled(struct assembly *a)
{
    struct file_read *r = CONTAINER_OF(a, struct file_read, assembly);
    char name[FID_TEXT_MAX];

    if (r->running.is_locating)
        return;
    if (a->rc == 0) {
        read_window_note_wait(&r->op.handle->read_ahead.window, mount_now_ms(r->op.mount) - r->began_ms);
        respond(&r->op);
        return;
    }
    if (a->rc == DFS_ENOTFOUND && a->failed.key != r->missing.key && r->attempts + 1 < ATTEMPTS_MAX) {
        r->attempts++;
        r->missing = a->failed;
        r->position = a->offset;
        assembly_reset(a);
        vnode_drop_layouts(r->op.mount, r->op.vnode);
        read_ahead_clear(r->op.mount, &r->op.handle->read_ahead);
        locate(r);
        return;
    }
    if (a->rc == DFS_ENOTFOUND) {
        fid_format(&a->failed, name);
        log_error("the needle %s of the inode %" PRIu64 " is missing; run `dfs fs check`", name, fs_inode_number(r->op.vnode->id));
    }
    read_ahead_clear(r->op.mount, &r->op.handle->read_ahead);
    operation_end(&r->op, errno_of(a->rc));
}

static void use_layout(struct file_read *r, const struct file_layout *l, uint64_t size)
{
    uint64_t to = min_u64(l->end, r->assembly.offset + r->length);

    assembly_add(r->op.mount, &r->assembly, l, r->position, to, &r->op.handle->read_ahead);
    scan_reports_count(r->op.handle, l, r->position, to);
    r->position = to;
    r->committed_size = size;
}

static void on_located(struct operation *op, const struct outcome *outcome)
{
    struct file_read *r = CONTAINER_OF(op, struct file_read, op);
    struct file_layout *l;
    int error = outcome_decode_layout(outcome, r->position, &l);

    if (error != 0) {
        operation_end(op, error);
        return;
    }
    const Fs__Inode *inode = outcome->result->inodes[0];

    use_layout(r, l, inode->size);
    vnode_keep_layout(op->mount, op->vnode, inode->version, outcome->result->feed, l);
    locate(r);
}

static void on_kind(struct operation *op, const struct outcome *outcome)
{
    if (outcome->error != 0) {
        operation_end(op, outcome->error);
        return;
    }
    op->vnode->file->kind = outcome->result->database != 0 ? FILE_DATABASE : FILE_ORDINARY;
    locate(CONTAINER_OF(op, struct file_read, op));
}

/* A reader of LMDB that has no marker would take the pages of a later state for those of its own.  All handles of a file share its
 * pages, so none may fetch any. */
static void judge_missed_change(struct file_read *r)
{
    static struct log_gate gate;
    const struct vnode *v = r->op.vnode;
    Fs__GetInode *get = FS_MESSAGE(GetInode, get_inode, .inode = v->id, .checks_database = true);
    uint64_t suppressed;

    if (v->file->kind != FILE_DATABASE) {
        r->running.is_locating = true;
        operation_call(&r->op, FS_CALL(GET_INODE, get_inode, get), on_kind);
        return;
    }
    if (log_every(&gate, GRANT_TROUBLE_LOG_MS, &suppressed))
        log_error("another host has written the LMDB database with the inode %" PRIu64 " while a program here was reading it "
                  "without its lock file, so reads fail until that program closes it; read a snapshot instead",
                  fs_inode_number(v->id));
    operation_end(&r->op, EIO);
}

static void locate(struct file_read *r)
{
    struct mount *m = r->op.mount;
    struct vnode *v = r->op.vnode;
    uint64_t end = r->assembly.offset + r->length;

    if (claims_may_have_torn_reader(v->file)) {
        judge_missed_change(r);
        return;
    }
    while (r->position < end && r->attempts == 0 && vnode_is_fresh(m, v)) {
        const struct file_layout *l = layout_cache_find(&v->layouts, r->position);

        if (l == NULL)
            break;
        use_layout(r, l, v->size);
    }
    r->running.is_locating = r->position < end;
    if (r->running.is_locating) {
        Fs__GetInode *get =
            FS_MESSAGE(GetInode, get_inode, .inode = v->id, .offset = r->position, .extent_limit = EXTENTS_PER_CALL);
        Fs__Call *call = FS_CALL(GET_INODE, get_inode, get);
        Fs__DirectoryRequest request;

        if (r->position == 0 && r->attempts == 0)
            call->directory_request = directories_ask_for_layouts(m, v, &request);
        operation_call(&r->op, call, on_located);
        return;
    }
    vnode_start_invalidation(m, v);
    if (!r->op.handle->is_released)
        read_ahead_extend(m, &r->op.handle->read_ahead, &v->layouts);
    if (LIST_EMPTY(&r->assembly.pieces))
        on_assembled(&r->assembly);
}

static void begin_read(struct operation *op)
{
    struct file_read *r = CONTAINER_OF(op, struct file_read, op);
    uint64_t offset = r->assembly.offset;
    const struct dirty *private_pages = &op->vnode->file->private_pages;
    bool has_dirty = commits_copy(op->vnode, offset, r->length, NULL, NULL) || dirty_overlaps(private_pages, offset, r->length);

    r->assembly.buffer = buffer_pool_get(&op->mount->buffers, r->length);
    if (r->assembly.buffer != NULL && has_dirty)
        r->dirty = calloc(2, r->length);
    if (r->assembly.buffer == NULL || (has_dirty && r->dirty == NULL)) {
        operation_end(op, ENOMEM);
        return;
    }
    /* The buffered bytes are copied over the committed ones. */
    r->assembly.defers_copies = op->request->hand_over != NULL && r->length >= HAND_OVER_BYTES && !has_dirty;
    r->began_ms = mount_now_ms(op->mount);
    r->position = offset;
    r->dirty_end = max_u64(commits_end(op->vnode), dirty_end(private_pages));
    const struct noted_read noted = {.offset = offset,
                                     .length = r->length,
                                     .thread = op->request->thread,
                                     .inode = op->vnode->id,
                                     .file_bytes = op->vnode->size};

    read_ahead_note(op->mount, &op->handle->read_ahead, &noted);
    if (has_dirty) {
        r->is_dirty = r->dirty + r->length;
        commits_copy(op->vnode, offset, r->length, r->dirty, r->is_dirty);
        dirty_copy(private_pages, offset, r->length, r->dirty, r->is_dirty);
    }
    if (has_dirty && memchr(r->is_dirty, 0, r->length) == NULL)
        respond(op);
    else
        locate(r);
}

static void start_read(struct file_read *r)
{
    const struct open_file *f = r->op.vnode->file;

    if (f->last_append_batch > f->done_batch) /* only the holder knows where they belong */
        commits_await(&r->op, begin_read);
    else
        begin_read(&r->op);
}

void mount_read(struct mount *m, struct mount_request *request, struct mount_handle *h, uint64_t offset, uint32_t length)
{
    if (h->is_fenced) {
        request->done(request, EIO);
        return;
    }
    if (length > MOUNT_IO_BYTES_MAX) {
        request->done(request, EINVAL);
        return;
    }
    if (length == 0 || offset >= FS_FILE_BYTES_MAX) {
        request->done(request, 0);
        return;
    }
    struct file_read *r = operation_on_handle(m, request, h, sizeof *r);

    if (r == NULL)
        return;
    h->vnode->has_known_pages |= !h->bypasses_pages;
    h->read_ahead.running_reads++;
    h->held_back_ms = 0;
    m->running_reads++;
    r->op.release = release_read;
    r->assembly = (struct assembly){.offset = offset, .done = on_assembled};
    r->length = (uint32_t)min_u64(length, FS_FILE_BYTES_MAX - offset);
    r->running = (struct running_read){
        .offset = offset, .end = offset + r->length, .wanted_invalidation = h->vnode->file->wanted_invalidation};
    LIST_INSERT_HEAD(&h->vnode->file->reads, &r->running, link);
    start_read(r);
}
