/* Vacuum, as the master drives it: ask every replica for its share of garbage, have those over the threshold compact, commit.
 *
 * One volume at a time on the whole cluster: a vacuum reads and writes a volume's live bytes, and two on one disk only slow
 * each other down.  A volume is out of the writable set between its compaction and its commit.  Each replica decides by its
 * own garbage, so one that missed a run catches up in the next. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "master/master.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/grpc/grpc.h"
#include "net/pb/volume.pb-c.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/sys/rand.h"

#define CHECK_TIMEOUT_MS 30000u
#define COMMIT_TIMEOUT_MS 600000u
/* Compaction: three minutes for each GB, and three more. */
#define COMPACT_TIMEOUT_MS_PER_GB 180000u
/* A server may still be breaking off the compaction that the leader before has asked for. */
#define BUSY_PAUSE_MS 500u
#define BUSY_PAUSES_MAX 20u
#define REPLICAS_MAX GROWTH_COPIES_MAX
/* Of what a volume server says of a failure. */
#define MESSAGE_MAX 160u
/* Failing volumes that the status names. */
#define FAILING_SHOWN 100u

/* What to look at, and what of it to vacuum. */
struct vacuum_scope {
    double threshold;
    uint32_t only_volume; /* 0 = all */
    bool any_collection;
    char collection[COLLECTION_NAME_MAX + 1];
    bool asked_for; /* by someone who waits for it, not by the clock */
};

struct vacuum_replica {
    struct vacuum_run *run;
    struct data_node *node;
    struct grpc_call *compaction; /* while it runs */
    double garbage;
    /* What is chosen and not yet committed has a copy under way, or left over, that a cleanup removes. */
    enum { LEFT_ALONE, CHOSEN, COMPACTED, COMMITTED } progress; /* committed: or tried to */
};

struct vacuum_run {
    struct job job;
    struct master_server *master;
    struct vacuum_scope scope;
    uint32_t cursor; /* of topology_scan() */
    uint32_t *ids;   /* what its last step has brought */
    uint32_t id_count, id_cap, id_at;
    uint32_t busy_pauses;
    bool given_up; /* another master leads, and may be at the same volume: no call is made any more */
    /* the volume under way */
    uint32_t volume_id;
    uint64_t token; /* by which its replicas tell this try from others */
    struct vacuum_replica replicas[REPLICAS_MAX];
    uint32_t replica_count, pending;
    bool failed, again; /* again: after a pause */
    char why[VACUUM_WHY_BYTES];
    struct loop_timer next_timer;
};

static void note(struct vacuum_run *r, double garbage, uint64_t before, uint64_t after, const char *outcome)
{
    struct vacuum_history *h = &r->master->vacuums;
    struct vacuum_result *res = &h->results[h->result_count++ % VACUUM_RESULTS_KEPT];

    *res = (struct vacuum_result){.volume_id = r->volume_id, .garbage = garbage, .before_bytes = before, .after_bytes = after};
    snprintf(res->outcome, sizeof res->outcome, "%s", outcome);
}

static void fail(struct vacuum_run *r, const char *node, const char *what, struct bytes message)
{
    r->failed = true;
    snprintf(r->why, sizeof r->why, "%s at %.40s: %.*s", what, node, (int)(message.n < MESSAGE_MAX ? message.n : MESSAGE_MAX),
             message.n != 0 ? message.p : "");
}

/* Decides when the clock looks at the volume again.  Of failures in a row with the same reason one is logged. */
static void remember(struct vacuum_run *r, struct topo_volume *v)
{
    struct master_server *m = r->master;

    if (!r->failed) {
        if (vacuum_backoff_clear(&v->vacuum_backoff))
            log_info("volume %u: nothing is in the way of its vacuum any more", v->id);
        return;
    }
    m->vacuums.any_failing = true;
    if (vacuum_backoff_failed(&v->vacuum_backoff, loop_now_ms(m->loop), (uint64_t)m->options.vacuum_interval_s * 1000, r->why))
        log_warning("no vacuum of volume %u: %s; it is tried again less and less often", v->id, r->why);
}

/* Done with this volume; the next one in a fresh step of the loop, so that no stack grows and assigns get their turn. */
static void end_volume(struct vacuum_run *r)
{
    struct topo_volume *v = topology_find(&r->master->topology, r->volume_id);

    if (r->again)
        r->id_at--;
    else if (v != NULL && !r->given_up)
        remember(r, v);
    job_leave(&r->job);
    loop_timer_set(&r->next_timer, r->again ? BUSY_PAUSE_MS : 0);
}

