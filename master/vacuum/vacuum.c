/* Vacuum, as the master drives it: ask every replica for its share of garbage, compact those over the threshold, and commit.
 * This runs on request, and periodically for servers that do not vacuum by themselves (vacuum_policy.h).
 *
 * Several volumes are vacuumed at a time, but only one per disk, since two would slow each other down.  Each replica is judged
 * by its own garbage, so one that missed a run catches up in the next. */
#include "master/vacuum/vacuum.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "master/growth/volume_growth.h"
#include "master/vacuum/vacuum_history.h"
#include "master/vacuum/vacuum_policy.h"
#include "needle/array.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/grpc/grpc.h"
#include "net/pb/volume.pb-c.h"
#include "net/sys/clock.h"
#include "net/sys/rand.h"

#define CHECK_TIMEOUT_MS 30000u
#define COMMIT_TIMEOUT_MS 600000u
/* Compaction: three minutes for each GB, and three more. */
#define COMPACT_TIMEOUT_MS_PER_GB 180000u
/* A server may still be aborting a compaction that the previous leader requested. */
#define BUSY_PAUSE_MS 500u
#define BUSY_PAUSES_MAX 20u
#define REPLICAS_MAX              GROWTH_REPLICAS_MAX
/* Of what a volume server says of a failure. */
#define MESSAGE_MAX 160u
/* Volumes under way at a time, and how far a run looks ahead for one whose disks are idle. */
#define TRIES_MAX 16u
#define LOOK_AHEAD 64u

/* What to look at, and what of it to vacuum. */
struct vacuum_scope {
    double threshold;
    uint32_t only_volume; /* 0 = all */
    bool any_collection, only_blobs;
    char collection[COLLECTION_NAME_MAX + 1];
    bool asked_for; /* on request, not periodic */
    struct vacuum_tally *tally; /* or NULL */
};

struct vacuum_replica {
    struct vacuum_try *try;
    struct data_node *node;
    uint32_t disk_id;
    struct grpc_call *compaction; /* while it runs */
    double garbage;
    /* A replica that is chosen and not committed may have a temporary copy, which a cleanup removes. */
    enum { LEFT_ALONE, CHOSEN, COMPACTED, COMMITTED } progress; /* committed: or tried to */
};

/* The vacuum of one volume.  The first try of a run blocks writes to its volume.  The others do not, or a collection could be
 * left without a writable one, so they take only volumes that get no writes anyway, or whose servers can vacuum during writes. */
struct vacuum_try {
    struct vacuum_run *run;
    struct job beside;  /* of the others, while they have taken their volume */
    uint32_t volume_id; /* 0 = idle */
    uint64_t token;     /* by which its replicas tell this try from others */
    struct vacuum_replica replicas[REPLICAS_MAX];
    uint32_t replica_count, pending;
    bool failed, again; /* again: after a pause */
    char why[VACUUM_WHY_BYTES];
    struct loop_timer end_timer;
};

struct vacuum_run {
    struct job job;
    struct vacuums *vacuums;
    struct vacuum_scope scope;
    uint32_t cursor; /* of topology_scan() */
    uint32_t *ids;   /* what its last step has brought */
    uint32_t id_count, id_cap, id_at;
    uint32_t busy_pauses;
    bool given_up; /* another leader may be working on the same volume: no more calls */
    bool scanned;  /* there are no more batches */
    int rc;
    struct vacuum_try tries[TRIES_MAX];
    struct loop_timer next_timer;
};

static const struct job_kind beside_kind = {.name = "vacuum"};

static void fail(struct vacuum_try *t, const char *node, const char *what, struct bytes message)
{
    t->failed = true;
    snprintf(t->why, sizeof t->why, "%s at %.40s: %.*s", what, node, (int)(message.n < MESSAGE_MAX ? message.n : MESSAGE_MAX),
             message.n != 0 ? message.p : "");
}

static int take_volume(struct vacuum_try *t, struct topo_volume *v)
{
    if (t == t->run->tries)
        return job_take(&t->run->job, v);
    (void)job_begin(t->run->vacuums->jobs, &t->beside, &beside_kind, NULL);
    return job_take(&t->beside, v);
}

static void leave_volume(struct vacuum_try *t)
{
    if (t == t->run->tries)
        job_leave(&t->run->job);
    else if (t->beside.state != JOB_IDLE)
        job_end(&t->beside, 0, "");
}

static bool is_dry_run(const struct vacuum_run *r)
{
    return r->scope.tally != NULL && r->scope.tally->is_dry_run;
}

