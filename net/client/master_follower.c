/* Asks one master whether anything has changed, and then all routes.  Their responses decide which cluster is followed, who its
 * members are, and where each route leads. */
#include "net/client/master_follower.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/client/address_file.h"
#include "net/client/master_map.h"
#include "net/client/master_survey.h"
#include "net/client/sync_client.h"
#include "net/sys/clock.h"
#include "net/sys/disk.h"
#include "net/sys/log.h"
#include "net/sys/thread.h"

#define POLL_MS     3000u
#define RESPONSE_MS 2000u
#define SURVEY_MS   60000u /* all routes are asked at least this often */

/* How strongly a response suggests that its cluster is the one to follow. */
enum claim {
    CLAIM_NONE,
    CLAIM_AT_RETIRED,  /* another cluster at a given address that ours has left; only until any cluster has responded */
    CLAIM_AT_GIVEN,    /* another cluster at a given address, as after a restore */
    CLAIM_OWN_LEARNED, /* our cluster at a learned address */
    CLAIM_AT_ALIAS,    /* the operator has pointed a name or a load balancer at another cluster */
    CLAIM_OWN_GIVEN,   /* our cluster at a given address */
    CLAIM_SUCCESSOR,   /* our cluster was recovered */
};

struct probe {
    struct master_follower *follower;
    char address[ADDR_TEXT_MAX];
    struct text_buffer body;
    json_t *status; /* NULL unless a member of some Raft cluster has responded */
};

struct master_follower {
    char *given;
    char path[PATH_MAX];
    char marker[PATH_MAX]; /* "" for an address file */
    pthread_t thread;
    struct sync_client *client;
    struct loop_msg stop;
    pthread_mutex_t lock;
    pthread_cond_t surveyed;
    bool has_surveyed; /* under the lock */

    /* These belong to the thread. */
    struct master_map map;
    struct probe probes[MASTER_MAP_ROUTES_MAX];
    uint32_t probe_count, pending;
    struct sync_wait responses, stopping;
    bool has_contact;
    char polled[ADDR_TEXT_MAX]; /* the route that is asked for changes, or "" */
    uint64_t survey_at_ms, survey_pause_ms;
    struct text_buffer stored; /* the contents of the file */
    bool has_said_unstored;
};

/* ---- asking ---- */

static const json_t *group_of(const struct probe *p)
{
    return json_object_get(p->status, "Group");
}

static const char *cluster_of(const struct probe *p)
{
    return survey_text(p->status, "TopologyId");
}

static bool knows_leader(const struct probe *p)
{
    return survey_text(p->status, "Leader")[0] != '\0';
}

/* The names point into the probe. */
static size_t members_of(const struct probe *p, const char *names[MASTER_MAP_MEMBERS_MAX])
{
    const json_t *members = json_object_get(group_of(p), "Members");
    size_t count = min_u64(json_array_size(members), MASTER_MAP_MEMBERS_MAX);

    for (size_t i = 0; i < count; i++)
        names[i] = survey_text(json_array_get(members, i), "Address");
    return count;
}

static int on_body(void *arg, struct http_call *, struct bytes in)
{
    struct probe *p = arg;

    if (p->body.len + in.n > SURVEY_RESPONSE_MAX)
        return DFS_ETOOBIG;
    text_append(&p->body, in);
    return p->body.failed ? DFS_ENOMEM : 0;
}

static void on_done(void *arg, struct http_call *, int rc, int status)
{
    struct probe *p = arg;

    if (rc == 0 && status == 200 && p->body.len != 0)
        p->status = json_loadb(p->body.data, p->body.len, 0, NULL);
    text_release(&p->body);
    const char *role = survey_text(group_of(p), "Role");

    if ((strcmp(role, "leader") != 0 && strcmp(role, "follower") != 0) || !uuid_is_text(bytes_str(cluster_of(p)))) {
        json_decref(p->status);
        p->status = NULL;
    }
    if (--p->follower->pending == 0)
        sync_finish(&p->follower->responses, 0);
}

