/* Decides whether the local replica is current enough to serve a read. read_eligibility.h has the table of results.
 *
 * The leading master (the *leader*) may have removed this replica from its replica set without this server's knowledge, and the
 * replica would then miss writes. The set's *generation* rises with each change of its members. A set is *managed* unless it has a
 * single replica or one on a SeaweedFS server. A member of a managed set may serve a read if it is in sync, was compared with its
 * peers since it was opened, and has one of two proofs:
 *
 *   - A lease from the leader, which removes no member that may still be serving under one. This is the usual case, and costs no
 *     message.
 *   - A poll, begun after the read arrived, in which no other member knew a newer generation of the set. So reads go on while
 *     there is no leader.
 *
 * Without a proof, decide() runs again after each step. It may wait once for a new replica's state to settle, and polls again when
 * the generation has changed, up to POLLS_MAX times. If all that fails, the read is proxied, served as stale or rejected. The code
 * runs on the request's loop. */
#include "volume/read/read_eligibility.h"

#include "needle/check.h"
#include "needle/err.h"
#include "volume/engine/injected_bugs.h"
#include "volume/sets/sets_read.h"

#define POLLS_MAX 3u
#define NEWER_SET_MS 1000u /* how long to wait for a newer set that a poll has revealed */

static void decide(struct read_eligibility *x);

/* Whether this server's view of the replica set proves the replica current. `confirmed` is the generation that a poll has
 * confirmed, or 0. */
static bool may_serve(const struct set_view *v, uint32_t confirmed)
{
    if (v->lacks_writes)
        return false;
    if (v->role == SET_UNMANAGED && v->count == 0)
        return true;
    return (v->role == SET_UNMANAGED || (v->role == SET_IN_SYNC && v->checked)) && (v->leased || v->generation == confirmed);
}

bool read_eligible_at_once(struct sets *sets, uint32_t volume_id)
{
    struct set_view v;
    sets_view(sets, volume_id, &v);
    return may_serve(&v, 0) || INJECTED(BUG_RETURNED_REPLICA_SERVES);
}

bool read_still_eligible(struct sets *sets, uint32_t volume_id)
{
    struct set_view v;
    sets_view(sets, volume_id, &v);
    return (v.role != SET_BACKFILLING && v.role != SET_UNKNOWN) || INJECTED(BUG_RETURNED_REPLICA_SERVES);
}

static void on_waited(struct set_wait *w, int rc)
{
    (void)rc; /* decide() reads the outcome from the current state of the set */
    decide(CONTAINER_OF(w, struct read_eligibility, wait));
}

/* Takes a poll's result. If a peer knows a newer generation, waits for that set to be installed before deciding. */
static void on_polled(struct set_wait *w, int rc)
{
    struct read_eligibility *x = CONTAINER_OF(w, struct read_eligibility, wait);
    if (rc == 0)
        x->confirmed = w->generation;
    if (rc != DFS_ESTALE) {
        decide(x);
        return;
    }
    w->generation++;
    w->deadline_ms = NEWER_SET_MS;
    w->done = on_waited;
    sets_await(x->sets, w);
}

/* Asks the other members whether they know a newer generation. This also runs before a read is proxied, because it fetches the
 * newest set and reveals unresponsive peers. */
static void poll_peers(struct read_eligibility *x, uint32_t generation)
{
    x->polls++;
    x->asked = x->wait.generation = generation;
    x->wait.done = on_polled;
    sets_confirm(x->sets, &x->wait);
}

static void let_settle(struct read_eligibility *x)
{
    x->settled = true;
    x->wait.generation = 0;
    x->wait.done = on_waited;
    sets_await_settled(x->sets, &x->wait);
}

/* Whether the read should wait for this replica to learn its role, be compared with its peers, or get a lease. It waits only once,
 * and only if no other server can help. Even a set with one member waits, because its files may have been restored from a backup,
 * which only the leader can detect. */
static bool should_settle(const struct read_eligibility *x, const struct set_view *v)
{
    bool is_on_its_own = v->role == SET_IN_SYNC && (v->count == 0 || (x->relayed && !v->checked));
    return !x->settled && (v->role == SET_UNKNOWN || v->role == SET_UNMANAGED || is_on_its_own);
}

static void decide(struct read_eligibility *x)
{
    struct set_view v;
    if (!loop_is_current(x->wait.loop)) { /* the server has stopped */
        x->done(x->arg, READ_REJECT);
        return;
    }
    sets_view(x->sets, x->wait.volume_id, &v);
    if (may_serve(&v, x->confirmed))
        x->done(x->arg, READ_SERVE);
    else if (should_settle(x, &v))
        let_settle(x);
    else if (v.generation != x->asked && x->polls < POLLS_MAX)
        poll_peers(x, v.generation);
    else if (v.role == SET_UNMANAGED) /* not forwarded: a SeaweedFS peer would respond even if it is no longer a member */
        x->done(x->arg, READ_SERVE_STALE);
    else if (x->relayed)
        x->done(x->arg, v.role == SET_IN_SYNC || v.role == SET_UNKNOWN ? READ_SERVE_STALE : READ_REJECT);
    else
        x->done(x->arg, READ_FORWARD);
}

void read_eligibility_ask(struct read_eligibility *x, struct loop *loop, uint32_t volume_id)
{
    struct set_view v;
    x->wait.loop = loop;
    x->wait.volume_id = volume_id;
    sets_view(x->sets, volume_id, &v);
    if (should_settle(x, &v))
        let_settle(x);
    else
        poll_peers(x, v.generation);
}