static int unary(struct vacuum_replica *rep, const char *path, const ProtobufCMessage *req,
                 const ProtobufCMessageDescriptor *type, uint32_t timeout_ms, grpc_unary_cb *done)
{
    int rc;

    if (rep->run->given_up)
        return DFS_ESTALE;
    rc = data_node_call(rep->node, rep->run->master->loop, path, req, type, timeout_ms, done, rep);
    if (rc == 0)
        rep->run->pending++;
    return rc;
}

/* ---- cleanup ---- */

static void on_cleaned(void *arg, enum grpc_status status, struct bytes message, const ProtobufCMessage *response)
{
    struct vacuum_replica *rep = arg;

    (void)status;
    (void)message;
    (void)response;
    if (--rep->run->pending == 0)
        end_volume(rep->run);
}

static void start_cleanup(struct vacuum_run *r)
{
    VolumeServerPb__VacuumVolumeCleanupRequest req = VOLUME_SERVER_PB__VACUUM_VOLUME_CLEANUP_REQUEST__INIT;

    if (!r->again)
        note(r, 0, 0, 0, r->why);
    req.volume_id = r->volume_id;
    req.run_token = r->token;
    for (uint32_t i = 0; i < r->replica_count; i++)
        if (r->replicas[i].progress == CHOSEN || r->replicas[i].progress == COMPACTED)
            unary(&r->replicas[i], "/volume_server_pb.VolumeServer/VacuumVolumeCleanup", &req.base,
                  &volume_server_pb__vacuum_volume_cleanup_response__descriptor, CHECK_TIMEOUT_MS, on_cleaned);
    if (r->pending == 0)
        end_volume(r);
}

/* ---- commit: one replica after the other, so that one always serves ---- */

static void commit_next(struct vacuum_run *r);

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
    struct vacuum_run *r = rep->run;
    struct topo_volume *v = topology_find(&r->master->topology, r->volume_id);
    struct replica *known = v != NULL ? topo_volume_replica(v, rep->node) : NULL;

    r->pending--;
    rep->progress = COMMITTED;
    if (status != GRPC_OK) {
        fail(r, rep->node->url, "commit", message);
    } else {
        const VolumeServerPb__VacuumVolumeCommitResponse *resp =
            (const VolumeServerPb__VacuumVolumeCommitResponse *)response;

        note(r, rep->garbage, size_before(known, rep->garbage, resp->volume_size), resp->volume_size, "vacuumed");
        r->master->vacuums.vacuumed++;
        if (known != NULL) {
            struct replica now = *known;

            now.size_bytes = resp->volume_size;
            now.compact_revision = (uint16_t)(now.compact_revision + 1); /* or it would look older than before */
            now.deleted_bytes = 0;
            now.delete_count = 0;
            now.read_only = resp->is_read_only;
            topology_amend(&r->master->topology, v, &now);
        }
    }
    commit_next(r);
}

static void commit_next(struct vacuum_run *r)
{
    VolumeServerPb__VacuumVolumeCommitRequest req = VOLUME_SERVER_PB__VACUUM_VOLUME_COMMIT_REQUEST__INIT;

    req.volume_id = r->volume_id;
    req.run_token = r->token;
    for (uint32_t i = 0; i < r->replica_count; i++) {
        struct vacuum_replica *rep = &r->replicas[i];

        if (rep->progress != COMPACTED)
            continue;
        if (unary(rep, "/volume_server_pb.VolumeServer/VacuumVolumeCommit", &req.base,
                  &volume_server_pb__vacuum_volume_commit_response__descriptor, COMMIT_TIMEOUT_MS, on_committed) == 0)
            return;
        rep->progress = COMMITTED;
    }
    if (r->failed)
        start_cleanup(r);
    else
        end_volume(r);
}

/* ---- compact ---- */

static void on_progress(struct grpc_call *call, struct bytes message)
{
    (void)call;
    (void)message;
}

static bool says_busy(enum grpc_status status, struct bytes message)
{
    const char *busy = dfs_err_text(DFS_EBUSY);

    return status == GRPC_RESOURCE_EXHAUSTED && message.n != 0 && memmem(message.p, message.n, busy, strlen(busy)) != NULL;
}

