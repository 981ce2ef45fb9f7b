/* Joins by a token, and fetches grants. */
#include "cli/machine/key_client.h"

#include <inttypes.h>
#include <libgen.h>
#include <sodium.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "master/machines/grant.h"
#include "master/raft/state_dir.h"
#include "master/restore/seed.h"
#include "needle/check.h"
#include "needle/err.h"
#include "needle/label.h"
#include "net/client/address_file.h"
#include "net/client/master_lists.h"
#include "net/client/sync_client.h"
#include "net/http/http_client_tls.h"
#include "net/sys/clock.h"
#include "net/sys/disk.h"
#include "net/sys/rand.h"
#include "volume/engine/store_directories.h"

#define JOIN_CALL_MS  5000u
#define JOIN_RETRY_MS 250u
#define FETCH_MS      2000u
#define ASKED_MAX     (MACHINE_MASTERS_MAX + MASTER_LIST_ADDRESSES_MAX)

__attribute__((format(printf, 3, 4))) static int fail(char why[JOIN_WHY_MAX], int rc, const char *fmt, ...)
{
    va_list ap;

    va_start(ap, fmt);
    vsnprintf(why, JOIN_WHY_MAX, fmt, ap);
    va_end(ap);
    return rc;
}

static int open_client(uint32_t timeout_ms, struct sync_client **out, char why[JOIN_WHY_MAX])
{
    int rc = sync_client_new(NULL, timeout_ms, false, out, why);

    if (rc == 0)
        http_client_set_keyless(sync_client_objects(*out)->http);
    return rc;
}

static int resolve(struct bytes address, struct addr *out)
{
    int rc = addr_parse(address, out);

    out->role = ADDR_OF_MASTER;
    return rc != 0 ? rc : addr_look_up(out);
}

/* ---- joining ---- */

struct join {
    struct join_token token;
    struct sync_client *client;
    const char *master_dir, *data_dirs;
    char cluster_id[UUID_BYTES + 1]; /* of the machine's Raft log, or else of its data; or "" */
    char target[sizeof ROUTE_OF_JOIN "?cluster=&request=" + UUID_BYTES + 2 * (size_t)JOIN_REQUEST_BYTES_MAX];
    struct dfs_key *key;
    struct grant grant;
    char *why;
};

static void explain_rejection(const struct sync_answer *answer, char out[CALL_REASON_TEXT_MAX])
{
    json_t *document = json_loadb(answer->body, answer->body_n, 0, NULL);
    const char *error = json_string_value(json_object_get(document, "error"));

    if (error != NULL)
        label_text(bytes_str(error), out, CALL_REASON_TEXT_MAX);
    else
        sync_answer_text(answer, out);
    json_decref(document);
}

/* Returns 0 if the next master is to be asked, 1 with a grant, or DFS_EDENIED. */
static int ask_to_join(struct bytes master, void *arg)
{
    struct join *j = arg;
    char reason[CALL_REASON_TEXT_MAX] = "the response is not that of a master with this token";
    struct sync_answer answer;
    struct addr at;
    int rc = resolve(master, &at);

    if (rc == 0)
        rc = sync_call(j->client, &(struct sync_request){.addr = &at, .method = HTTP_POST, .target = j->target}, &answer);
    if (rc != 0)
        return fail(j->why, 0, "cannot call %.*s: %s", (int)master.n, master.p, dfs_err_text(rc));
    if (answer.status == 200) {
        rc = join_response_open(bytes_of(answer.body, answer.body_n), j->token.secret, j->key, &j->grant) == 0;
    } else {
        rc = answer.status == 403 ? DFS_EDENIED : 0;
        explain_rejection(&answer, reason);
    }
    bool is_foreign = answer.status == 412;

    sync_answer_release(&answer);
    if (is_foreign)
        return fail(j->why, DFS_EDENIED,
                    "%s, so the token was not used. To join anyway, and lose that data here, stop the daemons and empty the "
                    "directories %.300s and %.300s",
                    reason, j->master_dir, j->data_dirs);
    return fail(j->why, rc, "%.*s: %s", (int)master.n, master.p, reason);
}

static int apply_for_grant(const struct join_request *r, struct join *j)
{
    uint64_t until_ms = clock_mono_ms() + r->patience_ms;
    struct applicant a = {.can_run_master = r->can_run_master};
    struct codec request = {0};
    int rc;

    memcpy(a.public_key, j->key->public_key, sizeof a.public_key);
    snprintf(a.name, sizeof a.name, "%s", r->name);
    join_request_make(&a, j->token.secret, &request);
    int n = snprintf(j->target, sizeof j->target, ROUTE_OF_JOIN "?cluster=%s&request=", j->cluster_id);

    if (request.rc == 0)
        sodium_bin2hex(j->target + n, sizeof j->target - (size_t)n, request.out, request.n);
    rc = request.rc;
    codec_release(&request);
    if (rc != 0)
        return fail(j->why, rc, "%s", dfs_err_text(rc));
    while ((rc = addr_list_each(bytes_str(j->token.masters), ask_to_join, j)) == 0 && clock_mono_ms() < until_ms)
        clock_sleep_ms(JOIN_RETRY_MS);
    return rc == 1 ? 0 : rc == 0 ? DFS_EUNAVAILABLE : rc;
}

