/* Queries /cluster/status of all masters at once, ranks the responses, and lists the volume servers. */
#include "net/client/master_survey.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/err.h"
#include "needle/label.h"
#include "net/client/master_lists.h"
#include "net/client/master_start.h"
#include "net/client/survey_rejection.h"
#include "net/client/waiting_response.h"
#include "net/site.h"
#include "net/sys/clock.h"
#include "net/tls/setup.h"
#include "net/version.h"

/* The leader knows which masters are down, so the others are not waited for much longer. */
#define AFTER_LEADER_MS 1000u
#define REJECTION_MAX 300u
#define ELECTION_TRIES 20
#define ELECTION_PAUSE_MS 500u
#define TOPOLOGY_BYTES_MAX (1u << 30)

const char *survey_text(const json_t *object, const char *key)
{
    const char *text = json_string_value(json_object_get(object, key));

    return text != NULL ? text : "";
}

static bool leads(const struct surveyed *m)
{
    return json_is_true(json_object_get(m->status, "IsLeader"));
}

static bool has_leader_responded(const struct survey *s)
{
    for (const struct surveyed *m = s->masters; m < s->masters + s->count; m++)
        if (leads(m))
            return true;
    return false;
}

static int on_body(void *arg, struct http_call *, struct bytes in)
{
    struct surveyed *m = arg;

    if (in.n > sizeof m->response - m->response_bytes)
        return DFS_ETOOBIG;
    memcpy(m->response + m->response_bytes, in.p, in.n);
    m->response_bytes += in.n;
    return 0;
}

/* Replaces the response with its error text, and returns that. */
static const char *take_rejection(struct surveyed *m)
{
    json_t *body = json_loadb(m->response, m->response_bytes, 0, NULL);

    label_text(bytes_str(survey_text(body, "error")), m->response, REJECTION_MAX);
    m->response_bytes = 0;
    json_decref(body);
    return m->response[0] != '\0' ? m->response : "it requires the cluster key or an address on its allowlist";
}

static void on_done(void *arg, struct http_call *, int rc, int status)
{
    struct surveyed *m = arg;

    if (rc == 0 && status == 200)
        m->status = json_loadb(m->response, m->response_bytes, 0, NULL);
    bool is_withheld = json_object_get(m->status, "error") != NULL; /* the minimal response for probes */
    if (is_withheld) {
        json_decref(m->status);
        m->status = NULL;
    }
    m->group = json_object_get(m->status, "Group");
    m->is_denied = status == 401 || is_withheld;
    m->is_expired = rc == DFS_EUNAVAILABLE && tls_take_expiry(m->at.host, &m->expired_s);
    m->survey->has_closed_port |= !m->is_expired && (rc == DFS_EUNAVAILABLE || rc == DFS_ECLOSED);
    if (json_object_get(m->status, "FirstContact") != NULL)
        masters_note_start();
    if (m->is_expired)
        m->error = "its certificate has expired";
    else if (rc == DFS_EUNAVAILABLE)
        m->error = "no connection";
    else if (status == 503 && waiting_response_port(bytes_of(m->response, m->response_bytes)) != 0)
        m->error = "it waits for its directory, which `dfs status` names";
    else if (status == 400)
        m->error = "it is not a master, or requires TLS: see -security";
    else if (m->is_denied)
        m->error = take_rejection(m);
    else if (m->status == NULL)
        m->error = rc == 0 ? "the server at that address is not a master" : dfs_err_text(rc == DFS_ECANCELLED ? DFS_ETIMEOUT : rc);
    if (--m->survey->pending == 0)
        loop_stop(m->survey->loop);
    else if (leads(m) || (m->status != NULL && !has_leader_responded(m->survey)))
        loop_timer_set(&m->survey->enough, AFTER_LEADER_MS);
}

static int add_master(struct bytes entry, void *arg)
{
    struct survey *s = arg;
    struct surveyed *m;

    if (s->count == MASTERS_MAX)
        return DFS_ETOOBIG;
    m = &s->masters[s->count++];
    m->survey = s;
    if (addr_parse(entry, &m->at) != 0)
        return DFS_EINVAL;
    addr_format(&m->at, m->name);
    m->at.role = ADDR_OF_MASTER;
    if (addr_look_up(&m->at) != 0)
        m->error = "its name cannot be resolved";
    return 0;
}

static void ask(struct surveyed *m)
{
    static const struct http_call_ops ops = {.on_body = on_body, .on_done = on_done};
    struct http_call_request call = {.addr = &m->at, .method = HTTP_GET, .target = BYTES_LIT("/cluster/status"),
                                     .headers = BYTES_LIT(DFS_USER_AGENT_LINE),
                                     .deadline_ms = m->survey->timeout_ms, .ops = &ops, .arg = m};
    int rc = http_call_start(m->survey->client, &call, NULL);

    if (rc == 0)
        m->survey->pending++;
    else
        m->error = dfs_err_text(rc);
}

