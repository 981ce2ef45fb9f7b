/* Keeps each change as its packed call, sends the batches, and reports what fails late. */
#include "gateway/fs/mount/backlog.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "gateway/fs/base/buffering.h"
#include "gateway/fs/mount/commits.h"
#include "gateway/fs/mount/periods.h"
#include "gateway/fs/mount/sharing.h"
#include "gateway/fs/mount/vnodes.h"
#include "needle/check.h"
#include "net/sys/log.h"

/* Unless somebody waits, changes collect to share a flush: until none has come for the first time, and at most for the second. */
#define QUIET_MS     20u
#define DELAY_MAX_MS 100u

#define BATCH_BYTES      (200u << 10) /* so that the rows of a Batch are a small record of the journal, which goes to SSDs */
#define RETRY_MS         500u         /* without memory, or if the end of a period has failed */
#define HOMES_MAX        4096u        /* above an inode; outdated ones may form a loop */
#define SUBJECT_TEXT_MAX (FS_NAME_MAX + 100u)

/* It stays until its commit has a result, because it must be stored again if its grant was closed. */
struct kept_needle {
    struct needle_write write;
    struct mount *mount;
    uint64_t inode;
    bool lacks_room;          /* so the bytes of the commit are sent as deferred writes, one piece in each Batch */
    uint64_t committed_bytes; /* by the earlier pieces */
    uint64_t append_end;      /* the size of the file after them, if they append */
};

struct buffered_change {
    STAILQ_ENTRY(buffered_change) link;
    uint64_t buffered_ms, cost;
    struct kept_needle *needle; /* or NULL */
    ProtobufCBinaryData packed;
};

static void send_batch(void *arg);

/* ---- the queue ---- */

void backlog_init(struct mount *m)
{
    STAILQ_INIT(&m->backlog.changes);
    TAILQ_INIT(&m->backlog.waiters);
    TAILQ_INIT(&m->backlog.throttled);
    loop_timer_init(&m->backlog.timer, m->loop, send_batch, m);
    m->period.number = 1;
}

static void free_change(struct buffered_change *c)
{
    if (c->needle != NULL) {
        needle_write_reset(&c->needle->write);
        dirty_release(&c->needle->write.data);
    }
    free(c->needle);
    free(c->packed.data);
    free(c);
}

static void remove_first(struct backlog *b, uint64_t count)
{
    for (uint64_t i = 0; i < count; i++) {
        struct buffered_change *c = STAILQ_FIRST(&b->changes);

        STAILQ_REMOVE_HEAD(&b->changes, link);
        b->bytes -= c->cost;
        free_change(c);
    }
    b->done += count;
}

void backlog_release(struct mount *m)
{
    remove_first(&m->backlog, m->backlog.last - m->backlog.done);
    loop_timer_release(&m->backlog.timer);
}

static bool is_urgent(const struct mount *m)
{
    const struct backlog *b = &m->backlog;

    if (!TAILQ_EMPTY(&b->waiters) || !TAILQ_EMPTY(&b->throttled) || m->period.state == PERIOD_ENDING)
        return true;
    return b->bytes >= BATCH_BYTES || b->last - b->done >= FS_BATCH_CALLS_MAX;
}

static bool may_send(const struct mount *m)
{
    return m->backlog.batch == NULL && !m->backlog.is_storing && (!backlog_is_empty(m) || m->period.state == PERIOD_ENDING);
}

/* The time until the next Batch is due, if may_send(). */
static uint64_t delay_ms(const struct mount *m)
{
    const struct backlog *b = &m->backlog;
    uint64_t due_ms = b->next_batch_ms;

    if (!is_urgent(m))
        due_ms = min_u64(m->period.used_ms + QUIET_MS, STAILQ_FIRST(&b->changes)->buffered_ms + DELAY_MAX_MS);
    return due_ms - min_u64(due_ms, mount_now_ms(m));
}

/* A timer that is pending may be too early, and is then set again. */
static void schedule(struct mount *m)
{
    if (may_send(m) && (is_urgent(m) || !loop_timer_pending(&m->backlog.timer)))
        loop_timer_set(&m->backlog.timer, delay_ms(m));
}

static bool has_needle(const Fs__Call *call)
{
    return call->op_case == FS__CALL__OP_COMMIT && call->commit->n_needles != 0;
}