static int store(const char *path, const struct dfs_key *k, char why[JOIN_WHY_MAX])
{
    int rc = address_file_create_parents(path);

    if (rc == 0)
        rc = dfs_key_write(path, k);
    return rc == 0 ? 0 : fail(why, rc, "cannot write '%.500s': %s", path, dfs_err_text(rc));
}

/* The file of a removed machine stays marked as such until it has joined again. */
static int renew_key_pair(const char *path, struct dfs_key *k, char why[JOIN_WHY_MAX])
{
    uint64_t removed_s = k->removed_s;

    dfs_key_init(k, MACHINE_NODE);
    k->removed_s = removed_s;
    return store(path, k, why);
}

/* The file lies in the master's directory.  With the log of its former membership, that master would stay removed. */
static int end_membership(const char *dir, char why[JOIN_WHY_MAX])
{
    int rc = state_dir_quarantine_log(dir);

    return rc == 0 ? 0 : fail(why, rc, "cannot quarantine the Raft log in '%.500s': %s", dir, dfs_err_text(rc));
}

static int read_cluster_of_data(struct bytes dir, void *cluster_id)
{
    char path[PATH_MAX];
    struct cluster_mark mark;

    snprintf(path, sizeof path, "%.*s", (int)dir.n, dir.p);
    if (!store_dir_read_cluster(path, &mark))
        return 0;
    memcpy(cluster_id, mark.id, UUID_BYTES + 1);
    return 1;
}

static int join(const struct join_request *r, struct join *j)
{
    int rc = dfs_key_read(r->path, j->key);
    bool is_new_file = rc == DFS_ENOTFOUND;

    if (r->can_run_master)
        (void)seed_dir_is_used(j->master_dir, j->cluster_id);
    if (j->cluster_id[0] == '\0')
        addr_list_each(bytes_str(r->data_dirs), read_cluster_of_data, j->cluster_id);
    if (rc == DFS_ENOTFOUND || rc == DFS_ECORRUPT)
        rc = renew_key_pair(r->path, j->key, j->why);
    else if (rc != 0)
        fail(j->why, rc, "cannot read '%.500s': %s", r->path, dfs_err_text(rc));
    if (rc == 0)
        rc = apply_for_grant(r, j);
    if (rc == 0 && j->grant.removed_s != 0) { /* that key pair never gets in again */
        j->key->removed_s = j->grant.removed_s;
        rc = end_membership(j->master_dir, j->why);
        if (rc == 0)
            rc = renew_key_pair(r->path, j->key, j->why);
        if (rc == 0)
            rc = apply_for_grant(r, j);
    }
    if (rc == DFS_EDENIED && is_new_file)
        (void)disk_unlink(r->path); /* a file without a cluster key changes no start */
    if (rc != 0)
        return rc;
    grant_apply(&j->grant, j->key);
    j->key->token_id = j->token.id;
    return store(r->path, j->key, j->why);
}

int machine_join(const struct join_request *r, struct dfs_key *out, char why[JOIN_WHY_MAX])
{
    struct join j = {.data_dirs = r->data_dirs, .key = out, .why = why};
    char copy[PATH_MAX];
    int rc = join_token_parse(r->token, &j.token);

    if (rc != 0)
        return fail(why, rc, "that is not a token, which has the form " TOKEN_PREFIX "SECRET@HOST; `dfs token new` creates one");
    snprintf(copy, sizeof copy, "%s", r->path);
    j.master_dir = dirname(copy);
    rc = open_client(JOIN_CALL_MS, &j.client, why);
    if (rc == 0)
        rc = join(r, &j);
    sync_client_free(j.client);
    sodium_memzero(&j, sizeof j);
    return rc;
}

/* ---- fetching ---- */

struct asked {
    struct fetch *fetch;
    struct addr at;
    int status; /* of a complete response, or 0 */
    char body[GRANT_BYTES_MAX];
    size_t body_bytes;
    const struct known_master *sender; /* of a genuine grant that is newer than the file; else NULL */
    struct grant grant;
};

struct fetch {
    struct sync_wait responses;
    bool is_hasty;
    uint8_t challenge[GRANT_CHALLENGE_BYTES];
    uint32_t count, pending;
    struct asked asked[ASKED_MAX];
};

static int add_master(struct bytes address, void *arg)
{
    struct fetch *f = arg;
    struct addr at;

    if (f->count == ASKED_MAX || resolve(address, &at) != 0)
        return 0;
    for (const struct asked *a = f->asked; a < f->asked + f->count; a++)
        if (a->at.port == at.port && addr_same_host(a->at.host, at.host))
            return 0;
    f->asked[f->count].fetch = f;
    f->asked[f->count++].at = at;
    return 0;
}

