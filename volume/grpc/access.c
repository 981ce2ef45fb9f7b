/* Checks the access of gRPC calls to replicas and servers. It polls, because these calls are rare and have their own thread. */
#include "volume/grpc/access.h"

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/loop_call.h"
#include "volume/base/keyless.h"
#include "volume/http/handlers.h"
#include "volume/sets/sets.h"

#define POLL_MS 100u
#define WHOLE_WAIT_MS  5000u /* covers an election, or the verification after a mount */
#define SOURCE_WAIT_MS 2000u /* covers the heartbeat that reports a new volume */
#define MERGE_TRIES 4

int access_failed(struct rpc *c, uint32_t volume_id, int rc)
{
    if (rc == 0 || c->error[0] != '\0')
        return rc;
    if (rc == DFS_ENOVOLUME)
        return rpc_fail(c, rc, "not found volume id %u", volume_id);
    return rpc_fail(c, rc, "volume %u: %s", volume_id, dfs_err_text(rc));
}

/* ---- the local replica ---- */

bool access_is_unmanaged(const struct set_view *set)
{
    for (uint32_t i = 0; set->role == SET_OUTSIDE && set->full > 1 && i < set->full; i++)
        if (set->peers[i]->is_legacy)
            return true;
    return set->role == SET_UNMANAGED;
}

static const char *why_not_whole(const struct set_view *set)
{
    switch (set->role) {
    case SET_UNMANAGED:
        return NULL;
    case SET_IN_SYNC:
        if (set->lacks_writes)
            return "has lost writes that its peers may have";
        return !set->checked ? "has not been compared with its peers yet" : !set->leased ? "has no lease from the leader" : NULL;
    case SET_BACKFILLING:
        return "is still being backfilled";
    case SET_UNKNOWN:
    case SET_OUTSIDE:
        break;
    }
    return "is not known to be a member of its replica set";
}

static int await_whole(struct rpc *c, uint32_t volume_id, bool may_lack_writes, uint32_t *generation)
{
    for (uint32_t waited_ms = 0;; waited_ms += POLL_MS) {
        struct volume_info info;
        struct set_view set;
        if (!store_volume_info(deps_of(c)->store, volume_id, &info))
            return access_failed(c, volume_id, DFS_ENOVOLUME);
        if (keyless_check_role(c, info.role) != 0) /* the volume may have arrived since the call began */
            return DFS_EDENIED;
        sets_view(deps_of(c)->sets, volume_id, &set);
        set.lacks_writes &= !may_lack_writes;
        *generation = set.role == SET_UNMANAGED ? 0 : set.generation;
        const char *why = access_is_unmanaged(&set) ? NULL : why_not_whole(&set);
        if (why == NULL)
            return 0;
        if (waited_ms >= WHOLE_WAIT_MS || rpc_sleep(c, POLL_MS) != 0)
            return rpc_fail(c, DFS_ESTALE, "the replica of volume %u on %s %s", volume_id, deps_of(c)->node->self_url, why);
    }
}

int access_whole(struct rpc *c, uint32_t volume_id, uint32_t *generation)
{
    return await_whole(c, volume_id, false, generation);
}

int access_trash(struct rpc *c, uint32_t volume_id, uint32_t *generation)
{
    return await_whole(c, volume_id, true, generation);
}

bool access_is_current(struct rpc *c, uint32_t volume_id)
{
    struct set_view set;

    sets_view(deps_of(c)->sets, volume_id, &set);
    return set.role == SET_UNMANAGED ? set.count == 0 : why_not_whole(&set) == NULL;
}

int access_read(struct rpc *c, uint32_t volume_id, int (*use)(struct rpc *c, struct raw_volume *r, void *arg), void *arg)
{
    struct raw_volume *r = NULL;
    uint32_t generation;
    int rc = access_whole(c, volume_id, &generation);
    if (rc == 0)
        rc = raw_open(deps_of(c)->store, volume_id, &r);
    if (rc == 0)
        rc = raw_expand(r);
    if (rc == 0)
        rc = use(c, r, arg);
    raw_close(r);
    return access_failed(c, volume_id, rc);
}