static void forget_probes(struct master_follower *f)
{
    while (f->probe_count > 0)
        json_decref(f->probes[--f->probe_count].status);
}

static void add_probe(struct master_follower *f, const char *address)
{
    struct probe *p = &f->probes[f->probe_count++];

    *p = (struct probe){.follower = f};
    snprintf(p->address, sizeof p->address, "%.*s", (int)sizeof p->address - 1, address);
}

/* All names are resolved first, so that a slow name server does not use up the time of the calls. */
static void run_probes(struct master_follower *f)
{
    static const struct http_call_ops ops = {.on_body = on_body, .on_done = on_done};
    struct addr *addrs = calloc(f->probe_count + 1, sizeof *addrs);

    if (addrs == NULL)
        return;
    for (uint32_t i = 0; i < f->probe_count; i++)
        if (addr_parse(bytes_str(f->probes[i].address), &addrs[i]) != 0 || addr_look_up(&addrs[i]) != 0)
            addrs[i].port = 0;
    for (uint32_t i = 0; i < f->probe_count; i++) {
        const struct http_call_request request = {.addr = &addrs[i],
                                                  .method = HTTP_GET,
                                                  .target = BYTES_LIT("/cluster/status"),
                                                  .deadline_ms = RESPONSE_MS,
                                                  .is_query = true,
                                                  .ops = &ops,
                                                  .arg = &f->probes[i]};

        addrs[i].role = ADDR_OF_MASTER;
        if (addrs[i].port != 0 && http_call_start(sync_client_objects(f->client)->http, &request, NULL) == 0)
            f->pending++;
    }
    free(addrs);
    f->responses = (struct sync_wait){.is_done = f->pending == 0};
    sync_await(f->client, &f->responses, 0);
}

/* ---- judging the responses ---- */

static bool is_of_own_cluster(const struct master_follower *f, const struct probe *p)
{
    return p->status != NULL && strcmp(cluster_of(p), f->map.cluster_id) == 0;
}

static enum claim claim_of(const struct master_follower *f, const struct probe *p, const struct master_map_route *r)
{
    bool is_usable = master_map_is_usable(&f->map, r);

    if (is_of_own_cluster(f, p))
        return r->is_given ? CLAIM_OWN_GIVEN : CLAIM_OWN_LEARNED;
    if (!knows_leader(p))
        return CLAIM_NONE;
    if (is_usable && uuid_succeeds(cluster_of(p), f->map.cluster_id))
        return CLAIM_SUCCESSOR;
    if (!r->is_given)
        return CLAIM_NONE;
    if (is_usable)
        return master_map_is_alias(r) ? CLAIM_AT_ALIAS : CLAIM_AT_GIVEN;
    return f->has_contact ? CLAIM_NONE : CLAIM_AT_RETIRED;
}

/* Returns the id of the cluster to follow, which points into a probe; or NULL.  The probes are in the order of the routes. */
static const char *choose_cluster(const struct master_follower *f)
{
    const struct probe *p = f->probes;
    enum claim best = CLAIM_NONE;
    const char *id = NULL;

    for (const struct master_map_route *r = f->map.routes; r < f->map.routes + f->map.route_count; r++) {
        if (master_map_is_redundant(&f->map, r))
            continue;
        enum claim claim = claim_of(f, p, r);

        if (claim > best) {
            best = claim;
            id = cluster_of(p);
        }
        p++;
    }
    return id;
}

/* Returns the leader of the cluster, or else a member that knows it, or NULL.  The others may have an old list of members. */
static const struct probe *best_informed(const struct master_follower *f, const char *cluster_id)
{
    const struct probe *best = NULL;

    for (const struct probe *p = f->probes; p < f->probes + f->probe_count; p++)
        if (knows_leader(p) && strcmp(cluster_of(p), cluster_id) == 0 &&
            (best == NULL || json_is_true(json_object_get(p->status, "IsLeader"))))
            best = p;
    return best;
}