/* Only the leader knows the state of the replicas, so it is added to the survey if the list lacks it. */
static void ask_leader(struct survey *s)
{
    const struct surveyed *best = survey_best(s);
    struct surveyed *leader = &s->masters[s->count];
    bool is_new;

    if (best == NULL || leads(best) || s->count == MASTERS_MAX || s->count > s->listed)
        return;
    is_new = add_master(bytes_str(survey_text(best->status, "Leader")), s) == 0 && leader->error == NULL;
    for (const struct surveyed *m = s->masters; m < leader; m++)
        is_new &= strcmp(m->name, leader->name) != 0;
    if (is_new) {
        ask(leader);
        return;
    }
    leader->error = NULL;
    s->count--;
}

/* A master that hangs must neither delay the leader's response, nor the question to it. */
static void on_enough(void *arg)
{
    struct survey *s = arg;

    if (has_leader_responded(s))
        http_client_stop(s->client);
    else
        ask_leader(s);
}

static int take_once(const char *masters, uint32_t timeout_ms, struct survey **out)
{
    struct survey *s = calloc(1, sizeof *s);
    struct http_client_options o;
    char current[MASTER_LIST_MAX];
    int rc;

    if (s == NULL)
        return DFS_ENOMEM;
    rc = addr_list_each(bytes_str(master_list_current(masters, current)), add_master, s);
    if (rc == 0)
        rc = s->count != 0 ? loop_new("client", &s->loop) : DFS_EINVAL;
    http_client_options_init(&o);
    o.loop = s->loop;
    if (rc == 0)
        rc = http_client_new(&o, &s->client);
    if (rc != 0) {
        survey_free(s);
        return rc;
    }
    s->listed = s->count;
    s->timeout_ms = timeout_ms;
    loop_timer_init(&s->enough, s->loop, on_enough, s);
    for (uint32_t i = 0; i < s->count; i++)
        if (s->masters[i].error == NULL)
            ask(&s->masters[i]);
    if (s->pending != 0)
        loop_run(s->loop);
    ask_leader(s);
    if (s->pending != 0)
        loop_run(s->loop);
    if (s->count > s->listed && s->masters[s->listed].status == NULL) /* the leader is unreachable from here */
        s->count--;
    loop_timer_release(&s->enough);
    *out = s;
    return 0;
}

int survey_take(const char *masters, uint32_t timeout_ms, struct survey **out)
{
    int rc = take_once(masters, timeout_ms, out);

    if (rc != 0 || !masters_may_reopen())
        return rc;
    bool is_closed = survey_best(*out) == NULL && (*out)->has_closed_port;

    if (!masters_find_late_key() && !(is_closed && server_await_port("a master", masters, timeout_ms)))
        return 0;
    survey_free(*out);
    (void)masters_find_late_key();
    return take_once(masters, timeout_ms, out);
}

void survey_free(struct survey *s)
{
    for (uint32_t i = 0; i < s->count; i++)
        json_decref(s->masters[i].status);
    http_client_free(s->client);
    loop_free(s->loop);
    free(s);
}

static uint64_t rank(const struct surveyed *m)
{
    bool member = leads(m) || strcmp(survey_text(m->group, "Role"), "follower") == 0;
    uint64_t term = member ? (uint64_t)json_integer_value(json_object_get(m->group, "Term")) + 1 : 0;

    return 3 * term + leads(m) + (survey_text(m->status, "Leader")[0] != '\0');
}

const struct surveyed *survey_best(const struct survey *s)
{
    const struct surveyed *best = NULL;

    for (uint32_t i = 0; i < s->count; i++)
        if (s->masters[i].status != NULL && (best == NULL || rank(&s->masters[i]) > rank(best)))
            best = &s->masters[i];
    return best;
}

const struct surveyed *survey_first_failure(const struct survey *s)
{
    for (const struct surveyed *m = s->masters; m < s->masters + s->count; m++)
        if (m->is_denied)
            return m;
    return s->masters;
}

struct addr survey_grpc_address(const struct surveyed *m)
{
    const char *announced = m->group != NULL ? survey_text(m->group, "Self") : leads(m) ? survey_text(m->status, "Leader") : "";
    struct addr at = m->at, own;

    /* Behind a port mapping the caller's list is right; otherwise the master knows its gRPC port best. */
    if (addr_parse(bytes_str(announced), &own) == 0 && own.port == at.port && own.grpc_port != own.port + ADDR_GRPC_PORT_STEP)
        at.grpc_port = own.grpc_port;
    return at;
}