static int merge(struct rpc *c, uint32_t volume_id, struct replica_version *v, bool overrides)
{
    struct merge_terms terms = {.yields_ns = overrides ? UINT64_MAX : 0};
    struct replica_facts facts;
    struct volume_info info;
    int rc = access_whole(c, volume_id, &terms.generation);
    if (rc == 0)
        rc = store_volume_info(deps_of(c)->store, volume_id, &info) ? store_replica_facts(deps_of(c)->store, volume_id, &facts)
                                                                    : DFS_ENOVOLUME;
    if (rc != 0)
        return rc;
    if ((info.no_write & (VOLUME_READS_ONLY | (v->record.n > 0 ? VOLUME_MARKED_PUTS : 0))) != 0)
        return rpc_fail(c, DFS_EREADONLY, "volume %u is read only", volume_id);
    terms.agreed_ns = facts.agreed_ns;
    return store_replica_merge(deps_of(c)->store, volume_id, &terms, v, 1);
}

int access_write(struct rpc *c, uint32_t volume_id, struct replica_version *v, bool overrides)
{
    int rc = DFS_ESTALE;
    for (int i = 0; i < MERGE_TRIES && rc == DFS_ESTALE && c->error[0] == '\0'; i++)
        rc = merge(c, volume_id, v, overrides);
    if (rc == 0)
        rc = v->rc;
    return rc == DFS_EEXIST ? rc : access_failed(c, volume_id, rc);
}

/* ---- other servers ---- */

struct question {
    struct loop_call *call;
    struct volume_lookup_wait wait;
    struct volume_lookup *lookup;
    uint32_t volume_id;
    char url[ADDR_TEXT_MAX];
    struct addr *found;
    uint32_t listed;
    int rc;
};

static void on_located(struct volume_lookup_wait *w, int rc, const struct volume_locations *at)
{
    struct question *q = CONTAINER_OF(w, struct question, wait);
    q->rc = rc != 0 ? rc : DFS_ENOTFOUND;
    q->listed = rc == 0 ? at->count : 0;
    for (uint32_t i = 0; rc == 0 && i < at->count; i++)
        if (strcmp(at->v[i].url, q->url) == 0) {
            *q->found = at->v[i].addr;
            q->rc = 0;
        }
    loop_call_end(q->call, 0);
}

static void on_question(struct loop_call *call, void *arg)
{
    struct question *q = arg;
    const struct volume_locations *at = NULL;
    q->call = call;
    volume_lookup_forget(q->lookup, q->volume_id);
    int rc = volume_lookup_get(q->lookup, q->volume_id, &q->wait, &at);
    if (rc != DFS_EAGAIN)
        on_located(&q->wait, rc, at);
}

static int url_of(const char *server, char url[ADDR_TEXT_MAX])
{
    struct addr named;
    int rc = addr_parse(bytes_str(server), &named);
    if (rc == 0)
        addr_format(&named, url);
    return rc;
}

/* Blocks until the first loop has the master's response. */
static void ask(struct rpc *c, struct question *q)
{
    const struct vs_loop *l = &deps_of(c)->data->loops[0];
    q->wait.done = on_located;
    q->lookup = l->lookup;
    (void)loop_call(l->loop, on_question, q);
}

uint32_t access_count_listed(struct rpc *c, uint32_t volume_id)
{
    struct addr unused;
    struct question q = {.volume_id = volume_id, .found = &unused};
    ask(c, &q);
    return q.listed;
}

int access_listed(struct rpc *c, uint32_t volume_id, const char *server, uint32_t wait_ms, struct addr *out)
{
    struct question q = {.volume_id = volume_id, .found = out};
    uint64_t until_ms = clock_mono_ms() + wait_ms;
    if (url_of(server, q.url) != 0)
        return rpc_fail(c, DFS_EINVAL, "'%.100s' is not host:port", server);
    for (bool last = false; !last; last |= q.rc == 0 || rpc_sleep(c, POLL_MS) != 0) {
        last = clock_mono_ms() >= until_ms;
        ask(c, &q);
    }
    if (q.rc == DFS_ENOTFOUND)
        return rpc_fail(c, q.rc, "not found volume id %u on %s: the master lists no replica there", volume_id, q.url);
    return q.rc == 0 ? 0 : rpc_fail(c, q.rc, "cannot look up volume %u on any master", volume_id);
}

int access_source(struct rpc *c, uint32_t volume_id, const char *server, struct addr *out)
{
    char url[ADDR_TEXT_MAX];
    if (url_of(server, url) == 0 && strcmp(url, deps_of(c)->node->self_url) == 0)
        return rpc_fail(c, DFS_EINVAL, "%s is this server: it cannot be its own source", url);
    return access_listed(c, volume_id, server, SOURCE_WAIT_MS, out);
}