static bool has_coded_garbage(const struct topo_volume *v)
{
    for (uint32_t i = 0; v != NULL && i < v->replica_count; i++)
        if (v->replicas[i].coded_kib != 0 && v->replicas[i].deleted_bytes > 0)
            return true;
    return false;
}

static void add_to_tally(struct vacuum_tally *tally, const struct vacuum_try *t)
{
    bool is_chosen = false, is_committed = false;

    for (uint32_t i = 0; i < t->replica_count; i++) {
        is_chosen |= t->replicas[i].progress != LEFT_ALONE;
        is_committed |= t->replicas[i].progress == COMMITTED;
    }
    tally->checked++;
    tally->coded += has_coded_garbage(topology_find(t->run->vacuums->topology, t->volume_id));
    if (t->failed)
        vacuum_tally_failure(tally, t->volume_id, t->why);
    else if (is_committed || (is_chosen && tally->is_dry_run))
        tally->vacuumed++;
    else if (is_chosen)
        tally->skipped++;
}

/* Done with this volume; the next one in a fresh step of the loop, so that no stack grows and assigns get their turn. */
static void end_volume(struct vacuum_try *t)
{
    struct vacuum_tally *tally = t->run->scope.tally;
    bool counts = !t->again && !t->run->given_up && !is_dry_run(t->run);

    if (tally != NULL && !t->again)
        add_to_tally(tally, t);
    if (counts && t->failed)
        vacuum_history_failed(t->run->vacuums, t->volume_id, t->why);
    else if (counts)
        vacuum_history_ok(t->run->vacuums->topology, t->volume_id);
    leave_volume(t);
    loop_timer_set(&t->end_timer, t->again ? BUSY_PAUSE_MS : 0);
}

static int unary(struct vacuum_replica *rep, const char *path, const ProtobufCMessage *req,
                 const ProtobufCMessageDescriptor *type, uint32_t timeout_ms, grpc_unary_cb *done)
{
    int rc;

    if (rep->try->run->given_up)
        return DFS_ESTALE;
    rc = data_node_call(rep->node, rep->try->run->vacuums->loop, path, req, type, timeout_ms, done, rep);
    if (rc == 0)
        rep->try->pending++;
    return rc;
}

/* ---- cleanup ---- */

static void on_cleaned(void *arg, enum grpc_status, struct bytes, const ProtobufCMessage *)
{
    struct vacuum_replica *rep = arg;

    if (--rep->try->pending == 0)
        end_volume(rep->try);
}

static void start_cleanup(struct vacuum_try *t)
{
    VolumeServerPb__VacuumVolumeCleanupRequest req = VOLUME_SERVER_PB__VACUUM_VOLUME_CLEANUP_REQUEST__INIT;

    req.volume_id = t->volume_id;
    req.run_token = t->token;
    for (uint32_t i = 0; i < t->replica_count; i++)
        if (t->replicas[i].progress == CHOSEN || t->replicas[i].progress == COMPACTED)
            unary(&t->replicas[i], "/volume_server_pb.VolumeServer/VacuumVolumeCleanup", &req.base,
                  &volume_server_pb__vacuum_volume_cleanup_response__descriptor, CHECK_TIMEOUT_MS, on_cleaned);
    if (t->pending == 0)
        end_volume(t);
}

/* ---- commit: one replica after the other, so that one always serves ---- */

static void commit_next(struct vacuum_try *t);

/* What is known of the size may be from a heartbeat before the last writes; the share of garbage is from just before. */
static uint64_t size_before(const struct replica *known, double garbage, uint64_t after)
{
    uint64_t told = known != NULL ? known->size_bytes : 0;
    uint64_t reckoned = garbage < 1 ? (uint64_t)((double)after / (1 - garbage)) : 0;

    return told > reckoned ? told : reckoned;
}

