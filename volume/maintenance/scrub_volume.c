/* Scrubs one volume, and fetches replacements for corrupt records from managed or legacy peers. */
#include "volume/maintenance/scrub_volume.h"

#include <inttypes.h>

#include "needle/err.h"
#include "net/sys/log.h"
#include "volume/base/budget.h"
#include "volume/legacy/legacy_replica.h"

/* A pass logs this many repaired errors individually, and as many unrepaired ones. */
#define LOGGED_MAX 20u

struct visit {
    struct scrub_job *job;
    struct set_view set;
    struct legacy_peer {
        struct legacy_replica replica; /* its index is fetched when the first record is needed */
        int rc;
    } legacy[SET_MEMBERS_MAX];
};

static int pace(void *arg, uint64_t bytes)
{
    struct scrub_job *j = ((struct visit *)arg)->job;

    j->read_bytes += bytes;
    if (j->order->cancelled != NULL && j->order->cancelled(j->order->arg))
        return DFS_ECANCELLED;
    return budget_spend(j->deps->budget, j->volume.location_index, BUDGET_SCRUB, bytes);
}

static int fetch_legacy(struct visit *v, uint32_t peer, uint64_t key, scrub_use_fn *use, void *use_arg)
{
    struct legacy_peer *s = &v->legacy[peer];
    const struct legacy_row *row;
    int rc;

    if (s->replica.caller == NULL) {
        s->replica = (struct legacy_replica){
            .caller = v->job->deps->caller, .at = &v->set.peers[peer]->at.addr, .volume_id = v->job->volume.id};
        s->rc = legacy_replica_load(&s->replica);
    }
    if (s->rc != 0)
        return DFS_EUNAVAILABLE;
    row = legacy_replica_find(&s->replica, key);
    rc = row != NULL && row->size >= 0 ? legacy_replica_read(&s->replica, row, use, use_arg) : DFS_ENOTFOUND;
    return rc == DFS_ECORRUPT ? DFS_ENOTFOUND : rc;
}

static int fetch(void *arg, uint64_t key, scrub_use_fn *use, void *use_arg)
{
    struct visit *v = arg;
    int outcome = DFS_ENOTFOUND;

    if (v->set.full == 0)
        return DFS_EUNAVAILABLE;
    if (v->set.role != SET_UNMANAGED)
        return v->job->deps->fetch(v->job->deps->fetch_arg, v->job->volume.id, key, use, use_arg);
    for (uint32_t i = 0; i < v->set.full && outcome != 0; i++) {
        int rc = fetch_legacy(v, i, key, use, use_arg);

        if (rc != DFS_ENOTFOUND)
            outcome = rc;
    }
    return outcome;
}

static void found(void *arg, uint64_t key, bool repaired, const char *what)
{
    struct scrub_job *j = ((struct visit *)arg)->job;

    if (repaired) {
        if (j->order->repaired++ < LOGGED_MAX)
            log_warning("scrub of volume %" PRIu32 ": %s", j->volume.id, what);
        return;
    }
    if (j->order->corrupt++ < LOGGED_MAX && !j->quiet)
        log_error("scrub of volume %" PRIu32 ": %s", j->volume.id, what);
    if (key != 0 && j->key_count < SCRUB_KEYS_REPORTED)
        j->keys[j->key_count++] = key;
    if (j->order->found != NULL)
        j->order->found(j->order->arg, what);
}

/* The digest is the only evidence of a changed field, so it is recomputed only after everything else was found intact. */
static int recompute_sum(struct visit *v)
{
    struct scrub_job *j = v->job;
    bool differed = false;
    int rc;

    if (j->order->corrupt > 0)
        return 0;
    if (j->pass.part != NULL) {
        j->pass.needs_all = true;
        return 0;
    }
    rc = store_replica_compute_digest(j->deps->store, j->volume.id, pace, v, &differed);
    if (rc == 0 && differed)
        log_error("scrub of volume %" PRIu32 ": the digest did not match the files and was recomputed; the cookie or "
                  "timestamp of a record had changed, and no peer replica has a different value",
                  j->volume.id);
    return rc;
}

int scrub_volume(struct scrub_job *j)
{
    struct visit v = {.job = j};
    struct scrub_pass *pass = &j->pass;
    int rc;

    sets_view(j->deps->sets, j->volume.id, &v.set);
    pass->volume_id = j->volume.id;
    pass->same_times = v.set.role != SET_UNMANAGED;
    pass->pace = pace;
    pass->fetch = v.set.full > 0 || replica_placement_copies(j->volume.placement) > 1 ? fetch : NULL;
    pass->found = found;
    pass->arg = &v;
    rc = store_scrub(j->deps->store, pass);
    pass->arg = NULL;
    for (uint32_t i = 0; i < v.set.full; i++)
        legacy_replica_release(&v.legacy[i].replica);
    j->order->rows = pass->entry_count;
    if (rc == 0 && pass->needs_sum)
        rc = recompute_sum(&v);
    if (pass->meta_changed)
        log_warning("scrub of volume %" PRIu32 ": the name, type or date of a record has changed; the record may be "
                    "garbage, and no peer replica identifies it, so it was not repaired",
                    j->volume.id);
    if (j->order->repaired > LOGGED_MAX || (j->order->corrupt > LOGGED_MAX && !j->quiet))
        log_warning("scrub of volume %" PRIu32 ": %" PRIu32 " errors repaired, %" PRIu32 " remaining", j->volume.id,
                    j->order->repaired, j->order->corrupt);
    if (pass->irreparable && v.set.role == SET_IN_SYNC && v.set.full > 0)
        sets_report(j->deps->sets, j->volume.id, v.set.generation, DFS_PB__REPLICA_STATE__REPLICA_BROKEN,
                    "scrub found damage that cannot be repaired in place");
    return rc;
}
