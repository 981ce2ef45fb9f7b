/* The requests of `dfs token`, `dfs key status`, `dfs key rotate` and `dfs key enforce`.  Each may be repeated. */
#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>

#include "master/api/master_req.h"
#include "master/machines/machines.h"
#include "master/machines/removed_directories.h"
#include "master/topology/topology.h"
#include "master/topology/volume_layout.h"
#include "needle/array.h"
#include "needle/err.h"
#include "net/sys/loop.h"
#include "net/sys/rand.h"

#define TOKEN_LIFE_S        3600u
#define MASTERS_PATIENCE_MS 10000u /* a master with a full disk never confirms a generation */

struct id_text {
    char text[sizeof "5be10a77"];
};

static struct id_text id_text(uint32_t id)
{
    struct id_text t;

    snprintf(t.text, sizeof t.text, "%08" PRIx32, id);
    return t;
}

static const char *text_of(const struct master_req *q, const char *key)
{
    struct bytes value = http_params_get(&q->params, key);

    return value.n > 0 ? value.p : "";
}

static bool asks(const struct master_req *q, const char *what)
{
    return http_params_bool(&q->params, what, false);
}

static bool has_action(const struct master_req *q, const char *action)
{
    return strcmp(text_of(q, "action"), action) == 0;
}

/* ---- changes ---- */

bool master_req_has_begun(struct master_req *q, int rc, const char *why)
{
    if (rc == DFS_EBUSY)
        master_reply_rejected(q, 503, "changing", "%s", why);
    else if (rc != 0)
        http_reply_error(q->http, 409, "%s", why);
    return rc == 0;
}

static void on_committed(void *arg, int rc, const char *why)
{
    struct master_req *q = arg;

    if (rc == 0)
        q->reply(q);
    else
        master_reply_rejected(q, 503, "leader", "%s", why);
    http_req_drop(q->http);
}

void master_req_commit_machines(struct master_req *q, void (*reply)(struct master_req *q))
{
    q->reply = reply;
    if (machines_commit(q->api->machines, on_committed, q) == 0)
        http_req_hold(q->http);
    else
        master_reply_rejected(q, 503, "leader", "the Raft log cannot take an entry now: try again");
}

/* Returns the vault, or responds with an error and returns NULL. */
static const struct vault *vault_of(struct master_req *q)
{
    const struct vault *v = machines_vault(q->api->machines);
    char why[RAFT_TEXT_MAX];

    if (v == NULL)
        master_req_has_begun(q, machines_begin(q->api->machines, why), why);
    return v;
}

/* ---- tokens ---- */

static void put_token(struct jsonw *w, const struct vault_token *t)
{
    jsonw_put_str(w, "Id", id_text(join_token_id(t->secret)).text);
    jsonw_put_str(w, "Role", machine_role_name(t->role));
    jsonw_put_u64(w, "Count", t->uses_left);
    jsonw_put_u64(w, "ExpiresAt", t->expires_s);
}

static void say_token(const struct reporter *reporter, const struct vault_token *t)
{
    reportf(reporter, "Token %s admits %s as %s until %s.", id_text(join_token_id(t->secret)).text,
            phrase_count(t->uses_left, "machine", "machines").text, machine_role_name(t->role), phrase_time(t->expires_s).text);
}

static void reply_tokens(struct master_req *q)
{
    const struct vault *v = vault_of(q);
    struct jsonw w;

    if (v == NULL)
        return;
    struct reporter reporter = master_req_begin_story(q, &w);

    for (uint32_t i = 0; i < v->token_count; i++)
        say_token(&reporter, &v->tokens[i]);
    if (v->token_count == 0)
        reportf(&reporter, "There is no token.");
    jsonw_array_end(&w);
    jsonw_put_array(&w, "Tokens");
    for (uint32_t i = 0; i < v->token_count; i++) {
        jsonw_object(&w);
        put_token(&w, &v->tokens[i]);
        jsonw_object_end(&w);
    }
    jsonw_array_end(&w);
    jsonw_object_end(&w);
    master_reply_json(q, 200, &w);
}