static void on_committed(void *arg, enum grpc_status status, struct bytes message, const ProtobufCMessage *response)
{
    struct vacuum_replica *rep = arg;
    struct vacuum_try *t = rep->try;
    struct topo_volume *v = topology_find(t->run->vacuums->topology, t->volume_id);
    struct replica *known = v != NULL ? topo_volume_replica(v, rep->node) : NULL;

    t->pending--;
    rep->progress = COMMITTED;
    if (status != GRPC_OK) {
        fail(t, rep->node->url, "commit", message);
    } else {
        const VolumeServerPb__VacuumVolumeCommitResponse *resp =
            (const VolumeServerPb__VacuumVolumeCommitResponse *)response;
        uint64_t before = size_before(known, rep->garbage, resp->volume_size);

        vacuum_history_done(t->run->vacuums, t->volume_id, rep->garbage, before, resp->volume_size);
        if (t->run->scope.tally != NULL && before > resp->volume_size)
            t->run->scope.tally->garbage_bytes += before - resp->volume_size;
        if (known != NULL) {
            struct replica now = *known;

            now.size_bytes = resp->volume_size;
            now.compact_revision = (uint16_t)(now.compact_revision + 1); /* or it would look older than before */
            now.deleted_bytes = 0;
            now.delete_count = 0;
            now.read_only = resp->is_read_only;
            topology_amend(t->run->vacuums->topology, v, &now);
        }
    }
    commit_next(t);
}

static void commit_next(struct vacuum_try *t)
{
    VolumeServerPb__VacuumVolumeCommitRequest req = VOLUME_SERVER_PB__VACUUM_VOLUME_COMMIT_REQUEST__INIT;

    CHECK(t->pending == 0 && t->token != 0 && !is_dry_run(t->run)); /* no other replica is compacting or committing */
    req.volume_id = t->volume_id;
    req.run_token = t->token;
    for (uint32_t i = 0; i < t->replica_count; i++) {
        struct vacuum_replica *rep = &t->replicas[i];

        if (rep->progress != COMPACTED)
            continue;
        if (unary(rep, "/volume_server_pb.VolumeServer/VacuumVolumeCommit", &req.base,
                  &volume_server_pb__vacuum_volume_commit_response__descriptor, COMMIT_TIMEOUT_MS, on_committed) == 0)
            return;
        rep->progress = COMMITTED;
    }
    if (t->failed)
        start_cleanup(t);
    else
        end_volume(t);
}

/* ---- compact ---- */

static void on_progress(struct grpc_call *, struct bytes)
{
}

static bool says_busy(enum grpc_status status, struct bytes message)
{
    const char *busy = dfs_err_text(DFS_EBUSY);

    return status == GRPC_RESOURCE_EXHAUSTED && message.n != 0 && memmem(message.p, message.n, busy, strlen(busy)) != NULL;
}

static void on_compacted(struct grpc_call *call, enum grpc_status status, struct bytes message)
{
    struct vacuum_replica *rep = grpc_call_user(call);
    struct vacuum_try *t = rep->try;

    rep->compaction = NULL;
    if (!t->again && says_busy(status, message) && raft_view(t->run->vacuums->raft)->member_count > 1)
        t->again = t->run->busy_pauses++ < BUSY_PAUSES_MAX;
    if (status == GRPC_OK)
        rep->progress = COMPACTED;
    else
        fail(t, rep->node->url, "compaction", message);
    if (--t->pending > 0)
        return;
    if (t->failed)
        start_cleanup(t);
    else
        commit_next(t);
}

static const struct grpc_call_ops compact_ops = {.on_message = on_progress, .on_closed = on_compacted};

static int compact(struct vacuum_replica *rep, uint64_t size_bytes)
{
    VolumeServerPb__VacuumVolumeCompactRequest req = VOLUME_SERVER_PB__VACUUM_VOLUME_COMPACT_REQUEST__INIT;
    struct vacuum_try *t = rep->try;
    uint64_t timeout_ms = COMPACT_TIMEOUT_MS_PER_GB * (1 + (size_bytes >> 30));
    struct grpc_channel *ch;
    struct grpc_call *call;
    int rc = data_node_leader_channel(rep->node, t->run->vacuums->loop, &ch);

    req.volume_id = t->volume_id;
    req.run_token = t->token;
    req.preallocate = (int64_t)t->run->vacuums->grower->preallocate_bytes;
    if (rc == 0)
        rc = grpc_call_request(ch, "/volume_server_pb.VolumeServer/VacuumVolumeCompact",
                               (struct grpc_request){.message = &req.base}, &compact_ops, rep,
                               timeout_ms < UINT32_MAX ? (uint32_t)timeout_ms : UINT32_MAX, &call);
    if (rc != 0)
        return rc;
    t->pending++;
    rep->compaction = call;
    return 0;
}

