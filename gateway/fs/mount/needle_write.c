/* Writes needles itself, or has a gateway write them if the mount has a key, and limits how many needles are sent to
 * a collection at a time. */
#include "gateway/fs/mount/needle_write.h"

#include "gateway/fs/base/fs_tenant.h"
#include "gateway/fs/mount/destinations.h"
#include "gateway/fs/mount/operation.h"
#include "needle/check.h"
#include "net/sys/log.h"

#define RUNNING_MAX       128u
#define SHARED_TASKS_MAX  32u /* half of the tasks that a mount can have under way to the holder */
#define RUNNING_BYTES_MAX (32u << 20)
#define NO_ROOM_MS        10000u /* within which the holder notices a full store */

void needle_writes_init(struct mount *m)
{
    fs_id_source_init(&m->ids, m->options.objects, m->options.partitions, m->options.file_system);
    if (m->options.name != NULL)
        m->ids.writer.tenant = fs_tenant_name(m->options.name, BYTES_NONE, m->tenant);
}

void needle_writes_release(struct mount *m)
{
    for (const struct destination *d = &m->base; d != NULL; d = d->next)
        CHECK(d->running_writes == 0 && TAILQ_EMPTY(&d->queued_writes));
    grant_pool_release(&m->ids.pool);
}

/* A worker loop may call this. */
static void seal(struct chunk_put *put, const struct fid *fid)
{
    struct needle_write *w = CONTAINER_OF(put, struct needle_write, put);

    fs_blocks_seal(w->data.stored, w->data.used, fid->key);
}

static void start_task(struct needle_write *w);

/* With a key of the whole file system, the writes to an offline collection must leave tasks for the others. */
static uint32_t running_limit(const struct mount *m)
{
    bool shares_tasks = m->options.has_key && m->usage.subvolume == 0 && m->base.next != NULL;

    return shares_tasks ? SHARED_TASKS_MAX : RUNNING_MAX;
}

static void start_queued(struct mount *m, struct destination *d)
{
    if (d->are_writes_paused)
        return;
    while (d->running_writes < running_limit(m) && d->running_write_bytes < RUNNING_BYTES_MAX && !m->is_freeing &&
           !TAILQ_EMPTY(&d->queued_writes)) {
        struct needle_write *w = TAILQ_FIRST(&d->queued_writes);

        TAILQ_REMOVE(&d->queued_writes, w, link);
        w->state = WRITE_RUNNING;
        if (d->running_writes == 0)
            d->writes_advanced_ms = mount_now_ms(m);
        m->running_writes++;
        m->running_write_bytes += w->put.needle.n;
        d->running_writes++;
        d->running_write_bytes += w->put.needle.n;
        if (m->options.has_key)
            start_task(w);
        else
            chunk_put_start(&m->ids.pool, &w->put);
    }
}

static void end_running(struct needle_write *w)
{
    w->state = WRITE_IDLE;
    w->mount->running_writes--;
    w->mount->running_write_bytes -= w->put.needle.n;
    w->destination->running_writes--;
    w->destination->running_write_bytes -= w->put.needle.n;
    start_queued(w->mount, w->destination);
}

void needle_writes_resume(struct mount *m)
{
    for (struct destination *d = &m->base; d != NULL; d = d->next) {
        d->are_writes_paused = false;
        start_queued(m, d);
    }
}

struct room_query {
    struct operation op;
    struct destination *destination;
};

/* If the result is not about that collection, the subvolume has been removed or has got another one. */
static void on_room(struct operation *op, const struct outcome *outcome)
{
    struct destination *d = CONTAINER_OF(op, struct room_query, op)->destination;
    const Fs__Result *result = outcome->result;
    const Fs__Usage *usage = result->subvolume_usage != NULL ? result->subvolume_usage : result->usage;

    if (usage == NULL || strcmp(usage->collection, d->collection) != 0)
        d->expects_room = false;
    d->is_asking = false;
    operation_free(op);
}

