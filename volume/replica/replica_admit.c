/* Checks a replicated write on the server that receives it, before the body is read. The code runs on the request's event loop.
 *
 * The sender ("primary") names the generation of the volume's replica set, a number that grows whenever the set's members change.
 * If this server has a newer generation, the write is rejected, and the primary repeats it with the right members. If this server
 * has an older one, the request is held for up to REPLICA_SET_WAIT_MS while the set is fetched. */
#include "volume/replica/replica_admit.h"

#include "needle/check.h"
#include "needle/err.h"
#include "net/auth/gate.h"
#include "volume/engine/injected_bugs.h"
#include "volume/sets/sets.h"

/* A request that is held until this server has the generation that the request names. */
struct entry {
    struct set_wait wait;
    struct http_req *r;
    void (*go_on)(struct http_req *r);
};

bool replica_is_alone(struct data_path *s, uint32_t volume_id)
{
    struct volume_facts v;
    struct set_view set;

    sets_view(s->sets, volume_id, &set);
    if (!store_volume_facts(s->store, volume_id, &v))
        return set.full == 0;
    return set.role == SET_UNMANAGED && v.copies == 1;
}

/* Compares the write's generation with that of the local set. Returns 0 to accept the write, DFS_EVERSION to reject it, or
 * DFS_EAGAIN if this server is behind. The storage engine checks the generation again when it writes. This earlier check avoids
 * receiving the body, and also covers sets that now have a single replica or one on SeaweedFS (SET_UNMANAGED), whose writes must
 * name no generation. */
static int judge(struct http_req *r, uint32_t volume_id, uint32_t generation)
{
    struct set_view set;

    sets_view(vs_of(r)->sets, volume_id, &set);
    if (set.generation < generation || (generation != 0 && set.role == SET_UNKNOWN))
        return DFS_EAGAIN;
    if (INJECTED(BUG_NO_GENERATION_CHECK))
        return 0;
    if (generation == 0)
        return set.role == SET_UNMANAGED || set.role == SET_UNKNOWN ? 0 : DFS_EVERSION;
    /* A replica that has withdrawn from the set rejects even the current generation. The leading master is about to remove it, and
     * the sender should wait for the generation without it. */
    return set.generation == generation && (set.role == SET_IN_SYNC || set.role == SET_BACKFILLING) ? 0 : DFS_EVERSION;
}

static void reject(struct http_req *r, uint32_t volume_id, int rc)
{
    if (rc == DFS_EAGAIN)
        vs_reply_refused(r, 503, "member", "this server has not received the new replica set of volume %u yet", volume_id);
    else
        vs_reply_write_failed(r, volume_id, rc, 0);
}

static void on_heard(struct set_wait *wait, int rc)
{
    struct entry *e = CONTAINER_OF(wait, struct entry, wait);
    struct http_req *r = e->r;

    if (!r->dead) {
        rc = rc == 0 ? judge(r, wait->volume_id, wait->generation) : DFS_EAGAIN;
        if (rc == 0)
            e->go_on(r);
        else
            reject(r, wait->volume_id, rc);
    }
    http_req_drop(r);
}

static bool is_in_sync_member(struct http_req *r, uint32_t volume_id)
{
    struct set_view set;

    sets_view(vs_of(r)->sets, volume_id, &set);
    return set.role == SET_IN_SYNC;
}

int replica_admit(struct http_req *r, uint32_t volume_id, struct replica_params *t, void (*go_on)(struct http_req *r))
{
    http_req_allow_mux(r);
    /* Ignore the timestamp of a sender that lacks the key shared by the cluster's servers. Such a sender could set the clock of all
     * volumes ahead, or backdate a delete so that the file is not kept in the trash for undo. */
    if (t->generation == 0 && !t->relayed && t->undo.count == 0 && gate_admits_keyless() && gate_lacks_key(r))
        t->stamp_ns = 0;
    if (!stamp_is_credible(t->stamp_ns)) {
        vs_reply_refused(r, 400, "clock", REPLICA_CLOCK_ERROR, vs_of(r)->node->self_url);
        return DFS_EINVAL;
    }
    if (t->recipient != 0 && t->recipient != replica_recipient(vs_of(r)->node->self_url)) {
        vs_reply_refused(r, 503, "volume", "this write is not meant for %s: a DNS record is out of date", vs_of(r)->node->self_url);
        return DFS_EINVAL;
    }
    t->relayed |= t->generation == 0 && t->stamp_ns == 0 && t->undo.count == 0 && is_in_sync_member(r, volume_id);
    int rc = t->relayed ? 0 : judge(r, volume_id, t->generation);
    struct entry *e = rc == DFS_EAGAIN ? http_req_alloc(r, sizeof *e) : NULL;

    stamps_seen(vs_of(r)->stamps, t->stamp_ns);
    if (e == NULL) {
        rc = rc == DFS_EAGAIN ? DFS_ENOMEM : rc;
        if (rc != 0)
            reject(r, volume_id, rc);
        return rc;
    }
    e->wait = (struct set_wait){
        .loop = r->loop, .volume_id = volume_id, .generation = t->generation, .deadline_ms = REPLICA_SET_WAIT_MS, .done = on_heard};
    e->r = r;
    e->go_on = go_on;
    http_req_hold(r);
    sets_await(vs_of(r)->sets, &e->wait);
    return DFS_EAGAIN;
}
