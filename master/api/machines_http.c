/* The requests of the machines themselves: to join, to fetch a grant, and to report.  master/machines/DESIGN.md has their forms. */
#include <sodium.h>
#include <stdio.h>

#include "master/api/master_req.h"
#include "master/base/sequencer.h"
#include "master/machines/listing_proof.h"
#include "master/machines/machine_bugs.h"
#include "master/machines/machines.h"
#include "needle/err.h"
#include "needle/label.h"
#include "net/sys/log.h"

#define MASTERS_WANTED    3u
/* A machine that has joined as a master counts as one for so long, even if it does not run yet. */
#define MASTER_EXPECTED_S 3600u
#define NO_TOKEN_TEXT                                                                                                              \
    "this cluster does not know the token: it has expired, or `dfs token rm` or a rotation has ended it; `dfs token new` creates " \
    "one"

static bool take_hex(const struct master_req *q, const char *name, uint8_t *out, size_t n)
{
    struct bytes text = http_params_get(&q->params, name);

    return text.n == 2 * n && sodium_hex2bin(out, n, text.p, text.n, NULL, NULL, NULL) == 0;
}

/* Releases the message. */
static void reply_message(struct master_req *q, struct codec *message)
{
    if (message->rc == 0) {
        http_reply_begin(q->http, 200);
        http_reply_header(q->http, "Content-Type", BYTES_LIT("application/octet-stream"));
        http_reply_bytes(q->http, codec_written(message));
    } else {
        http_reply_error(q->http, 500, "%s", dfs_err_text(message->rc));
    }
    codec_release(message);
}

/* ---- joining ---- */

/* Returns the token under which the request was made, or NULL. */
static const struct vault_token *open_request(const struct master_req *q, const struct vault *v, struct applicant *out)
{
    struct bytes text = http_params_get(&q->params, "request");
    uint8_t request[JOIN_REQUEST_BYTES_MAX];

    if (v == NULL || text.n > 2 * sizeof request || !take_hex(q, "request", request, text.n / 2))
        return NULL;
    for (const struct vault_token *t = v->tokens; t < v->tokens + v->token_count; t++)
        if (t->expires_s > loop_wall_s(q->api->loop) && join_request_open(bytes_of(request, text.n / 2), t->secret, out) == 0)
            return t;
    return NULL;
}

/* A master that has lost its file joins again under its name, and must not be its own third. */
static bool lacks_masters(const struct master_req *q, const struct vault *v, const char *name)
{
    const struct fsm_machines *list = machines_list(q->api->machines);
    const struct fsm_machine *same = machine_at(q->api->machines, name);
    uint32_t count = 0;

    for (const struct fsm_machine *m = list->all; m < list->all + list->count; m++) {
        bool counts = m->role == MACHINE_MASTER && m->removed_s == 0 &&
                      (shared_secrets_master(&v->shared, m->public_key) != NULL ||
                       loop_wall_s(q->api->loop) < m->joined_s + MASTER_EXPECTED_S);

        if (counts && m == same && (machine_is_named(m, name) || machines_knows_processes(q->api->machines)))
            return true;
        count += counts;
    }
    return count < MASTERS_WANTED;
}

static void list_applicant(struct master_req *q, const struct vault_token *token, const struct applicant *a)
{
    struct machines *m = q->api->machines;
    const struct vault *v = machines_vault(m);
    struct fsm_machine record = {.role = token->role, .token_id = join_token_id(token->secret)};
    char why[RAFT_TEXT_MAX];

    if (token->uses_left == 0 || machines_list(m)->count == FSM_MACHINES_MAX) {
        http_reply_error(q->http, 403, "%s",
                         token->uses_left == 0 ? "the token is used up; `dfs token new` creates another one"
                                               : "the list of machines is full");
        return;
    }
    if (!master_req_has_begun(q, machines_begin(m, why), why))
        return;
    memcpy(record.public_key, a->public_key, sizeof record.public_key);
    label_text(bytes_str(a->name), record.name, sizeof record.name);
    record.joined_s = loop_wall_s(q->api->loop);
    if (record.role == MACHINE_NODE)
        record.role = a->can_run_master && lacks_masters(q, v, record.name) ? MACHINE_MASTER : MACHINE_STORAGE;
    log_info("%s joins from %s as %s, with token %08x", record.name, http_req_peer(q->http), machine_role_name(record.role),
             record.token_id);
    if (!INJECTED(MACHINE_BUG_TOKEN_LASTS))
        m->next->tokens[token - v->tokens].uses_left--;
    machines_put(m, &record);
    master_req_commit_machines(q, master_machine_join);
}