/* No other change has begun since, so m->next still has the token. */
static void reply_new_token(struct master_req *q)
{
    const struct vault *v = q->api->machines->next;
    const struct vault_token *t = &v->tokens[v->token_count - 1];
    char text[TOKEN_TEXT_MAX];
    struct jsonw w;
    struct reporter reporter = master_req_begin_story(q, &w);

    say_token(&reporter, t);
    jsonw_array_end(&w);
    jsonw_put_str(&w, "Token", join_token_format(t->secret, t->role, &v->shared, text));
    put_token(&w, t);
    jsonw_object_end(&w);
    master_reply_json(q, 200, &w);
}

/* Each master goes on admitting the previous key, and relaying its requests, until it has fetched the last step of the rotation. */
static bool may_admit_previous_key(const struct machines *m, const struct vault *v)
{
    for (const struct machine_process *p = m->processes; p < m->processes + m->process_count; p++)
        if (p->master[0] != '\0' && p->generation < v->shared.generation && machines_generation_age_ms(m) < MASTERS_PATIENCE_MS)
            return true;
    return vault_is_rotating(v) || keyring_count() > 1;
}

static void create_token(struct master_req *q, struct vault *next)
{
    const char *role = text_of(q, "role");
    struct vault_token t = {.role = MACHINE_NODE};
    uint64_t count, seconds;

    while (role[0] != '\0' && t.role < MACHINE_ROLES && strcmp(role, machine_role_name(t.role)) != 0)
        t.role++;
    if (t.role == MACHINE_ROLES || http_params_u64(&q->params, "count", 1, &count) != 0 || count == 0 || count > FSM_MACHINES_MAX ||
        http_params_u64(&q->params, "seconds", TOKEN_LIFE_S, &seconds) != 0 || seconds == 0 || seconds > TOKEN_LIFE_MAX_S) {
        http_reply_error(q->http, 400,
                         "a token is for a node, master, storage, admin or backup, for 1 to %u machines, and for a "
                         "second to a year",
                         FSM_MACHINES_MAX);
    } else if (may_admit_previous_key(q->api->machines, next) || next->shared.master_count == 0) {
        master_reply_rejected(q, 503, "changing", "the key is being rotated: try again when `dfs key status` shows the end");
    } else if (next->token_count == VAULT_TOKENS_MAX) {
        http_reply_error(q->http, 409, "there are %u tokens already: remove one with `dfs token rm`", VAULT_TOKENS_MAX);
    } else {
        t.uses_left = (uint32_t)count;
        t.expires_s = loop_wall_s(q->api->loop) + seconds;
        next->tokens[next->token_count] = t;
        rand_bytes(next->tokens[next->token_count++].secret, TOKEN_BYTES);
        master_req_commit_machines(q, reply_new_token);
    }
}

static void remove_token(struct master_req *q, struct vault *next)
{
    for (uint32_t i = 0; i < next->token_count; i++) {
        if (strcmp(id_text(join_token_id(next->tokens[i].secret)).text, text_of(q, "id")) != 0)
            continue;
        ARRAY_REMOVE(next->tokens, next->token_count, i);
        master_req_commit_machines(q, reply_tokens);
        return;
    }
    http_reply_error(q->http, 404, "there is no token with that id; `dfs token ls` lists them");
}

void master_token(struct master_req *q)
{
    struct machines *m = q->api->machines;
    char why[RAFT_TEXT_MAX];

    if (has_action(q, "ls"))
        reply_tokens(q);
    else if (!has_action(q, "new") && !has_action(q, "rm"))
        http_reply_error(q->http, 400, "action must be new, ls or rm");
    else if (master_req_has_begun(q, machines_begin(m, why), why))
        (has_action(q, "new") ? create_token : remove_token)(q, m->next);
}

/* ---- the key ---- */