/* A change that took more than half of the backlog would gain little, because it would often wait for all of it. */
uint64_t backlog_cost(const struct mount *m, const Fs__Call *call)
{
    uint64_t cost = fs__call__get_packed_size(call);

    if (cost > BATCH_BYTES || (has_needle(call) && call->commit->n_needles > 1))
        return UINT64_MAX;
    if (has_needle(call))
        cost += call->commit->needles[0]->size;
    return cost <= m->period.max_bytes / 2 && m->period.max_changes != 0 ? cost : UINT64_MAX;
}

bool backlog_has_room(const struct mount *m, uint64_t cost)
{
    const struct backlog *b = &m->backlog;

    return b->last - b->done < m->period.max_changes && b->bytes + cost <= m->period.max_bytes;
}

/* DFS_ENOMEM: the change is as before. */
static int pack(struct buffered_change *c, const Fs__Call *call)
{
    uint8_t *packed = malloc(fs__call__get_packed_size(call));

    if (packed == NULL)
        return DFS_ENOMEM;
    free(c->packed.data);
    c->packed.data = packed;
    c->packed.len = fs__call__pack(call, packed);
    return 0;
}

/* NULL: out of memory. */
static Fs__Call *unpack(struct arena *arena, const struct buffered_change *c)
{
    return arena_unpack(arena, &fs__call__descriptor, bytes_of(c->packed.data, c->packed.len));
}

int backlog_add(struct mount *m, const Fs__Call *call, struct needle_write **needle)
{
    struct backlog *b = &m->backlog;
    struct buffered_change *c = malloc(sizeof *c);

    if (c == NULL)
        return DFS_ENOMEM;
    *c = (struct buffered_change){.buffered_ms = mount_now_ms(m), .cost = backlog_cost(m, call)};
    if (has_needle(call))
        c->needle = calloc(1, sizeof *c->needle);
    if ((has_needle(call) && c->needle == NULL) || pack(c, call) != 0) {
        free_change(c);
        return DFS_ENOMEM;
    }
    *needle = NULL;
    if (c->needle != NULL) {
        c->needle->mount = m;
        c->needle->inode = call->commit->inode;
        *needle = &c->needle->write;
    }
    CHECK(m->period.state == PERIOD_OPEN && backlog_has_room(m, c->cost)); /* invariant 11 of ../LEASES.md */
    STAILQ_INSERT_TAIL(&b->changes, c, link);
    b->bytes += c->cost;
    b->last++;
    m->period.used_ms = mount_now_ms(m);
    schedule(m);
    return 0;
}

/* ---- waiting ---- */

void backlog_await(struct operation *op, operation_step *resume)
{
    struct mount *m = op->mount;

    if (backlog_is_empty(m)) {
        resume(op);
        return;
    }
    operation_wait(op, &m->backlog.waiters, m->backlog.last, resume);
    schedule(m);
}

void backlog_await_room(struct operation *op, operation_step *resume)
{
    CHECK(!backlog_is_empty(op->mount));
    operation_wait(op, &op->mount->backlog.throttled, 0, resume);
    schedule(op->mount);
}

static void resume_waiters(struct mount *m)
{
    operations_resume(&m->backlog.waiters, m->backlog.done);
    operations_resume(&m->backlog.throttled, 0);
    schedule(m);
}

/* ---- late failures ---- */

int backlog_take_error(struct mount *m)
{
    int error = m->backlog.unreported_error;

    m->backlog.unreported_error = 0;
    return error;
}

/* The cache has shown what the mount had predicted. */
static void note_failure(struct mount *m, int error)
{
    m->backlog.unreported_error = error;
    m->backlog.last_error = error;
    vnodes_reset(m);
    period_end(m);
}

static void report_to_inode(struct mount *m, uint64_t id, int error)
{
    struct vnode *v = vnode_find(m, id);
    struct mount_handle *h;

    if (v == NULL)
        return;
    v->unreported_error = error;
    if (v->file == NULL)
        return;
    v->file->failures++;
    v->file->last_failure = error;
    LIST_FOREACH (h, &v->file->handles, link)
        h->sync_error = error;
}

/* The mount's next fsync() may be that of another program.  So those of the files and directories that the change concerns fail
 * too. */