static void on_compacted(struct grpc_call *call, enum grpc_status status, struct bytes message)
{
    struct vacuum_replica *rep = grpc_call_user(call);
    struct vacuum_run *r = rep->run;

    rep->compaction = NULL;
    if (!r->again && says_busy(status, message) && group_view(r->master->group)->member_count > 1)
        r->again = r->busy_pauses++ < BUSY_PAUSES_MAX;
    if (status == GRPC_OK)
        rep->progress = COMPACTED;
    else
        fail(r, rep->node->url, "compaction", message);
    if (--r->pending > 0)
        return;
    if (r->failed)
        start_cleanup(r);
    else
        commit_next(r);
}

static const struct grpc_call_ops compact_ops = {.on_message = on_progress, .on_closed = on_compacted};

static int compact(struct vacuum_replica *rep, uint64_t size_bytes)
{
    VolumeServerPb__VacuumVolumeCompactRequest req = VOLUME_SERVER_PB__VACUUM_VOLUME_COMPACT_REQUEST__INIT;
    struct vacuum_run *r = rep->run;
    uint64_t timeout_ms = COMPACT_TIMEOUT_MS_PER_GB * (1 + (size_bytes >> 30));
    struct grpc_channel *ch;
    struct grpc_call *call;
    int rc = data_node_leader_channel(rep->node, r->master->loop, &ch);

    if (rc == 0)
        rc = grpc_call_start(ch, "/volume_server_pb.VolumeServer/VacuumVolumeCompact", &compact_ops, rep,
                             timeout_ms < UINT32_MAX ? (uint32_t)timeout_ms : UINT32_MAX, &call);
    if (rc != 0)
        return rc;
    r->pending++;
    rep->compaction = call;
    req.volume_id = r->volume_id;
    req.run_token = r->token;
    req.preallocate = (int64_t)r->master->grower.preallocate_bytes;
    rc = grpc_call_send(call, &req.base);
    if (rc == 0)
        grpc_call_half_close(call);
    else
        grpc_call_cancel(call); /* on_closed follows and counts it */
    return 0;
}

static void start_compact(struct vacuum_run *r)
{
    struct topo_volume *v = topology_find(&r->master->topology, r->volume_id);
    int rc = 0;

    if (v == NULL || r->given_up || job_take(&r->job, v) != 0) {
        end_volume(r);
        return;
    }
    r->token = rand_u64() | 1; /* 0 would be no token */
    r->pending = 1; /* held until all are started */
    for (uint32_t i = 0; rc == 0 && i < r->replica_count; i++)
        if (r->replicas[i].progress == CHOSEN)
            rc = compact(&r->replicas[i], topo_volume_size(v));
    if (rc != 0)
        fail(r, "?", "compaction", bytes_str(dfs_err_text(rc)));
    if (--r->pending == 0)
        start_cleanup(r);
}

/* ---- check ---- */

static void checked(struct vacuum_run *r)
{
    bool any = false;

    if (r->failed)
        note(r, 0, 0, 0, r->why);
    for (uint32_t i = 0; i < r->replica_count; i++) {
        struct vacuum_replica *rep = &r->replicas[i];

        if (r->failed || rep->garbage <= 0 || rep->garbage < r->scope.threshold)
            continue;
        rep->progress = CHOSEN;
        any = true;
    }
    if (any)
        start_compact(r);
    else
        end_volume(r);
}

static void on_checked(void *arg, enum grpc_status status, struct bytes message, const ProtobufCMessage *response)
{
    struct vacuum_replica *rep = arg;
    struct vacuum_run *r = rep->run;

    if (status == GRPC_OK)
        rep->garbage = ((const VolumeServerPb__VacuumVolumeCheckResponse *)response)->garbage_ratio;
    else
        fail(r, rep->node->url, "check", message);
    if (--r->pending == 0)
        checked(r);
}

static bool worth_asking(const struct vacuum_run *r, const struct topo_volume *v)
{
    if (job_on_volume(&r->master->jobs, v) != NULL)
        return false;
    if (v->behind != NULL && topo_volume_names(v, v->behind))
        return false; /* an older copy stands in: the newest one is away */
    if (r->scope.only_volume != 0)
        return true;
    if (v->replica_count < replica_placement_copies(v->layout->placement))
        return false; /* repair first */
    /* Sizes here are a heartbeat old: good enough for the clock, not for someone who has just deleted. */
    if (r->scope.asked_for)
        return true;
    if (vacuum_backoff_waits(v->vacuum_backoff, loop_now_ms(r->master->loop)))
        return false;
    for (uint32_t i = 0; i < v->replica_count; i++)
        if (v->replicas[i].delete_count > 0 || v->replicas[i].deleted_bytes > 0)
            return true;
    return v->vacuum_backoff != NULL; /* to see whether the trouble is over */
}