static int on_body(void *arg, struct http_call *, struct bytes in)
{
    struct asked *a = arg;

    if (in.n > sizeof a->body - a->body_bytes)
        return DFS_ETOOBIG;
    memcpy(a->body + a->body_bytes, in.p, in.n);
    a->body_bytes += in.n;
    return 0;
}

static void on_done(void *arg, struct http_call *, int rc, int status)
{
    struct asked *a = arg;
    struct fetch *f = a->fetch;

    a->status = rc == 0 ? status : 0;
    f->is_hasty &= a->status != 200; /* every master must get the chance to contradict a grant */
    if ((--f->pending == 0 || (f->is_hasty && a->status == 204)) && !f->responses.is_done)
        sync_finish(&f->responses, 0);
}

static int ask_all(struct fetch *f, const struct dfs_key *k, char why[JOIN_WHY_MAX])
{
    static const struct http_call_ops ops = {.on_body = on_body, .on_done = on_done};
    char target[256], machine[2 * MACHINE_KEY_BYTES + 1], challenge[2 * GRANT_CHALLENGE_BYTES + 1];
    struct sync_client *client;
    int rc = open_client(FETCH_MS, &client, why);

    if (rc != 0)
        return rc;
    rand_bytes(f->challenge, sizeof f->challenge);
    snprintf(target, sizeof target, ROUTE_OF_GRANT "?machine=%s&challenge=%s&generation=%" PRIu64,
             sodium_bin2hex(machine, sizeof machine, k->public_key, MACHINE_KEY_BYTES),
             sodium_bin2hex(challenge, sizeof challenge, f->challenge, sizeof f->challenge), k->shared.generation);
    for (struct asked *a = f->asked; a < f->asked + f->count; a++) {
        const struct http_call_request request = {
            .addr = &a->at, .method = HTTP_POST, .target = bytes_str(target), .deadline_ms = FETCH_MS, .ops = &ops, .arg = a};

        f->pending += http_call_start(sync_client_objects(client)->http, &request, NULL) == 0;
    }
    if (f->pending != 0)
        sync_await(client, &f->responses, 0);
    sync_client_free(client);
    return 0;
}

/* A master that was stolen and removed can still make a grant for a machine that was away.  The others then contradict it. */
static bool contradicts(const struct asked *other, const struct asked *newest)
{
    const struct shared_secrets *a = &other->grant.shared, *b = &newest->grant.shared;

    if (a->generation == b->generation)
        return sodium_memcmp(&a->keys, &b->keys, sizeof a->keys) != 0 || memcmp(a->masters, b->masters, sizeof a->masters) != 0;
    return shared_secrets_master(a, newest->sender->public_key) == NULL;
}

static int explain_lack(const struct fetch *f, char why[JOIN_WHY_MAX])
{
    int rc = DFS_EUNAVAILABLE;

    for (const struct asked *a = f->asked; a < f->asked + f->count; a++) {
        if (a->status == 204)
            return fail(why, DFS_EAGAIN, "the masters have no later key");
        if (a->status == 403 || a->status == 200)
            rc = DFS_EDENIED;
    }
    return fail(why, rc, "%s",
                rc == DFS_EDENIED ? "no master that this machine knows has it in its list: it needs a token (`dfs token new`)"
                                  : "no master responds");
}

static int take_newest(struct fetch *f, struct dfs_key *k, char why[JOIN_WHY_MAX])
{
    const struct asked *newest = NULL;

    for (struct asked *a = f->asked; a < f->asked + f->count; a++) {
        if (a->status != 200 || grant_unbox(bytes_of(a->body, a->body_bytes), f->challenge, k, &a->sender, &a->grant) != 0 ||
            a->grant.shared.generation <= k->shared.generation)
            a->sender = NULL;
        else if (newest == NULL || a->grant.shared.generation > newest->grant.shared.generation)
            newest = a;
    }
    if (newest == NULL)
        return explain_lack(f, why);
    for (const struct asked *a = f->asked; a < f->asked + f->count; a++)
        if (a->sender != NULL && contradicts(a, newest))
            return fail(why, DFS_ECORRUPT, "the masters %s and %s disagree about the cluster key: stop the one that was removed",
                        a->sender->address, newest->sender->address);
    grant_apply(&newest->grant, k);
    return 0;
}

int machine_fetch(const struct fetch_request *r, struct dfs_key *k, char why[JOIN_WHY_MAX])
{
    struct fetch *f = calloc(1, sizeof *f);
    char list[MASTER_LIST_MAX];

    if (f == NULL)
        return fail(why, DFS_ENOMEM, "out of memory");
    f->is_hasty = r->is_hasty;
    for (uint32_t i = 0; i < k->shared.master_count; i++)
        add_master(bytes_str(k->shared.masters[i].address), f);
    addr_list_each(bytes_str(master_list_current(r->masters, list)), add_master, f);
    int rc = ask_all(f, k, why);

    if (rc == 0)
        rc = take_newest(f, k, why);
    sodium_memzero(f->asked, f->count * sizeof f->asked[0]);
    free(f);
    return rc;
}