static void report_to_inodes(struct mount *m, const struct buffered_change *c, int error)
{
    struct arena arena = {0};
    const Fs__Call *call = unpack(&arena, c);

    switch (call != NULL ? call->op_case : FS__CALL__OP__NOT_SET) {
    case FS__CALL__OP_CREATE:
        report_to_inode(m, call->create->directory, error);
        report_to_inode(m, call->create->id, error);
        break;
    case FS__CALL__OP_COMMIT:
        report_to_inode(m, call->commit->inode, error);
        break;
    case FS__CALL__OP_UNLINK:
        report_to_inode(m, call->unlink->directory, error);
        break;
    case FS__CALL__OP_RENAME:
        report_to_inode(m, call->rename->directory, error);
        report_to_inode(m, call->rename->new_directory, error);
        break;
    default:
        break;
    }
    arena_release(&arena);
}

/* The mount knows no paths. */
static void describe_name(const char *change, uint64_t directory, ProtobufCBinaryData name, char out[SUBJECT_TEXT_MAX])
{
    snprintf(out, SUBJECT_TEXT_MAX, "the %s of '%.*s' in the directory with the inode %" PRIu64, change, (int)name.len,
             (const char *)name.data, fs_inode_number(directory));
}

static void describe(const struct buffered_change *c, char out[SUBJECT_TEXT_MAX])
{
    struct arena arena = {0};
    const Fs__Call *call = unpack(&arena, c);

    if (call == NULL)
        snprintf(out, SUBJECT_TEXT_MAX, "a change");
    else if (call->op_case == FS__CALL__OP_CREATE)
        describe_name("creation", call->create->directory, call->create->name, out);
    else if (call->op_case == FS__CALL__OP_UNLINK)
        describe_name("removal", call->unlink->directory, call->unlink->name, out);
    else if (call->op_case == FS__CALL__OP_RENAME)
        describe_name("rename", call->rename->directory, call->rename->name, out);
    else
        snprintf(out, SUBJECT_TEXT_MAX, "a change of the inode %" PRIu64, fs_inode_number(call->commit->inode));
    arena_release(&arena);
}

static void log_conflict(const struct buffered_change *c, const Fs__Conflict *conflict)
{
    int length = (int)min_u64(conflict->name.len, FS_NAME_MAX);
    const char *name = length != 0 ? (const char *)conflict->name.data : "";
    char subject[SUBJECT_TEXT_MAX];

    describe(c, subject);
    if (conflict->outcome == FS__CONFLICT__OUTCOME__RENAMED)
        log_error("%s conflicts with a change by another host, and is kept as '%.*s'", subject, length, name);
    else if (conflict->outcome == FS__CONFLICT__OUTCOME__TRASHED)
        log_error("%s conflicts with a change by another host, and is kept in the trash as '%.*s'", subject, length, name);
    else if (conflict->inode != 0)
        log_error("%s conflicts with a change by another host, so its mode or owner is not set as asked", subject);
    else
        log_error("%s conflicts with a change by another host, and is skipped", subject);
}

/* The inode that the conflict has left with other bytes, another owner or another path than its writers believe, or 0. */
static uint64_t misjudged_inode(const Fs__Call *call, const Fs__Conflict *conflict)
{
    bool has_extents_in_place = conflict->outcome == FS__CONFLICT__OUTCOME__SKIPPED && conflict->inode != 0;

    if (call->op_case == FS__CALL__OP_CREATE)
        return call->create->id;
    if (call->op_case == FS__CALL__OP_RENAME)
        return call->rename->directory != call->rename->new_directory ? call->expected->inode : 0;
    if (call->op_case != FS__CALL__OP_COMMIT)
        return 0;
    bool sets_owner = (call->commit->attributes->mask & (FS_SET_UID | FS_SET_GID)) != 0;

    return sets_owner || (call->commit->n_extents != 0 && !has_extents_in_place) ? call->commit->inode : 0;
}

static bool is_within(struct mount *m, const struct vnode *v, uint64_t id)
{
    for (uint32_t depth = 0; v != NULL && v->id != id && depth < HOMES_MAX; depth++)
        v = v->home != v->id ? vnode_find(m, v->home) : NULL;
    return v != NULL && v->id == id;
}

/* Most programs never call fsync(), so their further writes and their close() fail.  Their earlier writes must not follow the
 * backlog into a file that is not what they have believed, but a new inode is their own under any name. */
