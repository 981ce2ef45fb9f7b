/* The requests of `dfs vacuum`, `dfs volume seal|unseal` and `dfs collection rm`.  Each may be repeated, and changes nothing
 * without apply=true. */
#include <stdlib.h>

#include "master/admin/collection_delete.h"
#include "master/admin/volume_mark.h"
#include "master/api/master_req.h"
#include "master/lookup/collections.h"
#include "master/lookup/lookup.h"
#include "master/policy/derived.h"
#include "master/policy/policy.h"
#include "master/sets/controller.h"
#include "master/topology/collection_totals.h"
#include "master/vacuum/vacuum.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/health/advice.h"
#include "net/text/reporter.h"

static bool applies(const struct master_req *q)
{
    return http_params_bool(&q->params, "apply", false);
}

/* ---- what a request names ---- */

/* Returns the volume that volumeId names, or responds with an error and returns NULL. */
static struct topo_volume *find_volume(struct master_req *q)
{
    struct bytes text = http_params_get(&q->params, "volumeId");
    struct topo_volume *v;
    struct set_record set;
    uint32_t id;

    if (volume_id_parse(text, &id) != 0) {
        http_reply_error(q->http, 400, "volumeId '%.*s' is not a volume id", BYTES_SHOWN(text, 100));
        return NULL;
    }
    v = topology_find(q->api->topology, id);
    if (v != NULL)
        return v;
    if (lookup_may_miss(q->api->lookups))
        master_reply_rejected(q, 503, "starting", "volume %u: " LOOKUP_STARTING, id);
    else if (fsm_sets_find(&raft_cluster_fsm(q->api->raft)->sets, id, &set) ? (set.flags & SET_IS_DELETED) == 0
                                                                            : lookup_may_exist_without_set(q->api->lookups, id))
        http_reply_error(q->http, 409, "volume %u is unavailable: all its replicas are offline", id);
    else
        http_reply_error(q->http, 404, "there is no volume %u; `dfs volume ls` lists the volumes", id);
    return NULL;
}

/* Responds to an error of collection_find(). */
static void reject_collection(struct master_req *q, struct bytes name, int rc)
{
    if (rc == DFS_EAGAIN)
        master_reply_rejected(q, 503, "starting", "collection '%.*s': " LOOKUP_STARTING, BYTES_SHOWN(name, 100));
    else if (rc == DFS_EUNAVAILABLE)
        http_reply_error(q->http, 409, "collection '%.*s' is unavailable: all its volumes are offline", BYTES_SHOWN(name, 100));
    else
        http_reply_error(q->http, 404, "there is no collection '%.*s'; `dfs collection ls` lists the collections",
                         BYTES_SHOWN(name, 100));
}

static struct topo_usage usage_of(const struct topology *t, const char *collection)
{
    const struct collection_totals *totals = collection_totals_find(t, collection);

    return totals != NULL ? totals->usage : (struct topo_usage){0};
}

/* ---- vacuum ---- */

bool master_req_garbage_threshold(struct master_req *q, double *threshold)
{
    struct bytes text = http_params_get(&q->params, "garbageThreshold");
    char *end;

    if (text.n == 0)
        return true;
    *threshold = strtod(text.p, &end);
    if (*end == '\0' && *threshold >= 0 && *threshold <= 1)
        return true;
    http_reply_error(q->http, 406, "garbageThreshold must be a number from 0 to 1");
    return false;
}

/* Returns the tally of the new run, or responds with an error and returns NULL. */
static struct vacuum_tally *start_vacuum(struct master_req *q, uint64_t run)
{
    struct master_api *api = q->api;
    struct bytes name = http_params_get(&q->params, "collection");
    bool names_volume = http_params_get(&q->params, "volumeId").p != NULL;
    const struct topo_volume *v = names_volume ? find_volume(q) : NULL;
    double threshold = names_volume ? 0 : api->self->options.garbage_threshold;
    char collection[COLLECTION_NAME_MAX + 1];
    struct vacuum_tally *tally;
    int rc;