static void say_rotation(struct machines *m, const struct vault *v, const struct reporter *reporter)
{
    const struct shared_secrets *shared = &v->shared;
    char id[KEYRING_ID_TEXT];

    keyring_id_of(shared->keys.keys[shared->phase == KEY_STAGED], id);
    if (shared->phase == KEY_ADOPTED)
        reportf(reporter, "The running daemons are being listed.");
    else if (shared->phase == KEY_STAGED)
        reportf(reporter, "Step 1 of 3: the daemons accept the new key %s.", id);
    else if (shared->phase == KEY_SWITCHED)
        reportf(reporter, "Step 2 of 3: the daemons use the new key %s.", id);
    else if (v->needs_rotation || machines_count_lagging(m, NULL) != 0)
        reportf(reporter, "Step 3 of 3: the daemons reject every key but %s.", id);
    else if (shared->is_optional)
        reportf(reporter, "Key %s is optional, so the cluster is open until `dfs key enforce`.", id);
    else
        reportf(reporter, "Key %s is in use by all running daemons, and earlier keys are rejected.", id);
    machines_count_lagging(m, reporter);
}

static void put_machines(const struct machines *m, struct jsonw *w)
{
    const struct fsm_machines *list = machines_list(m);

    jsonw_put_array(w, "Machines");
    for (const struct fsm_machine *record = list->all; record < list->all + list->count; record++) {
        if (machine_is_removed_directory(record))
            continue;
        jsonw_object(w);
        jsonw_put_str(w, "Id", id_text(machine_id(record->public_key)).text);
        jsonw_put_str(w, "Name", record->name);
        jsonw_put_str(w, "Role", machine_role_name(record->role));
        jsonw_put_u64(w, "JoinedAt", record->joined_s);
        jsonw_put_u64(w, "RemovedAt", record->removed_s);
        jsonw_put_bool(w, "Running", machines_process_of(m, record->public_key) != NULL);
        jsonw_object_end(w);
    }
    jsonw_array_end(w);
}

void master_reply_key_status(struct master_req *q)
{
    static const char *const phases[] = {"single", "adopted", "staged", "switched"};
    struct machines *m = q->api->machines;
    const struct vault *v = vault_of(q);
    char id[KEYRING_ID_TEXT];
    struct jsonw w;

    if (v == NULL)
        return;
    struct reporter reporter = master_req_begin_story(q, &w);

    say_rotation(m, v, &reporter);
    jsonw_array_end(&w);
    jsonw_put_str(&w, "Key", keyring_id_of(v->shared.keys.keys[0], id));
    jsonw_put_str(&w, "Phase", phases[v->shared.phase]);
    jsonw_put_u64(&w, "Generation", v->shared.generation);
    jsonw_put_bool(&w, "Optional", v->shared.is_optional);
    jsonw_put_bool(&w, "HasS3", raft_cluster_fsm(q->api->raft)->journals.s3_collection[0] != '\0');
    jsonw_put_bool(&w, "Done", !vault_is_rotating(v) && machines_knows_processes(m) && machines_count_lagging(m, NULL) == 0);
    if (asks(q, "machines"))
        put_machines(m, &w);
    jsonw_object_end(&w);
    master_reply_json(q, 200, &w);
}

/* The command's own machine may not have reported yet. */
static void remove_absent_machines(struct master_req *q)
{
    const struct fsm_machines *list = machines_list(q->api->machines);

    for (const struct fsm_machine *record = list->all; record < list->all + list->count; record++)
        if (record->removed_s == 0 && machines_process_of(q->api->machines, record->public_key) == NULL &&
            strcmp(id_text(machine_id(record->public_key)).text, text_of(q, "caller")) != 0)
            machines_remove(q->api->machines, record);
}