static void fail_writers(struct mount *m, const struct buffered_change *c, const Fs__Conflict *conflict)
{
    struct arena arena = {0};
    const Fs__Call *call = unpack(&arena, c);
    uint64_t id = call != NULL ? misjudged_inode(call, conflict) : 0;
    bool diverts = call != NULL && call->op_case != FS__CALL__OP_CREATE;
    struct mount_handle *h;

    arena_release(&arena);
    for (struct open_file *f = id != 0 ? LIST_FIRST(&m->files) : NULL, *next; f != NULL; f = next) {
        struct vnode *v = f->vnode;

        v->references++;
        if (is_within(m, v, id)) {
            LIST_FOREACH (h, &f->handles, link)
                if (h->is_writable && h->error == 0)
                    h->error = EIO;
            if (diverts)
                commits_divert(m, v, conflict->outcome != FS__CONFLICT__OUTCOME__SKIPPED ? conflict->inode : 0);
        }
        next = LIST_NEXT(f, link);
        vnode_unref(m, v);
    }
}

static void report_conflicts(struct mount *m, const Fs__Result *result)
{
    const struct buffered_change *c = STAILQ_FIRST(&m->backlog.changes);

    note_failure(m, EIO);
    for (uint32_t index = 0; index < result->applied; index++) {
        for (size_t i = 0; i < result->n_conflicts; i++) {
            if (result->conflicts[i]->index != index)
                continue;
            log_conflict(c, result->conflicts[i]);
            report_to_inodes(m, c, EIO);
            fail_writers(m, c, result->conflicts[i]);
        }
        c = STAILQ_NEXT(c, link);
    }
}

static void fail_if_predicted(struct mount *m, struct vnode *v)
{
    if (vnode_is_ahead(m, v) && S_ISREG(v->mode))
        commits_fail_buffered(m, v, m->backlog.last_error);
}

/* A later change may rely on the one that has failed, as a rename does on the content of its file.  So all of them go. */
static void drop_all(struct mount *m, int error, const char *reason)
{
    struct backlog *b = &m->backlog;
    uint64_t count = b->last - b->done;
    const struct buffered_change *c;
    char subject[SUBJECT_TEXT_MAX];

    if (count == 0)
        return;
    describe(STAILQ_FIRST(&b->changes), subject);
    log_error("dropping %" PRIu64 " buffered changes, beginning with %s: %s", count, subject, reason);
    b->dropped += count;
    STAILQ_FOREACH (c, &b->changes, link)
        report_to_inodes(m, c, error);
    note_failure(m, error);
    vnodes_visit_open(m, fail_if_predicted);
    remove_first(b, count);
}

static void drop_after_expiry(struct mount *m)
{
    drop_all(m, EIO, "this mount was evicted or has been silent for too long");
}

/* ---- needles whose grant was closed ---- */

/* DFS_ENOMEM. */
static int name_new_needle(struct buffered_change *c)
{
    struct extent_list list = {0};
    Fs__Call *call = unpack(&list.arena, c);
    int rc = call != NULL ? needle_write_describe(&c->needle->write, false, &list) : DFS_ENOMEM;

    if (rc == 0) {
        call->commit->needles = list.needles;
        rc = pack(c, call);
    }
    arena_release(&list.arena);
    return rc;
}

static void on_stored_again(struct needle_write *w, int error)
{
    struct kept_needle *needle = CONTAINER_OF(w, struct kept_needle, write);
    struct mount *m = needle->mount;

    m->backlog.is_storing = false;
    if (error == 0 && name_new_needle(STAILQ_FIRST(&m->backlog.changes)) != 0)
        error = ENOMEM;
    needle->lacks_room = error == ENOSPC;
    if (needle->lacks_room)
        log_info("sending buffered data of the inode %" PRIu64 " as deferred writes, because there is no room for its needle",
                 fs_inode_number(needle->inode));
    else if (error != 0)
        drop_all(m, error, strerror(error));
    resume_waiters(m);
}

/* The vnode is cached, because it is ahead. */
static void store_again(struct mount *m, struct kept_needle *needle)
{
    log_info("storing buffered data of the inode %" PRIu64 " again, because its grant was closed", fs_inode_number(needle->inode));
    needle_write_note_closed(&needle->write);
    needle_write_reset(&needle->write);
    needle->write.done = on_stored_again;
    needle->write.is_optional = true;
    m->backlog.is_storing = true;
    needle_write_begin(m, vnode_find(m, needle->inode), &needle->write);
}