    if ((names_volume && v == NULL) || !master_req_garbage_threshold(q, &threshold))
        return NULL;
    if (name.p != NULL && (rc = collection_find(api->lookups, name, collection)) != 0) {
        reject_collection(q, name, rc);
        return NULL;
    }
    if (v == NULL && lookup_starting(api->lookups)) {
        master_reply_rejected(q, 503, "starting", LOOKUP_STARTING);
        return NULL;
    }
    tally = vacuum_tally_new(&api->vacuums->history.tallies, run);
    if (tally == NULL) {
        http_reply_error(q->http, 429, "%u vacuums are already running or waiting: try again later", VACUUM_TALLIES_KEPT);
        return NULL;
    }
    tally->threshold = threshold;
    tally->is_dry_run = !applies(q);
    tally->volumes = v != NULL ? 1 : name.p != NULL ? usage_of(api->topology, collection).volumes : api->topology->volume_count;
    rc = vacuum_start_tallied(api->vacuums, v != NULL ? v->id : 0, name.p != NULL ? collection : NULL, tally);
    if (rc == 0)
        return tally;
    tally->id = 0;
    http_reply_error(q->http, 503, "the vacuum cannot start: %s", dfs_err_text(rc));
    return NULL;
}

void master_vacuum_run(struct master_req *q)
{
    struct vacuum_tally *tally;
    struct jsonw w;
    uint64_t run;

    if (http_params_u64(&q->params, "run", 0, &run) != 0 || run == 0) {
        http_reply_error(q->http, 400, "run is required: a random number that identifies this vacuum");
        return;
    }
    tally = vacuum_tally_find(&q->api->vacuums->history.tallies, run);
    if (tally == NULL && (tally = start_vacuum(q, run)) == NULL)
        return;
    jsonw_init(&w, master_req_pretty(q));
    jsonw_object(&w);
    vacuum_tally_json(tally, &w);
    jsonw_object_end(&w);
    master_reply_json(q, 200, &w);
}

/* ---- seal and unseal ---- */

static bool seals(const struct master_req *q)
{
    return !http_params_bool(&q->params, "cancel", false);
}

/* Returns the server of a member that is offline, or NULL. */
static const char *offline_member(struct controller *controller, uint32_t volume_id)
{
    struct set_view set;

    if (!controller_is_active(controller) || !set_view_get(controller, volume_id, &set))
        return NULL;
    FOREACH_REPLICA(replica, &set)
        if (replica->role != ROLE_OUTSIDE && replica->node == NULL)
            return replica->url;
    return NULL;
}

static void reply_marked(struct master_req *q)
{
    const char *state = seals(q) ? "sealed" : "unsealed", *offline;
    uint32_t id = 0;
    struct jsonw w;
    struct reporter reporter = master_req_begin_story(q, &w);

    (void)volume_id_parse(http_params_get(&q->params, "volumeId"), &id);
    offline = offline_member(q->api->controller, id);
    reportf(&reporter, "Volume %u %s %s%s.", id, applies(q) ? "is" : "would be", state,
            seals(q) ? ": it serves reads and deletes, and takes no writes" : "");
    if (offline != NULL)
        reportf(&reporter, "Its replica at %s is offline and keeps its state: repeat the command when that server is back.",
                offline);
    jsonw_array_end(&w);
    jsonw_put_u64(&w, "Id", id);
    jsonw_put_bool(&w, "AllReplicas", offline == NULL);
    jsonw_object_end(&w);
    master_reply_json(q, 200, &w);
}

static void on_marked(struct job_waiter *w, int rc, const char *why)
{
    struct master_req *q = CONTAINER_OF(w, struct master_req, job_wait);

    if (rc == 0)
        reply_marked(q);
    else if (rc == DFS_ECANCELLED || rc == DFS_ESTALE)
        master_reply_rejected(q, 503, "leader", "%s", why);
    else
        http_reply_error(q->http, 500, "%s", why);
    http_req_drop(q->http);
}

void master_seal(struct master_req *q)
{
    const struct topo_volume *v = find_volume(q);
    int rc;

    if (v == NULL)
        return;
    if (lookup_starting(q->api->lookups)) { /* a replica may not have been reported yet */
        master_reply_rejected(q, 503, "starting", "volume %u: " LOOKUP_STARTING, v->id);
        return;
    }
    if (!applies(q)) {
        reply_marked(q);
        return;
    }
    q->job_wait.fn = on_marked;
    rc = volume_mark_start(q->api->jobs, v, seals(q), &q->job_wait);
    if (rc == 0)
        http_req_hold(q->http);
    else
        http_reply_error(q->http, 503, "the servers of volume %u cannot be called: %s", v->id, dfs_err_text(rc));
}

/* ---- removal of a collection ---- */