/* The mount's regular polls bring the state of only one collection. */
static void ask_for_room(const struct needle_write *w)
{
    struct destination *d = w->destination;

    if (d->is_asking || mount_now_ms(w->mount) - d->learned_ms < CACHE_LEASE_MS)
        return;
    struct room_query *q = operation_new(w->mount, NULL, sizeof *q);

    if (q == NULL)
        return;
    q->destination = d;
    d->is_asking = true;
    operation_call(&q->op, FS_CALL(POLL, poll, FS_MESSAGE(Poll, poll, .subvolume = w->subvolume)), on_room);
}

void needle_writes_prepare(struct mount *m)
{
    if (m->options.has_key && m->running_writes == 0)
        routes_begin_stream(m->routes);
}

/* Queues a write again for which there was no space, and returns true, if some is expected. */
static bool await_room(struct needle_write *w)
{
    struct mount *m = w->mount;
    struct destination *d = w->destination;

    ask_for_room(w);
    if (d->no_room_since_ms == 0 || d->expects_room)
        d->no_room_since_ms = mount_now_ms(m);
    if (d->is_full || mount_now_ms(m) - d->no_room_since_ms >= NO_ROOM_MS)
        return false;
    d->are_writes_paused = true;
    end_running(w);
    w->state = WRITE_QUEUED;
    TAILQ_INSERT_HEAD(&d->queued_writes, w, link);
    return true;
}

static void on_put(struct chunk_put *put, int rc, struct granted_id id)
{
    struct needle_write *w = CONTAINER_OF(put, struct needle_write, put);

    if (rc == DFS_ENOSPC && !w->is_optional && await_room(w))
        return;
    if (rc == 0)
        w->destination->no_room_since_ms = 0;
    w->id = id;
    w->destination->writes_advanced_ms = mount_now_ms(w->mount);
    w->destination->waiting_since_ms = mount_now_ms(w->mount);
    end_running(w);
    w->done(w, rc != 0 ? errno_of(rc) : 0);
}

static void on_task_done(struct partition_call *call, int rc, struct bytes response)
{
    struct needle_write *w = CONTAINER_OF(call, struct needle_write, task.call);
    struct arena arena = {0};
    const Fs__Needle *needle = NULL;
    struct granted_id id = {0};

    if (rc == 0)
        needle = arena_unpack(&arena, &fs__needle__descriptor, response);
    if (needle != NULL && needle->grant != 0) {
        id = (struct granted_id){.grant_id = needle->grant,
                                 .fid = {.volume_id = needle->volume, .cookie = needle->cookie, .key = needle->key}};
        w->proof = needle->proof;
    } else if (rc == 0) {
        rc = DFS_EPROTO;
    }
    arena_release(&arena);
    on_put(&w->put, rc, id);
}

static void start_task(struct needle_write *w)
{
    const Fs__Task *task = FS_MESSAGE(Task, task, .kind = FS__TASK__KIND__WRITE, .length = w->data.used, .subvolume = w->subvolume);

    relayed_call_start(w->mount, &w->task, task, w->put.needle, on_task_done);
}

void needle_write_begin(struct mount *m, const struct vnode *v, struct needle_write *w)
{
    CHECK(w->state == WRITE_IDLE && w->id.grant_id == 0 && w->data.used > 0);
    w->mount = m;
    w->destination = destination_of(m, v);
    w->subvolume = v->subvolume;
    w->put = (struct chunk_put){
        .partition = m->options.partition,
        .collection = w->destination->collection,
        .needle = bytes_of(w->data.stored, fs_stored_bytes(w->data.used)),
        .date_s = FS_NEEDLE_DATE_S,
        .prepare = seal,
        .done = on_put,
    };
    if (!destination_has_writes(w->destination))
        w->destination->waiting_since_ms = mount_now_ms(m);
    w->state = WRITE_QUEUED;
    TAILQ_INSERT_TAIL(&w->destination->queued_writes, w, link);
    start_queued(m, w->destination);
}

