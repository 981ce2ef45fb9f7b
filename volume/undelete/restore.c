/* Reads a retained version of a file, and writes it again as a replicated write. */
#include "volume/undelete/restore.h"

#include <endian.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/clock/possible_times.h"
#include "net/pb/trash.pb-c.h"
#include "net/sys/clock.h"
#include "net/sys/loop_call.h"
#include "volume/engine/lifetime_stamp.h"
#include "volume/engine/trash/trash.h"
#include "volume/grpc/access.h"
#include "volume/replica/replicate.h"

/* ---- reading ---- */

static int read_record(struct store *store, uint32_t volume_id, struct file_version *file, char *record, size_t n)
{
    struct trash_span span = {.versions = file, .count = 1, .n = n};
    int rc = trash_read(store, volume_id, &span, record);

    if (rc != DFS_ESTALE)
        return rc;
    rc = trash_relocate(store, volume_id, file);
    return rc == 0 ? trash_read(store, volume_id, &span, record) : rc;
}

/* The size comes from the request, so memory is allocated only if the disk agrees. *record is malloc'd, or NULL if it does not. */
static int load_record(struct store *store, uint32_t volume_id, struct file_version *file, char **record)
{
    uint8_t head[NEEDLE_HEADER_BYTES];
    struct needle_header h;
    int rc = read_record(store, volume_id, file, (char *)head, sizeof head);

    *record = NULL;
    if (rc != 0)
        return rc;
    needle_header_decode(head, &h);
    if (h.key != file->key || h.size != file->size)
        return 0;
    *record = malloc(file_version_bytes(file));
    return *record == NULL ? DFS_ENOMEM : read_record(store, volume_id, file, *record, file_version_bytes(file));
}

static bool is_that_version(const struct file_version *file, const char *record, struct needle *n, struct bytes *data)
{
    return needle_decode(NEEDLE_V3, bytes_of(record, file_version_bytes(file)), n, data) == 0 && needle_verify(n, *data) == 0 &&
           n->key == file->key && n->cookie == file->cookie && n->append_at_ns == file->written_ns;
}

int restore_read(struct rpc *c, int (*use)(struct rpc *c, const struct needle *n, struct bytes data))
{
    const DfsPb__TrashRequest *q = c->request;
    struct bytes data;
    struct needle n;
    struct file_version file;
    char *record;

    if (q->versions.len != VERSION_ENTRY_BYTES || file_version_decode(q->versions.data, &file) != 0 || file.key == 0)
        return rpc_fail(c, DFS_EINVAL, "the request does not specify a version");
    int rc = load_record(deps_of(c)->store, q->volume_id, &file, &record);
    if (rc == 0 && record != NULL && is_that_version(&file, record, &n, &data))
        rc = use(c, &n, data);
    else if (rc == 0)
        rc = rpc_fail(c, DFS_ECORRUPT, "the retained version is corrupt or missing");
    free(record);
    return access_failed(c, q->volume_id, rc);
}

/* ---- writing: on a loop, while the call's thread waits ---- */

struct restore_op {
    struct loop_msg msg;
    struct needle_read live;
    struct replicated_write write;
    struct bytes unstaged;
    uint64_t replaces_ns;
    bool changed;
    int rc;
    struct loop_call *call;
};

static void wake_caller(struct loop_msg *msg)
{
    loop_call_end(CONTAINER_OF(msg, struct restore_op, msg)->call, 0);
}

/* Goes through the mailbox, so that the caller has finished with w before it is freed. */
static void end(struct replicated_write *w, int rc)
{
    struct restore_op *r = CONTAINER_OF(w, struct restore_op, write);

    stage_free(w->stage);
    r->rc = rc;
    r->msg.run = wake_caller;
    loop_post(w->l->loop, &r->msg);
}

static void on_live(struct needle_read *live, int rc)
{
    struct restore_op *r = CONTAINER_OF(live, struct restore_op, live);

    /* It may have been restored in the meantime, as a chunk of another file. */
    r->changed = rc == 0 && live->needle.append_at_ns != r->replaces_ns && live->needle.checksum != r->write.meta.checksum;
    needle_read_release(live);
    if (r->changed || (rc != 0 && rc != DFS_ENOTFOUND))
        end(&r->write, r->changed ? DFS_ESTALE : rc);
    else
        replicated_write_start(&r->write);
}

static void look_at_live(struct restore_op *r)
{
    const struct vs_loop *l = r->write.l;

    r->live = (struct needle_read){.store = l->data->store, .loop = l->loop, .fid = r->write.fid, .meta_only = true};
    r->live.done = on_live;
    int rc = needle_read_start(&r->live);
    if (rc != DFS_EAGAIN)
        on_live(&r->live, rc);
}

static void stage_more(void *arg)
{
    struct restore_op *r = arg;
    size_t taken = 0;
    int rc = r->unstaged.n > 0 ? stage_append(r->write.stage, r->unstaged, &taken) : 0;

    r->unstaged = rc == 0 ? BYTES_NONE : bytes_of(r->unstaged.p + taken, r->unstaged.n - taken);
    if (rc == 0)
        rc = stage_finish(r->write.stage);
    if (rc == 0)
        look_at_live(r);
    else if (rc != DFS_EAGAIN)
        end(&r->write, rc);
}

static void begin(struct loop_call *call, void *arg)
{
    struct restore_op *r = arg;
    struct replicated_write *w = &r->write;

    r->call = call;
    if (r->unstaged.n == 0) {
        look_at_live(r);
        return;
    }
    int rc = stage_new(w->l->data->store, w->fid.volume_id, w->l->loop, false, UINT64_MAX, stage_more, r, &w->stage);
    if (rc == 0)
        stage_more(r);
    else
        end(w, rc);
}

/* A gzip stream ends with its uncompressed length. */
static uint64_t text_bytes(const struct needle *n, struct bytes data)
{
    uint32_t length;

    if ((n->flags & NEEDLE_COMPRESSED) == 0 || data.n < sizeof length)
        return data.n;
    memcpy(&length, data.p + data.n - sizeof length, sizeof length);
    return le32toh(length);
}

int restore_write(struct rpc *c, const struct needle *n, struct bytes data)
{
    const DfsPb__TrashRequest *q = c->request;
    struct restore_op r = {.unstaged = data, .replaces_ns = q->time_ns};

    if (needle_expired(NEEDLE_V3, n, clock_wall_s()))
        return rpc_fail(c, DFS_ENOTFOUND, "its TTL has expired");
    if (!ttl_is_none(n->ttl) && !lifetime_stamp_is_valid())
        return rpc_fail(c, DFS_EUNAVAILABLE, LIFETIME_STAMP_INVALID);
    r.write = (struct replicated_write){
        .l = &deps_of(c)->data->loops[0], .fid = {q->volume_id, n->cookie, n->key}, .meta = *n, .done = end};
    r.write.text_bytes = text_bytes(n, data);
    r.write.asked = (struct replica_params){.durability = DURABILITY_GROUP, .explicit_ts = true};
    if (q->time_ns != 0) /* caches that send If-Modified-Since must not keep the replaced version */
        r.write.meta.last_modified_s = clock_latest_s();
    (void)loop_call(r.write.l->loop, begin, &r);
    if (r.rc == 0)
        return rpc_send(c, NULL);
    return rpc_fail(c, r.rc, "%s", r.changed ? "it has just been overwritten" : r.write.error);
}