static void start_check(struct vacuum_run *r, const struct topo_volume *v)
{
    VolumeServerPb__VacuumVolumeCheckRequest req = VOLUME_SERVER_PB__VACUUM_VOLUME_CHECK_REQUEST__INIT;
    int rc = 0;

    r->failed = r->again = false;
    r->why[0] = '\0';
    r->master->vacuums.looked_at++;
    /* A copy that is one too many is left as it is: with one vacuum more it would look like the newest. */
    r->replica_count = topo_volume_named(v) < REPLICAS_MAX ? topo_volume_named(v) : REPLICAS_MAX;
    req.volume_id = r->volume_id;
    memset(r->replicas, 0, sizeof r->replicas);
    r->pending = 1;
    for (uint32_t i = 0; rc == 0 && i < r->replica_count; i++) {
        r->replicas[i].run = r;
        r->replicas[i].node = v->replicas[i].node;
        rc = unary(&r->replicas[i], "/volume_server_pb.VolumeServer/VacuumVolumeCheck", &req.base,
                   &volume_server_pb__vacuum_volume_check_response__descriptor, CHECK_TIMEOUT_MS, on_checked);
    }
    if (rc != 0)
        fail(r, "?", "check", bytes_str(dfs_err_text(rc)));
    if (--r->pending == 0)
        checked(r);
}

static void collect(struct topo_volume *v, void *arg)
{
    struct vacuum_run *r = arg;

    if ((r->scope.only_volume == 0 || v->id == r->scope.only_volume) &&
        (r->scope.any_collection || strcmp(v->layout->collection, r->scope.collection) == 0))
        r->ids[r->id_count++] = v->id;
}

/* Goes on with the next lot of volumes, in a later step of the loop, or ends the run. */
static void next_lot(struct vacuum_run *r)
{
    struct topology *t = &r->master->topology;

    if (r->id_cap <= t->volume_count) { /* all of them might be in one lot */
        free(r->ids);
        r->id_cap = t->volume_count + 1;
        r->ids = malloc(r->id_cap * sizeof *r->ids);
    }
    r->id_at = r->id_count = 0;
    if (r->ids == NULL)
        job_end(&r->job, DFS_ENOMEM, dfs_err_text(DFS_ENOMEM));
    else if (topology_scan(t, &r->cursor, collect, r))
        loop_timer_set(&r->next_timer, 0);
    else
        job_end(&r->job, 0, "");
}

static void next_volume(struct vacuum_run *r)
{
    if (r->master->draining || r->given_up) {
        job_end(&r->job, 0, "");
        return;
    }
    while (r->id_at < r->id_count) {
        const struct topo_volume *v;

        r->volume_id = r->ids[r->id_at++];
        v = topology_find(&r->master->topology, r->volume_id);
        if (v != NULL && worth_asking(r, v)) {
            start_check(r, v);
            return;
        }
    }
    next_lot(r);
}

static void on_next(void *arg)
{
    next_volume(arg);
}

/* ---- runs ---- */

static void start_run(struct job *j)
{
    struct vacuum_run *r = CONTAINER_OF(j, struct vacuum_run, job);
    struct vacuum_history *h = &r->master->vacuums;

    h->started_s = clock_wall_s();
    h->looked_at = h->vacuumed = 0;
    next_volume(r);
}

static void free_run(struct job *j)
{
    struct vacuum_run *r = CONTAINER_OF(j, struct vacuum_run, job);

    loop_timer_release(&r->next_timer);
    free(r->ids);
    free(r);
}

static void give_up_run(struct job *j)
{
    struct vacuum_run *r = CONTAINER_OF(j, struct vacuum_run, job);

    r->given_up = true;
    for (uint32_t i = 0; i < r->replica_count; i++)
        if (r->replicas[i].compaction != NULL)
            grpc_call_cancel(r->replicas[i].compaction);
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
           a->asked_for == b->asked_for && strcmp(a->collection, b->collection) == 0;
}