void needle_write_reset(struct needle_write *w)
{
    if (w->state == WRITE_QUEUED)
        TAILQ_REMOVE(&w->destination->queued_writes, w, link);
    if (w->state == WRITE_RUNNING) {
        chunk_put_cancel(&w->put);
        relayed_call_cancel(&w->task);
        end_running(w);
    }
    w->state = WRITE_IDLE;
    granted_id_release(&w->id);
    w->id.grant_id = 0;
}

void needle_write_move(struct needle_write *to, struct needle_write *from)
{
    CHECK(from->state == WRITE_IDLE && from->id.grant_id != 0);
    to->data = from->data;
    to->id = from->id;
    to->proof = from->proof;
    from->data = (struct dirty){.pool = to->data.pool};
    from->id = (struct granted_id){0};
}

void needle_write_note_closed(const struct needle_write *w)
{
    if (w->id.grant != NULL)
        granted_id_failed(&w->id);
}

static int describe_needle(const struct needle_write *w, struct extent_list *list)
{
    Fs__Needle *needle = arena_message(&list->arena, &fs__needle__descriptor);

    CHECK(list->needle_count < ARRAY_LEN(list->needles));
    if (needle == NULL)
        return DFS_ENOMEM;
    needle->volume = w->id.fid.volume_id;
    needle->key = w->id.fid.key;
    needle->cookie = w->id.fid.cookie;
    needle->size = w->data.used;
    needle->grant = w->id.grant_id;
    needle->proof = w->proof;
    list->needles[list->needle_count++] = needle;
    return 0;
}

/* NULL: out of memory. */
static Fs__Extent *add_extent(struct extent_list *list, uint64_t offset, uint32_t length, bool appends)
{
    Fs__Extent *e = arena_message(&list->arena, &fs__extent__descriptor);

    CHECK(list->extent_count < ARRAY_LEN(list->extents));
    if (e == NULL)
        return NULL;
    e->offset = offset;
    e->length = length;
    e->appends = appends;
    list->extents[list->extent_count++] = e;
    return e;
}

static int describe_stored_range(const struct dirty_range *r, bool appends, struct extent_list *list)
{
    Fs__Extent *e = add_extent(list, r->offset, r->length, appends);

    if (e == NULL)
        return DFS_ENOMEM;
    e->needle = (uint32_t)list->needle_count;
    e->needle_offset = r->at;
    return 0;
}

static int describe_inline_range(const struct dirty *d, const struct dirty_range *r, bool appends, struct extent_list *list)
{
    for (uint32_t done = 0; done < r->length; done += FS_INLINE_BYTES) {
        uint32_t length = (uint32_t)min_u64(r->length - done, FS_INLINE_BYTES);
        Fs__Extent *e = add_extent(list, r->offset + done, length, appends);
        char *data = arena_alloc(&list->arena, length);

        if (e == NULL || data == NULL)
            return DFS_ENOMEM;
        fs_blocks_read(d->stored, r->at + done, data, length);
        e->data = binary_of(bytes_of(data, length));
        list->data_bytes += length;
    }
    return 0;
}

int needle_write_describe(const struct needle_write *w, bool appends, struct extent_list *list)
{
    bool is_stored = w->id.grant_id != 0;
    int rc = 0;

    if (is_stored)
        rc = describe_needle(w, list);
    for (uint32_t i = 0; i < w->data.range_count && rc == 0; i++) {
        if (is_stored)
            rc = describe_stored_range(&w->data.ranges[i], appends, list);
        else
            rc = describe_inline_range(&w->data, &w->data.ranges[i], appends, list);
    }
    return rc;
}

uint32_t needle_write_extent_count(const struct needle_write *w)
{
    uint32_t count = w->data.range_count;

    if (w->id.grant_id != 0)
        return count;
    for (uint32_t i = 0; i < w->data.range_count; i++)
        count += (w->data.ranges[i].length - 1) / FS_INLINE_BYTES;
    return count;
}
