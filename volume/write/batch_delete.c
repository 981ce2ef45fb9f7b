/* Runs the deletes of a batch, up to BATCH_DELETE_PARALLEL at a time. Each takes a slot, reads the file's metadata, and then
 * deletes the file locally or on all replicas (batch_delete.h). */
#include "volume/write/batch_delete.h"

#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/keyring.h"
#include "net/sys/rand.h"
#include "volume/replica/replicate.h"

struct batch_slot {
    struct batch_delete *owner;
    uint32_t index;
    bool busy, in_set, found;
    struct fid fid;
    struct volume_lookup_wait wait;
    struct needle_read look;
    union {
        struct needle_write write;
        struct replicated_write everywhere;
    };
};
struct batch_delete {
    struct vs_loop *l; /* the event loop that runs the deletes; `caller` may be one that cannot call other servers */
    struct loop *caller;
    const struct bytes *fids;
    uint32_t count, next, running;
    struct batch_rights rights;
    uint32_t complete[BATCH_DELETE_VOLUMES]; /* volumes whose replicas are all online, hashed by id */
    uint32_t failed[BATCH_DELETE_VOLUMES];   /* volumes in which a delete has failed; their other files fail at once */
    void (*done)(void *arg, const struct batch_result *results, uint32_t count);
    void *arg;
    struct loop_msg msg;
    struct batch_result *results;
    struct batch_slot slot[BATCH_DELETE_PARALLEL];
};

static const char replica_away[] = "a replica of the volume is offline: try again";

static void batch_more(struct batch_delete *b);

static void batch_result(struct batch_slot *t, int status, uint32_t size, const char *error)
{
    CHECK(t->busy && t->owner->running > 0);
    t->owner->results[t->index] = (struct batch_result){status, size, error};
    t->busy = false;
    t->owner->running--;
}

/* Returns the text for a failed delete, which SeaweedFS's filer parses. Only "not found" means that the file is gone, and only
 * certain words make the filer retry later. Without those words, a delete that failed temporarily would leak the file forever. */
static const char *failed_text(int rc)
{
    switch (rc) {
    case DFS_ENOVOLUME:
        return "the volume is not on this server: look it up and try again";
    case DFS_EACCES:
    case DFS_EREADONLY:
        return "the volume is read only: try again later";
    case DFS_ELOADING:
        return "the volume is still loading: try again";
    case DFS_EFULL:
    case DFS_ENOSPC:
        return "no space left to record the deletion: try again later";
    case DFS_EVERSION:
    case DFS_EBUSY:
    case DFS_EAGAIN:
    case DFS_ENOMEM:
    case DFS_ENOFILES:
    case DFS_EUNAVAILABLE:
    case DFS_ECANCELLED:
        return "the server is busy or stopping: try again";
    default:
        return dfs_err_text(rc);
    }
}

static void result_of_rc(struct batch_slot *t, int rc)
{
    if (rc == DFS_ENOTFOUND || rc == DFS_ECOOKIE) /* one response for both, so that guessed ids do not reveal which files exist */
        batch_result(t, 404, 0, "not found");
    else
        batch_result(t, vs_write_status(rc, NULL), 0, failed_text(rc));
}

static void on_written(struct needle_write *w, int rc)
{
    struct batch_slot *t = CONTAINER_OF(w, struct batch_slot, write);
    struct batch_delete *b = t->owner;
    if (rc == 0)
        batch_result(t, 202, w->old_body_bytes, NULL);
    else
        result_of_rc(t, rc);
    batch_more(b);
}

/* Starts deleting the slot's file from the local replica only. Returns true if on_written() will be called. */
static bool batch_write(struct batch_slot *t)
{
    struct needle_write *w = &t->write;
    CHECK(!t->in_set);
    memset(w, 0, sizeof *w);
    w->store = t->owner->l->data->store;
    w->loop = t->owner->l->loop;
    w->fid = t->fid;
    w->is_delete = true;
    w->skip_cookie = t->owner->rights.skip_cookie;
    w->done = on_written;
    int rc = needle_write_start(w);
    if (rc != 0)
        result_of_rc(t, rc);
    return rc == 0;
}

static void on_everywhere(struct replicated_write *w, int rc)
{
    struct batch_slot *t = CONTAINER_OF(w, struct batch_slot, everywhere);
    struct batch_delete *b = t->owner;
    if (rc == 0 || (rc == DFS_ENOTFOUND && t->found)) {
        batch_result(t, 202, rc == 0 ? (uint32_t)w->old_body_bytes : t->look.needle.body_bytes, NULL);
    } else if (w->error[0] != '\0') {
        b->failed[t->fid.volume_id % BATCH_DELETE_VOLUMES] = t->fid.volume_id;
        batch_result(t, 503, 0, replica_away);
    } else {
        result_of_rc(t, rc);
    }
    batch_more(b);
}

static void batch_write_everywhere(struct batch_slot *t)
{
    struct replica_params asked = {.any_cookie = t->owner->rights.skip_cookie, .for_client = t->owner->rights.lacks_key};
    t->everywhere = (struct replicated_write){
        .l = t->owner->l, .fid = t->fid, .is_delete = true, .asked = asked, .done = on_everywhere};
    replicated_write_start(&t->everywhere);
}