/* A request during a rotation only follows that one, so that it can be repeated. */
static void rotate(struct master_req *q)
{
    struct machines *m = q->api->machines;
    char why[RAFT_TEXT_MAX];
    int rc = asks(q, "adopt") ? machines_begin_adoption(m, why) : machines_begin(m, why);
    const struct vault *v = machines_vault(m);

    if (!master_req_has_begun(q, rc, why))
        return;
    if (asks(q, "all") && v != NULL && !machines_knows_processes(m)) {
        master_reply_rejected(q, 503, "starting", UNKNOWN_PROCESSES_TEXT);
    } else if (!asks(q, "all") && v != NULL && vault_is_rotating(v)) {
        master_reply_key_status(q);
    } else {
        if (asks(q, "all")) {
            remove_absent_machines(q);
            m->next->shared.other_bytes = 0; /* so the rotation creates another CA */
        }
        if (v != NULL)
            machines_start_rotation(m);
        master_req_commit_machines(q, master_reply_key_status);
    }
}

/* ---- enforcing an optional key ---- */

/* `keep` has ids, and is made by the command from the list that the operator has seen. */
static bool is_kept(const struct master_req *q, const struct fsm_machine *record)
{
    return record->removed_s == 0 && strstr(text_of(q, "keep"), id_text(machine_id(record->public_key)).text) != NULL;
}

/* A server that is up and does not report may only share the host of a machine. */
static bool will_have_key(const struct master_req *q, const struct data_node *n)
{
    const struct fsm_machine *record = machine_at(q->api->machines, n->url);

    return record != NULL && is_kept(q, record) && (!n->up || machines_process_of(q->api->machines, record->public_key) != NULL);
}

/* The volumes of a server that is down are not known. */
static bool may_have_gateway_volume(const struct master_req *q, const struct data_node *n)
{
    for (uint32_t i = 0; i < n->volume_count; i++)
        if (volume_layout_role(n->volumes[i]->layout) != COLLECTION_USER)
            return true;
    return !n->up && n->keeps_sets && fsm_journals_enabled(&raft_cluster_fsm(q->api->raft)->journals);
}

/* A daemon that has not got the key yet could not get it afterwards. */
static bool has_lagging_daemon(const struct master_req *q)
{
    const struct machines *m = q->api->machines;

    for (const struct machine_process *p = m->processes; p < m->processes + m->process_count; p++) {
        const struct fsm_machine *record = fsm_machines_find(machines_list(m), p->public_key);

        if (p->generation == 0 && record != NULL && is_kept(q, record))
            return true;
    }
    return !machines_knows_processes(m);
}

/* One entry does it all, so that no stranger is listed between the rotation and the enforcement. */
static void enforce(struct master_req *q)
{
    struct machines *m = q->api->machines;
    const struct fsm_machines *list = machines_list(m);
    char why[RAFT_TEXT_MAX];

    if (!master_req_has_begun(q, machines_begin(m, why), why))
        return;
    if (!m->next->shared.is_optional) {
        master_reply_key_status(q);
        return;
    }
    if (has_lagging_daemon(q)) {
        master_reply_rejected(q, 503, "changing", "the daemons are still getting the key: try again");
        return;
    }
    TOPOLOGY_FOREACH_NODE (n, q->api->topology) {
        if (asks(q, "force") || !may_have_gateway_volume(q, n) || will_have_key(q, n))
            continue;
        http_reply_error(q->http, 409, "%s would lack the key, and may hold a gateway's data: start and name it, or add -force",
                         n->url);
        return;
    }
    for (const struct fsm_machine *record = list->all; record < list->all + list->count; record++)
        if (record->removed_s == 0 && !is_kept(q, record))
            machines_remove(q->api->machines, record);
    if (m->next->shared.master_count == 0) {
        http_reply_error(q->http, 409, "that would remove every master");
        return;
    }
    m->next->shared.is_optional = false;
    machines_start_rotation(m);
    master_req_commit_machines(q, master_reply_key_status);
}

void master_key(struct master_req *q)
{
    if (has_action(q, "status"))
        master_reply_key_status(q);
    else if (has_action(q, "rotate"))
        rotate(q);
    else if (has_action(q, "enforce"))
        enforce(q);
    else
        http_reply_error(q->http, 400, "action must be status, rotate or enforce");
}
