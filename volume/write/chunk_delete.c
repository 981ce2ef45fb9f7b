/* See chunk_delete.h. */
#include "volume/write/chunk_delete.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/rand.h"
#include "volume/replica/replica_query.h"

struct chunk_slot {
    struct chunk_delete *owner;
    struct volume_lookup_wait wait;
    const struct manifest_chunk *chunk; /* NULL = free */
    uint32_t tries;
    bool gone, told; /* the answer says that the chunk is not there; it gives a reason at all */
    struct addr addr;
    struct replica_query question;
};
struct chunk_delete {
    struct vs_loop *l;
    struct manifest m;
    void (*done)(void *arg, int rc, const char *error);
    void *arg;
    struct loop_msg msg;
    uint32_t next, running;
    int rc;
    char error[256];
    struct chunk_slot slot[CHUNK_DELETE_PARALLEL];
};

static void slot_try(struct chunk_slot *s);

static void run_more(struct chunk_delete *d)
{
    d->running++; /* this function, so that nothing ends under it */
    for (uint32_t i = 0; i < CHUNK_DELETE_PARALLEL && d->rc == 0; i++) {
        struct chunk_slot *s = &d->slot[i];
        if (s->chunk != NULL || d->next == d->m.count)
            continue;
        s->owner = d;
        s->chunk = &d->m.chunks[d->next++];
        s->tries = 0;
        d->running++;
        slot_try(s);
    }
    if (--d->running > 0)
        return;
    if (d->rc == 0 && d->next < d->m.count) {
        run_more(d);
        return;
    }
    d->done(d->arg, d->rc, d->error);
    manifest_release(&d->m);
    free(d);
}

static void slot_done(struct chunk_slot *s, int rc, int status)
{
    struct chunk_delete *d = s->owner;
    if (rc != 0 && d->rc == 0) {
        char fid[FID_TEXT_MAX];
        fid_format(&s->chunk->fid, fid);
        snprintf(d->error, sizeof d->error, "%s: %s (%d)", fid, dfs_err_text(rc), status);
        d->rc = rc;
    }
    s->chunk = NULL;
    d->running--;
    run_more(d);
}

static void slot_judged(struct chunk_slot *s, bool fine, int rc, int status)
{
    if (!fine) {
        volume_lookup_forget(s->owner->l->lookup, s->chunk->fid.volume_id);
        if (s->tries < CHUNK_DELETE_TRIES) {
            slot_try(s);
            return;
        }
    }
    slot_done(s, fine ? 0 : rc != 0 ? rc : DFS_EIO, status);
}

static void on_call_head(void *arg, struct http_call *call, const struct http_head *head)
{
    struct chunk_slot *s = arg;
    struct bytes reason = http_header_get(head, "X-Dfs-Reason");
    (void)call;
    s->told = reason.n > 0;
    s->gone = head->status == 404 && bytes_eq(reason, BYTES_LIT("needle"));
}

static void on_volume(struct replica_query *q, int rc)
{
    slot_judged(CONTAINER_OF(q, struct chunk_slot, question), rc == 0, rc, 404);
}

/* A 404 means "deleted" only when it says that the chunk is not there: a server whose disk is away has no chunk either. */
static void on_call_done(void *arg, struct http_call *call, int rc, int status)
{
    struct chunk_slot *s = arg;
    (void)call;
    if (rc == 0 && status == 404 && !s->told) {
        s->question.done = on_volume;
        rc = replica_ask_volume(&s->question, s->owner->l->deletes, &s->addr, s->chunk->fid.volume_id, CHUNK_DELETE_DEADLINE_MS);
        if (rc == 0)
            return;
    }
    slot_judged(s, rc == 0 && (status == 200 || status == 202 || s->gone), rc, status);
}

static const struct http_call_ops call_ops = {on_call_head, NULL, on_call_done};

static int slot_call(struct chunk_slot *s, const struct volume_locations *at)
{
    struct data_path *server = s->owner->l->data;
    char target[MANIFEST_TARGET_MAX];
    if (at->count == 0)
        return DFS_ENOVOLUME;
    const struct volume_location *v = &at->v[rand_below(at->count)];
    struct http_call *call;
    char key[CLUSTER_KEY_LINE_MAX];
    s->addr = strcmp(v->url, server->node->self_url) == 0 ? server->node->self_addr : v->addr;
    s->told = s->gone = false;
    struct http_call_request req = {
        .addr = &s->addr,
        .method = HTTP_DELETE,
        .target = bytes_of(target, manifest_chunk_target(s->chunk, target)),
        .headers = bytes_str(cluster_key_line(server->cluster_key, key)),
        .deadline_ms = CHUNK_DELETE_DEADLINE_MS,
        .ops = &call_ops,
        .arg = s,
    };
    return http_call_start(s->owner->l->deletes, &req, &call);
}

static void on_locations(struct volume_lookup_wait *w, int rc, const struct volume_locations *at)
{
    struct chunk_slot *s = w->arg;
    if (rc == 0)
        rc = slot_call(s, at);
    if (rc != 0)
        slot_done(s, rc, 0);
}

static void slot_try(struct chunk_slot *s)
{
    const struct volume_locations *at;
    s->tries++;
    s->wait.done = on_locations;
    s->wait.arg = s;
    int rc = volume_lookup_get(s->owner->l->lookup, s->chunk->fid.volume_id, &s->wait, &at);
    if (rc != DFS_EAGAIN)
        on_locations(&s->wait, rc, at);
}

static void on_start(struct loop_msg *msg)
{
    run_more(CONTAINER_OF(msg, struct chunk_delete, msg));
}

int chunk_delete_start(struct vs_loop *l, struct manifest *m, void (*done)(void *arg, int rc, const char *error), void *arg,
                       struct chunk_delete **out)
{
    struct chunk_delete *d = calloc(1, sizeof *d);
    if (d == NULL) {
        manifest_release(m);
        return DFS_ENOMEM;
    }
    d->l = l;
    d->m = *m;
    memset(m, 0, sizeof *m);
    d->done = done;
    d->arg = arg;
    d->msg.run = on_start;
    loop_post(l->loop, &d->msg);
    *out = d;
    return 0;
}