/* A run that has looked at nothing yet, for all who ask for the same. */
static struct vacuum_run *run_in_line(struct master_server *m, const struct vacuum_scope *scope)
{
    struct job *j;

    TAILQ_FOREACH(j, &m->jobs.in_line, entry) {
        struct vacuum_run *r = CONTAINER_OF(j, struct vacuum_run, job);

        if (j->kind == &vacuum_kind && same_scope(&r->scope, scope))
            return r;
    }
    return NULL;
}

static struct vacuum_run *new_run(struct master_server *m, const struct vacuum_scope *scope)
{
    struct vacuum_run *r = calloc(1, sizeof *r);

    if (r == NULL)
        return NULL;
    r->master = m;
    r->scope = *scope;
    loop_timer_init(&r->next_timer, m->loop, on_next, r);
    (void)job_begin(&m->jobs, &r->job, &vacuum_kind, NULL);
    return r;
}

int vacuum_start(struct master_server *m, double threshold, uint32_t only_volume, const char *collection, struct job_waiter *w)
{
    struct vacuum_scope scope = {
        .threshold = threshold, .only_volume = only_volume, .any_collection = collection == NULL, .asked_for = w != NULL};
    struct vacuum_run *r;

    if (m->draining)
        return DFS_ECANCELLED;
    if (!(threshold >= 0 && threshold <= 1) || collection_name_text(bytes_str(collection), scope.collection) != 0)
        return DFS_EINVAL;
    if (w == NULL && jobs_any(&m->jobs, &vacuum_kind))
        return 0;
    r = run_in_line(m, &scope);
    if (r == NULL)
        r = new_run(m, &scope);
    if (r == NULL)
        return DFS_ENOMEM;
    if (w != NULL)
        job_wait(&r->job, w);
    return 0;
}

struct failing_list {
    struct jsonw *w;
    uint64_t now_ms;
    uint32_t count;
};

static void put_failing(struct topo_volume *v, void *arg)
{
    const struct vacuum_backoff *b = v->vacuum_backoff;
    struct failing_list *l = arg;

    if (b != NULL && l->count++ < FAILING_SHOWN) {
        jsonw_object(l->w);
        jsonw_put_u64(l->w, "Id", v->id);
        jsonw_put_u64(l->w, "Failures", b->failures);
        jsonw_put_u64(l->w, "NextTryInSeconds", vacuum_backoff_waits(b, l->now_ms) ? (b->until_ms - l->now_ms) / 1000 : 0);
        jsonw_put_str(l->w, "Reason", b->why);
        jsonw_object_end(l->w);
    }
}

/* The volumes that the clock leaves alone for a while. */
static void put_all_failing(struct master_server *m, struct jsonw *w)
{
    struct failing_list l = {.w = w, .now_ms = loop_now_ms(m->loop)};

    jsonw_put_array(w, "Failing");
    for (uint32_t cursor = 0; m->vacuums.any_failing && topology_scan(&m->topology, &cursor, put_failing, &l);)
        continue;
    m->vacuums.any_failing = l.count > 0;
    jsonw_array_end(w);
    jsonw_put_u64(w, "FailingCount", l.count);
}

void vacuum_status(struct master_server *m, struct jsonw *w)
{
    const struct vacuum_history *h = &m->vacuums;
    uint32_t n = h->result_count < VACUUM_RESULTS_KEPT ? h->result_count : VACUUM_RESULTS_KEPT;

    jsonw_object(w);
    jsonw_put_bool(w, "Running", jobs_any(&m->jobs, &vacuum_kind));
    jsonw_put_u64(w, "StartedAtSecond", h->started_s);
    jsonw_put_u64(w, "LookedAt", h->looked_at);
    jsonw_put_u64(w, "Vacuumed", h->vacuumed);
    put_all_failing(m, w);
    jsonw_put_array(w, "Results");
    for (uint32_t i = 0; i < n; i++) {
        const struct vacuum_result *res = &h->results[(h->result_count - 1 - i) % VACUUM_RESULTS_KEPT];

        jsonw_object(w);
        jsonw_put_u64(w, "Id", res->volume_id);
        jsonw_put_double(w, "Garbage", res->garbage);
        jsonw_put_u64(w, "Before", res->before_bytes);
        jsonw_put_u64(w, "After", res->after_bytes);
        jsonw_put_str(w, "Outcome", res->outcome);
        jsonw_object_end(w);
    }
    jsonw_array_end(w);
    jsonw_object_end(w);
}