/* Adds up to FS_INLINE_BYTES of the extent, from `skipped` on.  Returns how many, or 0 without memory. */
static uint32_t add_to_piece(struct extent_list *list, const struct kept_needle *needle, const Fs__Extent *from, uint32_t skipped)
{
    uint32_t length = (uint32_t)min_u64(from->length - skipped, FS_INLINE_BYTES);
    Fs__Extent *e = arena_message(&list->arena, &fs__extent__descriptor);
    char *data = arena_alloc(&list->arena, length);

    if (e == NULL || data == NULL)
        return 0;
    if (from->needle != 0)
        fs_blocks_read(needle->write.data.stored, from->needle_offset + skipped, data, length);
    else
        memcpy(data, from->data.data + skipped, length);
    e->offset = from->offset + skipped;
    e->length = length;
    e->appends = from->appends;
    e->data = binary_of(bytes_of(data, length));
    list->extents[list->extent_count++] = e;
    list->data_bytes += length;
    return length;
}

/* Returns the packed call for the next piece of the commit, in the arena of the empty list, or nothing without memory.  The last
 * piece has the attributes. */
static struct bytes pack_piece(const struct buffered_change *c, struct extent_list *list, bool *is_last)
{
    Fs__Attributes *no_attributes = FS_MESSAGE(Attributes, attributes);
    Fs__Call *call = unpack(&list->arena, c);
    uint64_t skipped = c->needle->committed_bytes;
    size_t next = 0;

    if (call == NULL)
        return BYTES_NONE;
    Fs__Commit *commit = call->commit;

    while (next < commit->n_extents) {
        if (skipped >= commit->extents[next]->length) {
            skipped -= commit->extents[next]->length;
            next++;
        } else if (list->data_bytes + FS_INLINE_BYTES > FS_DEFERRABLE_BYTES || list->extent_count == FS_COMMIT_EXTENTS_MAX) {
            break;
        } else {
            skipped += add_to_piece(list, c->needle, commit->extents[next], (uint32_t)skipped);
        }
        if (list->arena.failed)
            return BYTES_NONE;
    }
    *is_last = next == commit->n_extents;
    commit->n_needles = 0;
    commit->extents = list->extents;
    commit->n_extents = list->extent_count;
    commit->defers = true;
    if (!*is_last)
        commit->attributes = no_attributes;
    return arena_pack(&list->arena, &call->base);
}

/* ---- batches ---- */

struct batch_call {
    struct operation op;
    uint32_t count;
    size_t piece_bytes;    /* if its only call is a piece of a change, and not the last */
    size_t appended_bytes; /* if that call is any piece of an append */
    bool ends_period;
};

/* Only the result of a period that goes on shows that the holder has granted the leases which the mount has predicted. */
static void drop_new_directories(struct mount *m, const Fs__Result *result)
{
    for (size_t i = 0; i < result->n_inodes; i++)
        if (result->inodes[i]->previous_version == 0)
            directory_cache_drop(&m->directories, result->inodes[i]->id);
}

/* After a lapse, no lease keeps the appends of other hosts from between the pieces. */
static void report_split_append(const struct batch_call *batch, const Fs__Result *result)
{
    struct mount *m = batch->op.mount;
    struct kept_needle *needle = STAILQ_FIRST(&m->backlog.changes)->needle;

    for (size_t i = 0; i < result->n_inodes; i++) {
        if (result->inodes[i]->id != needle->inode)
            continue;
        if (needle->append_end != 0 && result->inodes[i]->size != needle->append_end + batch->appended_bytes) {
            log_error("a change by another host has split an append to the inode %" PRIu64, fs_inode_number(needle->inode));
            report_to_inode(m, needle->inode, EIO);
            note_failure(m, EIO);
        }
        needle->append_end = result->inodes[i]->size;
    }
}

static void take_success(const struct batch_call *batch, const Fs__Result *result)
{
    struct mount *m = batch->op.mount;

    if (result->n_conflicts != 0)
        report_conflicts(m, result);
    if (batch->appended_bytes != 0)
        report_split_append(batch, result);
    if (batch->piece_bytes != 0)
        STAILQ_FIRST(&m->backlog.changes)->needle->committed_bytes += batch->piece_bytes;
    else
        remove_first(&m->backlog, result->applied);
    for (size_t i = 0; i < result->n_inodes; i++)
        vnode_confirm(m, result->inodes[i], result->feed, batch->op.sent_ms);
    if (result->buffering == NULL)
        drop_new_directories(m, result);
    if (batch->ends_period && result->applied == batch->count)
        period_advance(m);
    else if (result->buffering == NULL)
        period_end(m);
}