static void reply_contents(struct master_req *q, const char *name)
{
    uint64_t all = fsm_sets_count(&raft_cluster_fsm(q->api->raft)->sets, fsm_collection_hash(name));
    struct topo_usage usage = usage_of(q->api->topology, name);
    struct jsonw w;
    struct reporter reporter = master_req_begin_story(q, &w);

    reportf(&reporter, "Collection '%s' has %s with %s in %s.", name, phrase_files(usage.files).text,
            phrase_bytes(usage.bytes).text, phrase_count(usage.volumes, "volume", "volumes").text);
    if (all > usage.volumes)
        reportf(&reporter, "It also has %s offline.", phrase_count(all - usage.volumes, "volume that is", "volumes that are").text);
    jsonw_array_end(&w);
    jsonw_put_u64(&w, "Volumes", usage.volumes);
    jsonw_put_u64(&w, "Files", usage.files);
    jsonw_put_u64(&w, "Bytes", usage.bytes);
    jsonw_object_end(&w);
    master_reply_json(q, 200, &w);
}

static void reply_removed(struct master_req *q, const char *name)
{
    struct jsonw w;
    struct reporter reporter = master_req_begin_story(q, &w);

    if (policy_find(q->api->policies, name) != NULL)
        reportf(&reporter, "The policy of '%s' is kept.", name);
    reportf(&reporter, "Collection '%s' is removed. While the trash keeps it (-undoDays), this restores it: %s", name,
            advice_command("dfs undo -collection %s -master %s", name, q->api->self->address).text);
    jsonw_array_end(&w);
    jsonw_object_end(&w);
    master_reply_json(q, 200, &w);
}

static void on_removed(struct job_waiter *w, int rc, const char *why)
{
    struct master_req *q = CONTAINER_OF(w, struct master_req, job_wait);
    char name[COLLECTION_NAME_MAX + 1];

    if (rc == 0 && collection_name_text(http_params_get(&q->params, "collection"), name) == 0)
        reply_removed(q, name);
    else if (rc == DFS_EIO || rc == DFS_EDENIED || rc == DFS_ENOSPC)
        http_reply_error(q->http, 500, "%s", why);
    else
        master_reply_rejected(q, 503, "leader", "%s", why);
    http_req_drop(q->http);
}

/* Whoever removes a derived collection usually wants to be rid of its policy. */
static void reject_derived(struct master_req *q, struct bytes name)
{
    static const char why[] = "cannot be removed, because buckets, file systems or disks may name it or have data "
                              "in it. Its space is freed when they are deleted.";
    char text[COLLECTION_NAME_MAX + 1];
    int rc = collection_find(q->api->lookups, name, text);
    struct advice_command advice = advice_command("dfs collection set -master %s -replication none -disk none "
                                                  "-coldDisk none -code none %s",
                                                  q->api->self->address, text);

    if (policy_find(q->api->policies, text) != NULL)
        http_reply_error(q->http, 409, "collection '%s' %s To remove only its policy: %s", text, why, advice.text);
    else if (rc == DFS_ENOTFOUND)
        reject_collection(q, name, rc);
    else
        http_reply_error(q->http, 409, "collection '%s' %s", text, why);
}

void master_collection_remove(struct master_req *q)
{
    struct bytes name = http_params_get(&q->params, "collection");
    char text[COLLECTION_NAME_MAX + 1];
    int rc = collection_may_delete(q->api->deleter, name, text);

    q->job_wait.fn = on_removed;
    if (rc == 0 && applies(q))
        rc = collection_delete(q->api->deleter, name, &q->job_wait);
    if (rc == 0 && applies(q))
        http_req_hold(q->http);
    else if (rc == 0)
        reply_contents(q, text);
    else if (rc == DFS_ENOTFOUND && applies(q) && http_params_bool(&q->params, "missingOk", false))
        reply_removed(q, text);
    else if (name.n == 0)
        http_reply_error(q->http, 400, "the default collection cannot be removed; `dfs ls` and `dfs rm` delete its files");
    else if ((rc == DFS_EDENIED || rc == DFS_ENOTFOUND) && collection_is_derived(text) &&
             derived_expected_role(q->api->policies, text) != COLLECTION_USER)
        reject_derived(q, name);
    else if (rc == DFS_EDENIED && topology_collection_role(q->api->topology, text) != COLLECTION_USER)
        http_reply_error(q->http, 409, COLLECTION_NOT_DELETABLE, text);
    else if (rc == DFS_EINVAL || rc == DFS_ENOTFOUND || rc == DFS_EAGAIN || rc == DFS_EUNAVAILABLE)
        reject_collection(q, name, rc);
    else
        http_reply_error(q->http, rc == DFS_EDENIED ? 409 : 503, "collection '%s' cannot be removed now: %s", text,
                         dfs_err_text(rc));
}