/* Until a volume server has stored the cluster's id, the leader would adopt that of the first one. */
static bool is_of_other_cluster(const struct master_req *q)
{
    struct bytes id = http_params_get(&q->params, "cluster");
    const char *ours = sequencer_cluster_id(q->api->sequencer);

    return uuid_is_text(id) && sequencer_settled(q->api->sequencer) && !uuid_continues(ours, id.p);
}

/* It runs again once the machine is listed, and then responds as it does to a repeated request. */
void master_machine_join(struct master_req *q)
{
    struct machines *m = q->api->machines;
    const struct vault *v = machines_vault(m);
    struct codec response = {0};
    struct applicant a;
    struct grant g;
    const struct vault_token *token = open_request(q, v, &a);
    const struct fsm_machine *record = token != NULL ? fsm_machines_find(machines_list(m), a.public_key) : NULL;

    if (token == NULL) {
        http_reply_error(q->http, 403, NO_TOKEN_TEXT);
    } else if (is_of_other_cluster(q)) {
        http_reply_error(q->http, 412, "this machine has data of another cluster");
    } else if (record == NULL) {
        list_applicant(q, token, &a);
    } else {
        grant_init(&g, &v->shared, record->role, record->removed_s);
        join_response_make(&g, a.public_key, token->secret, &response);
        sodium_memzero(&g, sizeof g);
        reply_message(q, &response);
    }
}

/* ---- grants ---- */

void master_machine_grant(struct master_req *q)
{
    uint8_t public_key[MACHINE_KEY_BYTES], challenge[GRANT_CHALLENGE_BYTES];
    struct codec response = {0};
    uint64_t generation;

    if (!take_hex(q, "machine", public_key, sizeof public_key) || !take_hex(q, "challenge", challenge, sizeof challenge) ||
        http_params_u64(&q->params, "generation", 0, &generation) != 0) {
        http_reply_error(q->http, 400, "the request needs a machine, a challenge and a generation");
        return;
    }
    int rc = machines_grant(q->api->machines, public_key, generation, challenge, &response);

    if (rc == DFS_EAGAIN)
        http_reply_empty(q->http, 204);
    else if (rc == DFS_ENOTFOUND)
        http_reply_error(q->http, 403, "this master does not know that machine");
    else
        reply_message(q, &response);
}

/* ---- reports ---- */

static bool parse_report(const struct master_req *q, struct machine_process *out)
{
    uint64_t id;

    *out = (struct machine_process){0};
    if (http_params_u64(&q->params, "process", 0, &id) != 0 || http_params_u64(&q->params, "generation", 0, &out->generation) != 0)
        return false;
    out->id = (uint32_t)id;
    out->has_key_pair = take_hex(q, "machine", out->public_key, sizeof out->public_key);
    label_text(http_params_get(&q->params, "name"), out->name, sizeof out->name);
    label_text(http_params_get(&q->params, "master"), out->master, sizeof out->master);
    label_text(http_params_get(&q->params, "trouble"), out->trouble, sizeof out->trouble);
    return out->name[0] != '\0';
}

/* Operators name machines by their ids, which are short enough to be imitated. */
static bool may_be_listed(const struct master_req *q, const struct vault *v, const uint8_t public_key[MACHINE_KEY_BYTES])
{
    const struct fsm_machines *list = machines_list(q->api->machines);
    uint8_t given[KEYRING_KEY_BYTES], expected[KEYRING_KEY_BYTES];

    for (const struct fsm_machine *record = list->all; record < list->all + list->count; record++)
        if (machine_id(record->public_key) == machine_id(public_key))
            return false;
    if (v == NULL || v->shared.is_optional)
        return true;
    if (keyring_count() == 0 || !take_hex(q, "proof", given, sizeof given))
        return false;
    listing_proof(public_key, expected);
    return sodium_memcmp(given, expected, sizeof given) == 0;
}

void master_machine_report(struct master_req *q)
{
    struct machines *m = q->api->machines;
    const struct vault *v = machines_vault(m);
    struct machine_process report;
    struct codec response = {0};
    struct grant g;

    if (!parse_report(q, &report)) {
        http_reply_error(q->http, 400, "a report needs a process, a name and a generation");
        return;
    }
    if (v == NULL && !machines_lack_key(m)) {
        http_reply_empty(q->http, 204);
        return;
    }
    const struct fsm_machine *record = report.has_key_pair ? fsm_machines_find(machines_list(m), report.public_key) : NULL;

    if (report.has_key_pair && record == NULL)
        report.has_key_pair = may_be_listed(q, v, report.public_key);
    response.rc = machines_take_report(m, &report);
    codec_u64(&response, &(uint64_t){v != NULL ? v->shared.generation : 0});
    if (v != NULL && record != NULL && http_params_bool(&q->params, "grant", false)) {
        grant_init(&g, &v->shared, record->role, record->removed_s);
        grant_seal(&g, record->public_key, &response);
        sodium_memzero(&g, sizeof g);
    }
    reply_message(q, &response);
}
