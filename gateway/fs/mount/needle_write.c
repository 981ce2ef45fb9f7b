/* Connects the mount to the pool of grants, and limits how many needles are sent at a time. */
#include "gateway/fs/mount/needle_write.h"

#include "needle/check.h"
#include "net/sys/log.h"

#define RUNNING_MAX       128u
#define RUNNING_BYTES_MAX (32u << 20)

/* ---- grants ---- */

static const char *collection_of(void *arg)
{
    const struct mount *m = arg;

    return partitions_view(m->options.partitions).collections->fs;
}

static struct bytes encode_grant_call(void *arg, Grants__OpenGrant *open, Grants__UpdateGrants *update, struct arena *a)
{
    const struct mount *m = arg;
    Fs__Call *call = open != NULL ? FS_CALL(OPEN_GRANT, open_grant, open) : FS_CALL(UPDATE_GRANTS, update_grants, update);

    call->file_system = m->options.file_system;
    return arena_pack(a, &call->base);
}

static int decode_grant_result(void *arg, struct bytes response, struct arena *a, struct grant_result *out)
{
    const Fs__Result *result = arena_unpack(a, &fs__result__descriptor, response);

    (void)arg;
    if (result == NULL)
        return a->failed ? DFS_ENOMEM : DFS_EPROTO;
    *out = (struct grant_result){result->grant, result->closed_grants, result->n_closed_grants, NULL};
    if (result->error == FS_REMOVED)
        out->rejection = "the file system has been removed";
    return result->error == 0 ? 0 : result->error == ENOSPC ? DFS_ENOSPC : DFS_EDENIED;
}

void needle_writes_init(struct mount *m)
{
    static const struct grant_service service = {"file system", "a file's needle", collection_of, encode_grant_call,
                                                 decode_grant_result};

    m->writer.client = m->options.objects;
    grant_pool_init(&m->grants, &m->writer, &m->options.partitions, &service, m);
    TAILQ_INIT(&m->queued_writes);
}

void needle_writes_release(struct mount *m)
{
    CHECK(m->running_writes == 0 && TAILQ_EMPTY(&m->queued_writes));
    grant_pool_release(&m->grants);
}

/* ---- writes ---- */

static void seal(struct chunk_put *put, const struct fid *fid)
{
    struct needle_write *w = CONTAINER_OF(put, struct needle_write, put);

    fs_blocks_seal(w->data.stored, w->data.used, fid->key);
}

static void start_queued(struct mount *m)
{
    struct needle_write *w;

    while (m->running_writes < RUNNING_MAX && m->running_write_bytes < RUNNING_BYTES_MAX && !m->is_freeing &&
           (w = TAILQ_FIRST(&m->queued_writes)) != NULL) {
        TAILQ_REMOVE(&m->queued_writes, w, link);
        w->state = WRITE_RUNNING;
        m->running_writes++;
        m->running_write_bytes += w->put.needle.n;
        chunk_put_start(&m->grants, &w->put);
    }
}

static void end_running(struct needle_write *w)
{
    w->state = WRITE_IDLE;
    w->mount->running_writes--;
    w->mount->running_write_bytes -= w->put.needle.n;
    start_queued(w->mount);
}

static void on_put(struct chunk_put *put, int rc, struct granted_id id)
{
    struct needle_write *w = CONTAINER_OF(put, struct needle_write, put);

    w->id = id;
    end_running(w);
    w->done(w, rc != 0 ? errno_of(rc) : 0);
}

void needle_write_begin(struct mount *m, struct needle_write *w)
{
    CHECK(w->state == WRITE_IDLE && w->id.grant == NULL && w->data.used > 0);
    w->mount = m;
    w->put = (struct chunk_put){
        .partition = m->options.partition,
        .needle = bytes_of(w->data.stored, fs_stored_bytes(w->data.used)),
        .date_s = FS_NEEDLE_DATE_S,
        .prepare = seal,
        .done = on_put,
    };
    w->state = WRITE_QUEUED;
    TAILQ_INSERT_TAIL(&m->queued_writes, w, link);
    start_queued(m);
}

void needle_write_reset(struct needle_write *w)
{
    if (w->state == WRITE_QUEUED)
        TAILQ_REMOVE(&w->mount->queued_writes, w, link);
    if (w->state == WRITE_RUNNING) {
        chunk_put_cancel(&w->put);
        end_running(w);
    }
    w->state = WRITE_IDLE;
    granted_id_release(&w->id);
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
    list->needles[list->needle_count++] = needle;
    return 0;
}

int needle_write_describe(const struct needle_write *w, bool appends, struct extent_list *list)
{
    bool is_stored = w->id.grant != NULL;

    CHECK(w->data.range_count <= ARRAY_LEN(list->extents) - list->extent_count);
    if (is_stored && describe_needle(w, list) != 0)
        return DFS_ENOMEM;
    for (uint32_t i = 0; i < w->data.range_count; i++) {
        const struct dirty_range *r = &w->data.ranges[i];
        Fs__Extent *e = arena_message(&list->arena, &fs__extent__descriptor);
        char *data = is_stored ? NULL : arena_alloc(&list->arena, r->length);

        if (list->arena.failed)
            return DFS_ENOMEM;
        e->offset = r->offset;
        e->length = r->length;
        e->appends = appends;
        if (is_stored) {
            e->needle = (uint32_t)list->needle_count;
            e->needle_offset = r->at;
        } else {
            fs_blocks_read(w->data.stored, r->at, data, r->length);
            e->data = binary_of(bytes_of(data, r->length));
        }
        list->extents[list->extent_count++] = e;
    }
    return 0;
}