static void start_compact(struct vacuum_try *t)
{
    struct topo_volume *v = topology_find(t->run->vacuums->topology, t->volume_id);
    int rc = 0;

    if (v == NULL || t->run->given_up || take_volume(t, v) != 0) {
        end_volume(t);
        return;
    }
    t->token = rand_u64() | 1; /* 0 would be no token */
    t->pending = 1; /* held until all are started */
    for (uint32_t i = 0; rc == 0 && i < t->replica_count; i++)
        if (t->replicas[i].progress == CHOSEN)
            rc = compact(&t->replicas[i], topo_volume_size(v));
    if (rc != 0)
        fail(t, "?", "compaction", bytes_str(dfs_err_text(rc)));
    if (--t->pending == 0)
        start_cleanup(t);
}

/* ---- check ---- */

static void count_garbage(const struct vacuum_try *t)
{
    struct topo_volume *v = topology_find(t->run->vacuums->topology, t->volume_id);

    for (const struct vacuum_replica *rep = t->replicas; v != NULL && rep < t->replicas + t->replica_count; rep++) {
        const struct replica *known = topo_volume_replica(v, rep->node);

        if (known != NULL && rep->progress == CHOSEN && rep->garbage <= 1)
            t->run->scope.tally->garbage_bytes += (uint64_t)(rep->garbage * (double)known->size_bytes);
    }
}

static void checked(struct vacuum_try *t)
{
    bool any = false;

    for (uint32_t i = 0; i < t->replica_count; i++) {
        struct vacuum_replica *rep = &t->replicas[i];

        if (t->failed || rep->garbage <= 0 || rep->garbage < t->run->scope.threshold)
            continue;
        rep->progress = CHOSEN;
        any = true;
    }
    if (is_dry_run(t->run))
        count_garbage(t);
    if (any && !is_dry_run(t->run))
        start_compact(t);
    else
        end_volume(t);
}

static void on_checked(void *arg, enum grpc_status status, struct bytes message, const ProtobufCMessage *response)
{
    struct vacuum_replica *rep = arg;
    struct vacuum_try *t = rep->try;

    if (status == GRPC_OK)
        rep->garbage = ((const VolumeServerPb__VacuumVolumeCheckResponse *)response)->garbage_ratio;
    else
        fail(t, rep->node->url, "check", message);
    if (--t->pending == 0)
        checked(t);
}

/* A surplus replica is skipped: with one more vacuum it would look like the newest. */
static bool is_driven(const struct vacuum_run *r, const struct topo_volume *v, uint32_t replica)
{
    return replica < topo_volume_named(v) && (r->scope.asked_for || !v->replicas[replica].node->vacuum.itself);
}

static bool worth_asking(const struct vacuum_run *r, const struct topo_volume *v)
{
    const struct vacuum_backoff *backoff = topo_volume_work(v).vacuum_backoff;

    if (job_on_volume(r->vacuums->jobs, v) != NULL)
        return false;
    if (topo_volume_is_stale(v))
        return false; /* an older replica is standing in for the newest, which is offline */
    if (r->scope.only_volume != 0)
        return true;
    if (!vacuum_has_enough_replicas(v))
        return false; /* repair first */
    /* Sizes here are a heartbeat old: good enough for a periodic run, but not for a request just after a delete. */
    if (r->scope.asked_for)
        return true;
    if (vacuum_backoff_waits(backoff, loop_now_ms(r->vacuums->loop)))
        return false;
    for (uint32_t i = 0; i < v->replica_count; i++)
        if (is_driven(r, v, i) && (v->replicas[i].delete_count > 0 || v->replicas[i].deleted_bytes > 0))
            return true;
    return backoff != NULL && backoff->heard_ms == 0; /* to see whether the trouble is over */
}

static void start_check(struct vacuum_try *t, const struct topo_volume *v)
{
    VolumeServerPb__VacuumVolumeCheckRequest req = VOLUME_SERVER_PB__VACUUM_VOLUME_CHECK_REQUEST__INIT;
    int rc = 0;

    t->failed = t->again = false;
    t->why[0] = '\0';
    t->run->vacuums->history.looked_at++;
    t->volume_id = req.volume_id = v->id;
    t->replica_count = 0;
    for (uint32_t i = 0; i < v->replica_count && t->replica_count < REPLICAS_MAX; i++)
        if (is_driven(t->run, v, i))
            t->replicas[t->replica_count++] =
                (struct vacuum_replica){.try = t, .node = v->replicas[i].node, .disk_id = v->replicas[i].disk_id};
    t->pending = 1;
    for (uint32_t i = 0; rc == 0 && i < t->replica_count; i++)
        rc = unary(&t->replicas[i], "/volume_server_pb.VolumeServer/VacuumVolumeCheck", &req.base,
                   &volume_server_pb__vacuum_volume_check_response__descriptor, CHECK_TIMEOUT_MS, on_checked);
    if (rc != 0)
        fail(t, "?", "check", bytes_str(dfs_err_text(rc)));
    if (--t->pending == 0)
        checked(t);
}