static void take_failure(const struct batch_call *batch, int error)
{
    struct mount *m = batch->op.mount;
    const struct buffered_change *first = STAILQ_FIRST(&m->backlog.changes);
    bool has_expired = m->client != m->period.client;

    if (batch->count == 0 && has_expired)
        period_advance(m);
    else if (batch->count == 0)
        m->backlog.next_batch_ms = mount_now_ms(m) + RETRY_MS;
    else if (has_expired)
        drop_after_expiry(m);
    else if (error == FS_GRANT_CLOSED && first->needle != NULL && first->needle->write.data.used != 0)
        store_again(m, first->needle);
    else
        drop_all(m, error == EDQUOT || error == ENOSPC || error == EACCES ? error : EIO, strerror(error));
}

static void on_batch(struct operation *op, const struct outcome *outcome)
{
    const struct batch_call *batch = CONTAINER_OF(op, struct batch_call, op);
    struct mount *m = op->mount;
    uint32_t applied = outcome->result->applied;

    m->backlog.batch = NULL;
    if (outcome->error != 0)
        take_failure(batch, outcome->error);
    else if (applied > batch->count || (applied == 0 && batch->count != 0))
        take_failure(batch, EPROTO);
    else
        take_success(batch, outcome->result);
    operation_free(op);
    resume_waiters(m);
}

static uint32_t choose_calls(const struct backlog *b, ProtobufCBinaryData out[FS_BATCH_CALLS_MAX])
{
    const struct buffered_change *c;
    uint32_t count = 0;
    size_t bytes = 0;

    STAILQ_FOREACH (c, &b->changes, link) {
        bytes += c->packed.len;
        if (count == FS_BATCH_CALLS_MAX || (count != 0 && bytes > BATCH_BYTES))
            break;
        out[count++] = c->packed;
    }
    return count;
}

static void start_batch(struct batch_call *batch, ProtobufCBinaryData *calls)
{
    struct mount *m = batch->op.mount;
    struct backlog *b = &m->backlog;

    b->batch = &batch->op;
    batch->ends_period = m->period.state == PERIOD_ENDING && batch->count == b->last - b->done && batch->piece_bytes == 0;
    Fs__Batch *message = FS_MESSAGE(Batch, batch, .calls = calls, .n_calls = batch->count, .ends_period = batch->ends_period);
    Fs__Call *call = FS_CALL(BATCH, batch, message);

    call->period = m->period.number;
    if (batch->ends_period) /* it may have opened them without a call */
        sharing_list_files(m, call);
    operation_call(&batch->op, call, on_batch);
    free(call->written_inodes);
}

static void start_piece(struct batch_call *batch, const struct buffered_change *c)
{
    struct extent_list list = {0};
    bool is_last = false;
    ProtobufCBinaryData packed = binary_of(pack_piece(c, &list, &is_last));

    batch->count = 1;
    batch->piece_bytes = is_last ? 0 : list.data_bytes;
    batch->appended_bytes = list.extent_count != 0 && list.extents[0]->appends ? list.data_bytes : 0;
    if (packed.data != NULL) {
        start_batch(batch, &packed);
    } else {
        loop_timer_set(&batch->op.mount->backlog.timer, RETRY_MS);
        operation_free(&batch->op);
    }
    arena_release(&list.arena);
}

static void send_batch(void *arg)
{
    struct mount *m = arg;
    struct backlog *b = &m->backlog;
    const struct buffered_change *first = STAILQ_FIRST(&b->changes);
    ProtobufCBinaryData calls[FS_BATCH_CALLS_MAX];

    if (!may_send(m) || delay_ms(m) != 0) {
        schedule(m);
        return;
    }
    struct batch_call *batch = operation_new(m, NULL, sizeof *batch);

    if (batch == NULL) {
        loop_timer_set(&b->timer, RETRY_MS);
        return;
    }
    if (first != NULL && first->needle != NULL && first->needle->lacks_room) {
        start_piece(batch, first);
        return;
    }
    batch->count = choose_calls(b, calls);
    start_batch(batch, calls);
}