static void take_members(struct master_follower *f, const struct probe *informed)
{
    const char *names[MASTER_MAP_MEMBERS_MAX];
    const char *id = cluster_of(informed);
    size_t count = members_of(informed, names);

    if (f->map.cluster_id[0] != '\0' && !is_of_own_cluster(f, informed) && !uuid_succeeds(id, f->map.cluster_id)) {
        log_warning("the master at %s belongs to cluster %s, so the addresses of cluster %s are forgotten", informed->address, id,
                    f->map.cluster_id);
        master_map_init(&f->map, f->given);
    }
    master_map_set_members(&f->map, id, names, count);
}

static void take_responses(struct master_follower *f)
{
    const char *id = choose_cluster(f);
    const struct probe *informed = id != NULL ? best_informed(f, id) : NULL;

    f->has_contact |= id != NULL;
    f->polled[0] = '\0';
    if (informed == NULL)
        return;
    take_members(f, informed);
    for (const struct probe *p = f->probes; p < f->probes + f->probe_count; p++) {
        bool is_own = is_of_own_cluster(f, p);

        if (is_own)
            master_map_note(&f->map, p->address, survey_text(group_of(p), "Self"));
        else if (p->status != NULL && !uuid_succeeds(cluster_of(p), id))
            master_map_note(&f->map, p->address, NULL);
        if (is_own && knows_leader(p) && (f->polled[0] == '\0' || p != informed)) /* the leader has enough to do */
            memcpy(f->polled, p->address, sizeof f->polled);
    }
}

static void ask_all(struct master_follower *f)
{
    for (const struct master_map_route *r = f->map.routes; r < f->map.routes + f->map.route_count; r++)
        if (!master_map_is_redundant(&f->map, r))
            add_probe(f, r->address);
    run_probes(f);
    if (!f->stopping.is_done)
        take_responses(f);
    forget_probes(f);
}

static bool has_unconfirmed_member(const struct master_map *m)
{
    for (const struct master_map_route *r = m->routes; r < m->routes + m->route_count; r++)
        if (!r->is_given && !master_map_is_redundant(m, r) && !master_map_is_usable(m, r))
            return true;
    return false;
}

/* A member that has not responded is asked ever more rarely, because it may be behind NAT. */
static void survey(struct master_follower *f)
{
    ask_all(f);
    if (has_unconfirmed_member(&f->map) && f->polled[0] != '\0' && f->survey_pause_ms == 0)
        ask_all(f);
    f->survey_pause_ms = has_unconfirmed_member(&f->map) ? min_u64(2 * f->survey_pause_ms + POLL_MS, SURVEY_MS) : SURVEY_MS;
    f->survey_at_ms = clock_mono_ms() + f->survey_pause_ms;
}

static bool may_have_changed(struct master_follower *f)
{
    const char *names[MASTER_MAP_MEMBERS_MAX];
    const struct probe *p = &f->probes[0];

    if (f->polled[0] == '\0')
        return true;
    add_probe(f, f->polled);
    run_probes(f);
    size_t count = members_of(p, names);
    bool is_same = is_of_own_cluster(f, p) && knows_leader(p) && master_map_has_members(&f->map, names, count);

    forget_probes(f);
    return !is_same;
}

/* ---- the file ---- */

static bool load(struct master_follower *f)
{
    char *text;
    size_t n;

    if (disk_read_file(f->path, MASTER_MAP_FILE_MAX, &text, &n) != 0)
        return false;
    text_append(&f->stored, bytes_of(text, n));
    bool is_valid = master_map_decode(&f->map, bytes_of(text, n));

    free(text);
    return is_valid;
}

static int replace_file(const struct master_follower *f, struct bytes contents)
{
    struct stat st;

    if (f->marker[0] == '\0')
        return address_file_replace(f->path, contents);
    if (disk_stat(f->marker, &st) != 0)
        return DFS_EBUSY;
    return contents.n != 0 ? disk_replace_file(f->path, contents.p, contents.n) : disk_unlink(f->path);
}