static bool batch_looked(struct batch_slot *t, int rc)
{
    bool manifest = rc == 0 && !t->look.value.deleted && (t->look.needle.flags & NEEDLE_CHUNK_MANIFEST) != 0;
    needle_read_release(&t->look);
    if (manifest) {
        batch_result(t, 406, 0, "ChunkManifest: not allowed in batch delete mode.");
        return false;
    }
    if (t->in_set) {
        t->found = rc == 0;
        batch_write_everywhere(t);
        return true;
    }
    if (rc == DFS_ENOVOLUME || rc == DFS_ENOTFOUND || rc == DFS_ECOOKIE) {
        result_of_rc(t, rc);
        return false;
    }
    return batch_write(t);
}

static void on_looked(struct needle_read *r, int rc)
{
    struct batch_slot *t = CONTAINER_OF(r, struct batch_slot, look);
    struct batch_delete *b = t->owner;
    if (!batch_looked(t, rc))
        batch_more(b);
}

static bool batch_look(struct batch_slot *t)
{
    struct batch_delete *b = t->owner;
    memset(&t->look, 0, sizeof t->look);
    t->look.store = b->l->data->store;
    t->look.loop = b->l->loop;
    t->look.fid = t->fid;
    t->look.meta_only = true;
    t->look.skip_cookie = b->rights.skip_cookie;
    t->look.read_deleted = t->in_set;
    t->look.done = on_looked;
    int rc = needle_read_start(&t->look);
    return rc == DFS_EAGAIN || batch_looked(t, rc);
}

static unsigned replicas_of(const struct batch_slot *t)
{
    struct volume_facts v;
    return store_volume_facts(t->owner->l->data->store, t->fid.volume_id, &v) ? v.copies : 1;
}

static bool batch_located(struct batch_slot *t, int rc, const struct volume_locations *at)
{
    uint32_t id = t->fid.volume_id;
    if (rc != 0 || at->fewer || at->count < replicas_of(t)) {
        batch_result(t, 503, 0, replica_away);
        return false;
    }
    t->owner->complete[id % BATCH_DELETE_VOLUMES] = id;
    return batch_look(t);
}

static void on_batch_located(struct volume_lookup_wait *w, int rc, const struct volume_locations *at)
{
    struct batch_slot *t = w->arg;
    struct batch_delete *b = t->owner;
    if (!batch_located(t, rc, at))
        batch_more(b);
}

static bool batch_begin(struct batch_slot *t)
{
    struct batch_delete *b = t->owner;
    const struct volume_locations *at;
    if (fid_parse_spelled(b->fids[t->index], &t->fid) != 0) {
        batch_result(t, 400, 0, "Wrong fid format.");
        return false;
    }
    struct volume_facts v;
    if (b->rights.lacks_key && keyring_enforced() && store_volume_facts(b->l->data->store, t->fid.volume_id, &v) &&
        v.role != COLLECTION_USER) {
        batch_result(t, 401, 0, GATE_GATEWAYS_NEED_KEY);
        return false;
    }
    struct set_view set;
    sets_view(b->l->data->sets, t->fid.volume_id, &set);
    t->in_set = set.role != SET_UNMANAGED;
    if (t->in_set && b->failed[t->fid.volume_id % BATCH_DELETE_VOLUMES] == t->fid.volume_id) {
        batch_result(t, 503, 0, replica_away);
        return false;
    }
    if (t->in_set || replicas_of(t) == 1 || b->complete[t->fid.volume_id % BATCH_DELETE_VOLUMES] == t->fid.volume_id)
        return batch_look(t);
    t->wait = (struct volume_lookup_wait){.done = on_batch_located, .arg = t};
    volume_lookup_forget(b->l->lookup, t->fid.volume_id); /* a cached lookup may list a server that has gone down since */
    int rc = volume_lookup_get(b->l->lookup, t->fid.volume_id, &t->wait, &at);
    return rc == DFS_EAGAIN || batch_located(t, rc, at);
}

static void on_batch_end(struct loop_msg *msg)
{
    struct batch_delete *b = CONTAINER_OF(msg, struct batch_delete, msg);
    b->done(b->arg, b->results, b->count);
    free(b->results);
    free(b);
}

static void batch_more(struct batch_delete *b)
{
    for (uint32_t i = 0; i < BATCH_DELETE_PARALLEL && b->next < b->count; i++) {
        struct batch_slot *t = &b->slot[i];
        while (!t->busy && b->next < b->count) {
            t->owner = b;
            t->index = b->next++;
            t->busy = true;
            b->running++;
            batch_begin(t);
        }
    }
    if (b->running > 0)
        return;
    CHECK(b->next == b->count);
    b->msg.run = on_batch_end;
    loop_post(b->caller, &b->msg);
}

static void on_batch_start(struct loop_msg *msg)
{
    batch_more(CONTAINER_OF(msg, struct batch_delete, msg));
}

int batch_delete_start(struct vs_loop *l, struct loop *loop, const struct bytes *fids, uint32_t count, struct batch_rights rights,
                       void (*done)(void *arg, const struct batch_result *results, uint32_t count), void *arg)
{
    struct batch_delete *b = calloc(1, sizeof *b);
    if (b == NULL || (b->results = calloc(count + 1, sizeof *b->results)) == NULL) {
        free(b);
        return DFS_ENOMEM;
    }
    b->caller = loop;
    b->l = l;
    b->fids = fids;
    b->count = count;
    b->rights = rights;
    b->done = done;
    b->arg = arg;
    b->msg.run = on_batch_start;
    loop_post(b->l->loop, &b->msg);
    return 0;
}