static void collect(struct topo_volume *v, void *arg)
{
    struct vacuum_run *r = arg;

    if ((r->scope.only_volume == 0 || v->id == r->scope.only_volume) &&
        (!r->scope.only_blobs || volume_layout_role(v->layout) == COLLECTION_USER) &&
        (r->scope.any_collection || strcmp(v->layout->collection, r->scope.collection) == 0))
        r->ids[r->id_count++] = v->id;
}

/* Continues with the next batch of volumes, in a later step of the loop. */
static void next_lot(struct vacuum_run *r)
{
    struct topology *t = r->vacuums->topology;

    r->id_at = r->id_count = 0;
    r->rc = ARRAY_RESERVE(r->ids, r->id_cap, t->volume_count + 1) ? 0 : DFS_ENOMEM; /* all of them might be in one batch */
    r->scanned = r->rc != 0 || !topology_scan(t, &r->cursor, collect, r);
    loop_timer_set(&r->next_timer, 0);
}

static bool disk_is_busy(const struct vacuum_run *r, const struct replica *copy)
{
    for (const struct vacuum_try *t = r->tries; t < r->tries + TRIES_MAX; t++)
        for (uint32_t i = 0; t->volume_id != 0 && i < t->replica_count; i++)
            if (t->replicas[i].node == copy->node && t->replicas[i].disk_id == copy->disk_id)
                return true;
    return false;
}

/* NULL: the volume has to wait. */
static struct vacuum_try *try_for(struct vacuum_run *r, const struct topo_volume *v)
{
    uint32_t fit = TRIES_MAX;

    for (uint32_t i = 0; i < v->replica_count; i++) {
        const struct replica *copy = &v->replicas[i];

        if (disk_is_busy(r, copy))
            return NULL;
        if (!copy->node->vacuum.itself && !copy->read_only && copy->size_bytes < r->vacuums->self->options.volume_size_limit_bytes)
            fit = 1;
    }
    for (uint32_t i = 0; i < fit; i++)
        if (r->tries[i].volume_id == 0)
            return &r->tries[i];
    return NULL;
}

static void start_tries(struct vacuum_run *r)
{
    for (uint32_t i = r->id_at; i < r->id_count && i < r->id_at + LOOK_AHEAD; i++) {
        const struct topo_volume *v = topology_find(r->vacuums->topology, r->ids[i]);

        if (v != NULL && worth_asking(r, v)) {
            struct vacuum_try *t = try_for(r, v);

            if (t == NULL)
                continue;
            start_check(t, v);
        } else if (v != NULL && r->scope.tally != NULL) {
            r->scope.tally->skipped++;
        }
        r->ids[i] = r->ids[r->id_at++];
    }
}

static bool is_over(const struct vacuum_run *r)
{
    return r->vacuums->self->draining || r->given_up;
}

static void on_next(void *arg)
{
    struct vacuum_run *r = arg;

    if (!is_over(r) && !r->scanned) {
        start_tries(r);
        if (r->id_at == r->id_count)
            next_lot(r);
        return;
    }
    for (uint32_t i = 0; i < TRIES_MAX; i++)
        if (r->tries[i].volume_id != 0)
            return;
    job_end(&r->job, r->rc, r->rc != 0 ? dfs_err_text(r->rc) : "");
}

static void on_try_ended(void *arg)
{
    struct vacuum_try *t = arg;
    const struct topo_volume *v = topology_find(t->run->vacuums->topology, t->volume_id);

    t->volume_id = 0;
    if (t->again && v != NULL && !is_over(t->run) && worth_asking(t->run, v))
        start_check(t, v);
    else
        on_next(t->run);
}

/* ---- runs ---- */

static void start_run(struct job *j)
{
    struct vacuum_run *r = CONTAINER_OF(j, struct vacuum_run, job);
    struct vacuum_history *h = &r->vacuums->history;

    h->started_s = clock_wall_s();
    h->looked_at = h->vacuumed = 0;
    if (r->scope.tally != NULL)
        r->scope.tally->has_started = true;
    on_next(r);
}