/* Until `until_ms`, it tries again even if no master responds. */
static int find_best_master(const char *masters, uint32_t timeout_ms, bool needs_leader, uint64_t until_ms,
                            struct found_master *out)
{
    for (int tries = 0;;) {
        struct survey *s;
        int rc = survey_take(masters, timeout_ms, &s);

        if (rc != 0) {
            snprintf(out->why, sizeof out->why, "cannot use the masters '%.100s': %s", masters, dfs_err_text(rc));
            return rc;
        }
        const struct surveyed *best = survey_best(s), *named = best != NULL ? best : survey_first_failure(s);
        bool is_found = best != NULL && (leads(best) || !needs_leader);
        bool may_wait = (best != NULL && tries < ELECTION_TRIES) || clock_mono_ms() < until_ms;

        tries += best != NULL;
        snprintf(out->why, sizeof out->why, "%s: %s", named->name, best != NULL ? "there is no leader" : named->error);
        if (is_found) {
            out->addr = survey_grpc_address(best);
            memcpy(out->name, best->name, sizeof out->name);
            json_decref(out->status);
            out->status = json_incref(best->status);
            out->why[0] = '\0';
        }
        survey_free(s);
        if (is_found || !may_wait)
            return is_found ? 0 : DFS_EUNAVAILABLE;
        clock_sleep_ms(ELECTION_PAUSE_MS);
    }
}

int survey_find_master(const char *masters, uint32_t timeout_ms, bool needs_leader, struct found_master *out)
{
    return find_best_master(masters, timeout_ms, needs_leader, 0, out);
}

int survey_await_leader(const char *masters, uint32_t timeout_ms, struct found_master *out)
{
    return find_best_master(masters, timeout_ms, true, clock_mono_ms() + timeout_ms, out);
}

static void check_site(const MasterPb__TopologyInfo *t)
{
    char known[SITE_LIST_MAX] = "";

    for (size_t c = 0; c < t->n_data_center_infos; c++) {
        if (site_is_near(t->data_center_infos[c]->id))
            return;
        site_list_add(known, t->data_center_infos[c]->id);
    }
    if (known[0] != '\0')
        site_warn_unknown("volume server", bytes_str(known));
}

int survey_each_server(struct found_master *m, struct grpc_caller *caller, uint32_t timeout_ms, survey_server_fn *fn, void *arg)
{
    MasterPb__VolumeListRequest request = MASTER_PB__VOLUME_LIST_REQUEST__INIT;
    struct grpc_sync_call call = {.to = &m->addr, .path = "/master_pb.Seaweed/VolumeList", .request = &request.base,
                                  .response_type = &master_pb__volume_list_response__descriptor, .silence_ms = timeout_ms,
                                  .message_max = TOPOLOGY_BYTES_MAX};
    ProtobufCMessage *response;
    int rc = grpc_caller_call(caller, &call, &response);

    if (rc != 0) {
        snprintf(m->why, sizeof m->why, "%s: %s", m->name, call.why[0] != '\0' ? call.why : dfs_err_text(rc));
        return rc;
    }
    const MasterPb__TopologyInfo *t = ((const MasterPb__VolumeListResponse *)response)->topology_info;
    if (t != NULL && site_is_set())
        check_site(t);
    for (size_t c = 0; t != NULL && c < t->n_data_center_infos; c++)
        for (size_t r = 0; r < t->data_center_infos[c]->n_rack_infos; r++) {
            const MasterPb__RackInfo *rack = t->data_center_infos[c]->rack_infos[r];

            for (size_t n = 0; n < rack->n_data_node_infos && rc == 0; n++)
                rc = fn(arg, rack->data_node_infos[n], site_is_near(t->data_center_infos[c]->id));
        }
    protobuf_c_message_free_unpacked(response, NULL);
    return rc;
}

/* Whether the admin port that the master announces is reachable from here.  It is usually a loopback address, where a master of
 * another cluster may listen.  The certificate there must name the master, not that address. */
static bool find_admin_port(struct sync_client *c, const struct surveyed *m, const char *cluster_id, struct addr *out)
{
    json_t *status;
    bool ours;

    if (addr_parse(bytes_str(survey_text(m->status, "AdminAddress")), out) != 0 || addr_look_up(out) != 0)
        return false;
    snprintf(out->name, sizeof out->name, "%s", addr_name(&m->at));
    out->role = m->at.role;
    status = sync_get_json(c, out, "/cluster/status", NULL);
    ours = cluster_id[0] != '\0' && strcmp(survey_text(status, "TopologyId"), cluster_id) == 0;
    json_decref(status);
    return ours;
}

const struct surveyed *survey_find_admin_port(const struct survey *s, struct sync_client *c, struct addr *out)
{
    const struct surveyed *best = survey_best(s);

    for (const struct surveyed *m = s->masters; best != NULL && m < s->masters + s->count; m++)
        if (find_admin_port(c, m, survey_text(best->status, "TopologyId"), out))
            return m;
    return NULL;
}