/* After a failure it is tried again at each poll.  The file of another given list stays until the new one has proved right. */
static void store(struct master_follower *f, const char *list)
{
    struct text_buffer text = {0};

    master_map_encode(&f->map, &text);
    struct bytes contents = bytes_of(text.data, text.len);
    bool is_due = f->polled[0] != '\0' && !text.failed && !bytes_eq(contents, bytes_of(f->stored.data, f->stored.len));
    int rc = is_due ? replace_file(f, contents) : DFS_EBUSY;

    if (rc == 0) {
        text_release(&f->stored);
        f->stored = text;
        return;
    }
    if (rc != DFS_EBUSY && contents.n != 0 && !f->has_said_unstored) {
        f->has_said_unstored = true;
        log_error("cannot store the addresses of the masters in '%s': %s; before the next start, replace %s with %s in %s", f->path,
                  dfs_err_text(rc), f->given, list, master_list_origin(f->given));
    }
    text_release(&text);
}

static void publish(struct master_follower *f)
{
    char buffer[MASTER_LIST_MAX];
    const char *list = master_map_list(&f->map, buffer);

    if (master_list_publish(f->given, list)) {
        f->has_said_unstored = false;
        if (master_map_is_given_outdated(&f->map))
            log_warning("none of the masters %s belongs to the cluster any more: replace them with %s in %s", f->given, list,
                        master_list_origin(f->given));
        else
            log_info("the masters are now %s", list);
    }
    store(f, list);
}

/* ---- the thread ---- */

static void *follow(void *arg)
{
    struct master_follower *f = arg;

    do {
        if (may_have_changed(f)) {
            f->survey_pause_ms = 0;
            f->survey_at_ms = 0;
        }
        if (clock_mono_ms() >= f->survey_at_ms && !f->stopping.is_done)
            survey(f);
        publish(f);
        pthread_mutex_lock(&f->lock);
        f->has_surveyed = true;
        pthread_cond_signal(&f->surveyed);
        pthread_mutex_unlock(&f->lock);
    } while (!sync_wait_for(f->client, &f->stopping, POLL_MS));
    return NULL;
}

static void on_stop(struct loop_msg *msg)
{
    struct master_follower *f = CONTAINER_OF(msg, struct master_follower, stop);

    http_client_stop(sync_client_objects(f->client)->http);
    sync_finish(&f->stopping, 0);
}

static void release(struct master_follower *f)
{
    sync_client_free(f->client);
    text_release(&f->stored);
    pthread_cond_destroy(&f->surveyed);
    pthread_mutex_destroy(&f->lock);
    free(f->given);
    free(f);
}

static int start(struct master_follower *f, const struct master_follower_options *o)
{
    char error[SYNC_ERROR_MAX];

    f->given = strdup(o->masters);
    if (f->given == NULL)
        return DFS_ENOMEM;
    if (o->dir != NULL) {
        snprintf(f->path, sizeof f->path, "%s/" MASTER_MAP_NAME, o->dir);
        snprintf(f->marker, sizeof f->marker, "%s/%s", o->dir, o->marker);
    } else {
        address_file_path("masters", f->given, f->path);
    }
    master_map_init(&f->map, f->given);
    bool has_map = load(f);
    int rc = sync_client_new(NULL, RESPONSE_MS, false, &f->client, error);

    if (rc == 0)
        rc = thread_start(&f->thread, follow, f);
    pthread_mutex_lock(&f->lock);
    while (rc == 0 && has_map && !f->has_surveyed)
        pthread_cond_wait(&f->surveyed, &f->lock);
    pthread_mutex_unlock(&f->lock);
    return rc;
}

int master_follower_start(const struct master_follower_options *o, struct master_follower **out)
{
    struct master_follower *f = calloc(1, sizeof *f);

    if (f == NULL)
        return DFS_ENOMEM;
    f->stop.run = on_stop;
    pthread_mutex_init(&f->lock, NULL);
    pthread_cond_init(&f->surveyed, NULL);
    int rc = start(f, o);

    if (rc == 0)
        *out = f;
    else
        release(f);
    return rc;
}

void master_follower_free(struct master_follower *f)
{
    if (f == NULL)
        return;
    loop_post(sync_client_objects(f->client)->loop, &f->stop);
    pthread_join(f->thread, NULL);
    release(f);
}