static void free_run(struct job *j)
{
    struct vacuum_run *r = CONTAINER_OF(j, struct vacuum_run, job);

    if (r->scope.tally != NULL && r->scanned && r->rc == 0 && !is_over(r))
        r->scope.tally->is_done = true;
    else if (r->scope.tally != NULL)
        r->scope.tally->id = 0; /* the client's next request starts it again */
    for (uint32_t i = 0; i < TRIES_MAX; i++) {
        leave_volume(&r->tries[i]);
        loop_timer_release(&r->tries[i].end_timer);
    }
    loop_timer_release(&r->next_timer);
    free(r->ids);
    free(r);
}

static void give_up_run(struct job *j)
{
    struct vacuum_run *r = CONTAINER_OF(j, struct vacuum_run, job);

    r->given_up = true;
    for (struct vacuum_try *t = r->tries; t < r->tries + TRIES_MAX; t++)
        for (uint32_t i = 0; i < t->replica_count; i++)
            if (t->replicas[i].compaction != NULL)
                grpc_call_cancel(t->replicas[i].compaction);
}

static const struct job_kind vacuum_kind = {
    .name = "vacuum",
    .start = start_run,
    .at_once = 1,
    .release = free_run,
    .give_up = give_up_run,
    .volume_is = "being vacuumed",
};

static bool same_scope(const struct vacuum_scope *a, const struct vacuum_scope *b)
{
    return a->threshold == b->threshold && a->only_volume == b->only_volume && a->any_collection == b->any_collection &&
           a->only_blobs == b->only_blobs && a->asked_for == b->asked_for && a->tally == b->tally &&
           strcmp(a->collection, b->collection) == 0;
}

/* A queued run with the same scope, which all such requests share. */
static struct vacuum_run *run_in_line(struct jobs *jobs, const struct vacuum_scope *scope)
{
    struct job *j;

    TAILQ_FOREACH(j, &jobs->in_line, entry) {
        struct vacuum_run *r = CONTAINER_OF(j, struct vacuum_run, job);

        if (j->kind == &vacuum_kind && same_scope(&r->scope, scope))
            return r;
    }
    return NULL;
}

static struct vacuum_run *new_run(struct vacuums *vacuums, const struct vacuum_scope *scope)
{
    struct vacuum_run *r = calloc(1, sizeof *r);

    if (r == NULL)
        return NULL;
    r->vacuums = vacuums;
    r->scope = *scope;
    loop_timer_init(&r->next_timer, vacuums->loop, on_next, r);
    for (uint32_t i = 0; i < TRIES_MAX; i++) {
        r->tries[i].run = r;
        loop_timer_init(&r->tries[i].end_timer, vacuums->loop, on_try_ended, &r->tries[i]);
    }
    (void)job_begin(vacuums->jobs, &r->job, &vacuum_kind, NULL);
    return r;
}

int vacuum_start(struct vacuums *vacuums, double threshold, uint32_t only_volume, const char *collection, bool only_blobs,
                 struct job_waiter *w)
{
    struct vacuum_scope scope = {.threshold = threshold,
                                 .only_volume = only_volume,
                                 .any_collection = collection == NULL,
                                 .only_blobs = only_blobs,
                                 .asked_for = w != NULL};
    struct vacuum_run *r;

    if (vacuums->self->draining)
        return DFS_ECANCELLED;
    if (!(threshold >= 0 && threshold <= 1) || collection_name_text(bytes_str(collection), scope.collection) != 0)
        return DFS_EINVAL;
    if (w == NULL && jobs_any(vacuums->jobs, &vacuum_kind))
        return 0;
    r = run_in_line(vacuums->jobs, &scope);
    if (r == NULL)
        r = new_run(vacuums, &scope);
    if (r == NULL)
        return DFS_ENOMEM;
    if (w != NULL)
        job_wait(&r->job, w);
    return 0;
}

int vacuum_start_tallied(struct vacuums *vacuums, uint32_t only_volume, const char *collection, struct vacuum_tally *tally)
{
    struct vacuum_scope scope = {.threshold = tally->threshold,
                                 .only_volume = only_volume,
                                 .any_collection = collection == NULL,
                                 .asked_for = true,
                                 .tally = tally};

    if (vacuums->self->draining)
        return DFS_ECANCELLED;
    if (collection_name_text(bytes_str(collection), scope.collection) != 0)
        return DFS_EINVAL;
    return new_run(vacuums, &scope) != NULL ? 0 : DFS_ENOMEM;
}

void vacuum_status(struct vacuums *vacuums, struct jsonw *w)
{
    jsonw_object(w);
    jsonw_put_bool(w, "Running", jobs_any(vacuums->jobs, &vacuum_kind));
    vacuum_history_status(vacuums, w);
    jsonw_object_end(w);
}
