/* Surveys the peers in rounds, while another thread shows this founder's state. */
#include "cli/machine/first_contact.h"

#include <pthread.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>

#include "cli/daemon/daemon.h"
#include "cli/daemon/notify.h"
#include "cli/daemon/waiting_master.h"
#include "cli/machine/key_client.h"
#include "master/raft/member_list.h"
#include "needle/err.h"
#include "net/client/master_lists.h"
#include "net/client/master_survey.h"
#include "net/health/findings_format.h"
#include "net/health/own_name.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"

#define LIMIT_MS     3600000u
#define ROUND_MS     200u
#define SURVEY_MS    1000u
/* How long a founder is quiet before it logs a new reason, and how long -found waits for more peers than it needs. */
#define PATIENCE_MS  3000u
#define LOG_AGAIN_MS 60000u

#define KEY_TEXT_BYTES (2 * MACHINE_KEY_BYTES + 1)
#define TOKEN_ADVICE   "run `dfs token new` on one of its nodes, and start this master with -join TOKEN"

struct contact {
    const struct config *config;
    struct dfs_key *key;
    struct addr self, leader;                 /* the latter is to generate the key */
    bool has_authority, leader_has_authority; /* from a restore */
    struct peer_list list;
    char others[MASTER_LIST_MAX];
    uint64_t began_ms;
    uint32_t most_founders; /* that have responded in one round */

    pthread_mutex_t lock; /* around the next three */
    uint64_t grown_ms;    /* when it began, or most_founders last rose; `dfs status` waits while further founders arrive */
    char leader_key[KEY_TEXT_BYTES];
    char trouble[FINDING_TEXT_MAX];
    char own_key[KEY_TEXT_BYTES];
};

/* What one survey has found. */
struct round {
    const struct surveyed *keyed, *open; /* running masters that require a key, and that do not */
    struct known_master founders[MACHINE_MASTERS_MAX];
    uint32_t count, agreeing; /* the latter expect the key from this master */
    char trouble[FINDING_TEXT_MAX];
};

/* ---- responding ---- */

static json_t *status_locked(const struct contact *t)
{
    return json_pack("{sbss s{sssssssbs[s]} s{sssIsssb}}", "IsLeader", false, "Leader", "", "Group", "Role", "seeking", "Health",
                     "down", "Trouble", t->trouble, "Starting", clock_mono_ms() < t->grown_ms + PATIENCE_MS, "Summary", t->trouble,
                     "FirstContact", "PublicKey", t->own_key, "Peers", (json_int_t)t->list.digest, "ExpectsKeyFrom", t->leader_key,
                     "HasAuthority", t->has_authority);
}

/* Commands read it like the report of any master without a leader. */
static void reply_health(struct http_req *r, struct contact *t)
{
    static struct findings all; /* the server has one loop */
    struct finding f = finding_of(FINDING_NO_LEADER, SEVERITY_AT_RISK, "");
    uint64_t now_s = clock_wall_s();
    struct bytes text;
    struct jsonw w;

    finding_say(f.what, "This master has not joined a cluster yet.");
    pthread_mutex_lock(&t->lock);
    finding_say(f.advice, "%s", t->trouble);
    pthread_mutex_unlock(&t->lock);
    f.since_s = now_s - (clock_mono_ms() - t->began_ms) / 1000;
    findings_clear(&all, now_s);
    findings_add(&all, &f);
    own_name_check(&all);
    findings_summarize(&all, "");
    jsonw_init(&w, false);
    jsonw_object(&w);
    findings_json(&all, now_s, &w);
    jsonw_object_end(&w);
    if (jsonw_done(&w, &text) == 0)
        http_reply_json_text(r, 200, text);
    else
        http_reply_error(r, 503, "out of memory");
    jsonw_release(&w);
}

static void on_request(struct http_req *r)
{
    struct contact *t = r->server_arg;
    bool is_status = bytes_eq(r->head.path, BYTES_LIT("/cluster/status"));

    http_req_close_after(r); /* the next request may find the master */
    if (bytes_eq(r->head.path, BYTES_LIT("/cluster/health"))) {
        reply_health(r, t);
        return;
    }
    pthread_mutex_lock(&t->lock);
    json_t *document = is_status ? status_locked(t) : json_pack("{ss}", "error", t->trouble);

    pthread_mutex_unlock(&t->lock);
    char *text = json_dumps(document, JSON_COMPACT);

    if (text != NULL)
        http_reply_json_text(r, is_status || bytes_eq(r->head.path, BYTES_LIT("/healthz")) ? 200 : 503, bytes_str(text));
    else
        http_reply_error(r, 503, "out of memory");
    free(text);
    json_decref(document);
}

/* ---- one round ---- */

static bool is_lower(const struct peer_list *l, const struct addr *a, const struct addr *b)
{
    for (const struct addr *x = l->all; x < l->all + l->count && !master_addr_equal(x, b); x++)
        if (master_addr_equal(x, a))
            return true;
    return false;
}

/* The choice never goes back, because a founder that no longer responds may have generated the key. */
static void consider_leader(struct contact *t, const struct surveyed *m, bool has_authority)
{
    struct addr listed; /* m->at is resolved, and so differs from a name in the list */

    if (addr_parse(bytes_str(m->name), &listed) != 0 ||
        (has_authority != t->leader_has_authority ? !has_authority : !is_lower(&t->list, &listed, &t->leader)))
        return;
    t->leader = listed;
    t->leader_has_authority = has_authority;
}

bool founder_offer_read(const json_t *status, struct founder_offer *out)
{
    const json_t *contact = json_object_get(status, "FirstContact");
    const char *key = survey_text(contact, "PublicKey");

    out->peers = json_integer_value(json_object_get(contact, "Peers"));
    out->expects_key_from = survey_text(contact, "ExpectsKeyFrom");
    out->has_authority = json_is_true(json_object_get(contact, "HasAuthority"));
    return strlen(key) == KEY_TEXT_BYTES - 1 &&
           sodium_hex2bin(out->public_key, MACHINE_KEY_BYTES, key, strlen(key), NULL, NULL, NULL) == 0;
}

static void take_response(struct contact *t, const struct surveyed *m, struct round *r)
{
    struct founder_offer offer;
    struct known_master *founder = &r->founders[r->count];

    if (m->is_denied || json_is_true(json_object_get(m->status, "RequiresKey"))) {
        r->keyed = m;
    } else if (json_object_get(m->status, "FirstContact") == NULL && m->group != NULL) {
        r->open = m;
    } else if (!founder_offer_read(m->status, &offer)) {
        finding_say(r->trouble, "Waiting for %s: %s.", m->name, m->error != NULL ? m->error : "it is not a master of dfs");
    } else if (offer.peers != t->list.digest) {
        finding_say(r->trouble, "%s has a different list of peers: give every master the same -master.peers.", m->name);
    } else {
        memcpy(founder->address, m->name, sizeof founder->address);
        memcpy(founder->public_key, offer.public_key, sizeof founder->public_key);
        r->count++;
        r->agreeing += strcmp(offer.expects_key_from, t->own_key) == 0;
        consider_leader(t, m, offer.has_authority);
    }
}

static struct known_master *master_at(struct shared_secrets *s, const char *address)
{
    for (struct known_master *m = s->masters; m < s->masters + s->master_count; m++)
        if (strcmp(m->address, address) == 0)
            return m;
    return NULL;
}

/* Founders that no longer respond stay in the file, because they may be starting their masters. */
static int store_founders(struct contact *t, const struct round *r)
{
    struct shared_secrets *s = &t->key->shared;
    bool has_news = false;

    for (const struct known_master *f = r->founders; f < r->founders + r->count; f++) {
        struct known_master *known = master_at(s, f->address);

        if (known == NULL && s->master_count < MACHINE_MASTERS_MAX)
            known = &s->masters[s->master_count++];
        if (known != NULL && memcmp(known->public_key, f->public_key, MACHINE_KEY_BYTES) != 0) {
            *known = *f;
            has_news = true;
        }
    }
    return has_news ? dfs_key_write(dfs_key_path(), t->key) : 0;
}

static void publish(struct contact *t, const struct round *r)
{
    const char *trouble = r->trouble;
    char leader[ADDR_TEXT_MAX];

    addr_format(&t->leader, leader);
    const struct known_master *known = master_at(&t->key->shared, leader);

    pthread_mutex_lock(&t->lock);
    if (r->count > t->most_founders) {
        t->most_founders = r->count;
        t->grown_ms = clock_mono_ms();
    }
    snprintf(t->trouble, sizeof t->trouble, "%s", trouble[0] != '\0' ? trouble : "The masters are making first contact.");
    if (known != NULL)
        sodium_bin2hex(t->leader_key, sizeof t->leader_key, known->public_key, MACHINE_KEY_BYTES);
    pthread_mutex_unlock(&t->lock);
}

static bool may_generate(const struct contact *t, const struct round *r)
{
    uint32_t needed = t->config->master.found;

    if (needed == 0 || clock_mono_ms() < t->began_ms + PATIENCE_MS)
        needed = t->list.count;
    return master_addr_equal(&t->leader, &t->self) && r->agreeing == r->count && r->count + 1 >= needed;
}

static int generate(struct contact *t, const struct round *r)
{
    struct shared_secrets *s = &t->key->shared;

    dfs_key_generate(t->key);
    memcpy(s->masters, r->founders, sizeof s->masters);
    addr_format(&t->self, s->masters[r->count].address);
    memcpy(s->masters[r->count].public_key, t->key->public_key, MACHINE_KEY_BYTES);
    s->master_count = r->count + 1;
    return dfs_key_write(dfs_key_path(), t->key);
}

static int fetch_key(struct contact *t, const struct surveyed *keyed, struct round *r)
{
    char why[JOIN_WHY_MAX];
    int rc = t->key->shared.master_count > 0 ? machine_fetch(&(struct fetch_request){.masters = ""}, t->key, why) : DFS_EDENIED;

    if (rc == 0)
        return dfs_key_write(dfs_key_path(), t->key);
    if (rc == DFS_EDENIED) {
        log_error("master %s has a cluster that was founded without this machine, and first contact is over: " TOKEN_ADVICE,
                  keyed->name);
        return rc;
    }
    finding_say(r->trouble, "%s has a cluster, but this machine does not get its key: %s. If that lasts, " TOKEN_ADVICE ".",
                keyed->name, why);
    return DFS_EAGAIN;
}

static int decide(struct contact *t, struct round *r)
{
    if (r->keyed != NULL)
        return fetch_key(t, r->keyed, r);
    if (r->open != NULL) {
        log_info("master %s requires no cluster key, so this master generates none", r->open->name);
        t->key->shared.master_count = 0;
        return dfs_key_write(dfs_key_path(), t->key);
    }
    if (may_generate(t, r))
        return generate(t, r);
    if (r->trouble[0] != '\0')
        finding_say(r->trouble,
                    "A new cluster waits for all of -master.peers, because a missing master may hold an existing cluster. Only if "
                    "none does and you cannot start them, set -master.found=%u.",
                    t->list.count / 2 + 1);
    int rc = store_founders(t, r);

    return rc != 0 ? rc : DFS_EAGAIN;
}

/* DFS_EAGAIN if another must follow. */
static int take_round(struct contact *t)
{
    struct round r = {0};
    struct survey *s;
    int rc = survey_take(t->others, SURVEY_MS, &s);

    if (rc != 0)
        return rc;
    for (const struct surveyed *m = s->masters; m < s->masters + s->listed; m++)
        take_response(t, m, &r);
    rc = decide(t, &r);
    if (rc == DFS_EAGAIN)
        publish(t, &r);
    survey_free(s);
    return rc;
}

/* ---- all rounds ---- */

static int take_rounds(struct contact *t)
{
    char logged[FINDING_TEXT_MAX] = "";
    uint64_t logged_ms = t->began_ms;
    int rc;

    while ((rc = take_round(t)) == DFS_EAGAIN) {
        uint64_t now_ms = clock_mono_ms();

        if (daemon_is_told_to_stop())
            return DFS_ECANCELLED;
        if (now_ms >= t->began_ms + LIMIT_MS) {
            log_error("first contact has ended after an hour: start the founders again. %s", t->trouble);
            return DFS_EDENIED;
        }
        if (now_ms >= logged_ms + (strcmp(logged, t->trouble) != 0 ? PATIENCE_MS : LOG_AGAIN_MS)) {
            log_warning("%s", t->trouble);
            memcpy(logged, t->trouble, sizeof logged);
            logged_ms = now_ms;
        }
        if (now_ms >= t->began_ms + PATIENCE_MS) /* `systemctl start` must return, so that the operator can start the others */
            notify("READY=1\nWATCHDOG=1");
        clock_sleep_ms(ROUND_MS);
    }
    if (rc != 0 && rc != DFS_EDENIED)
        log_error("first contact has failed with '%s': %s", dfs_key_path(), dfs_err_text(rc));
    return rc;
}

static void name_others(struct contact *t)
{
    size_t n = 0;

    for (const struct addr *a = t->list.all; a < t->list.all + t->list.count; a++) {
        if (master_addr_equal(a, &t->self))
            continue;
        if (n > 0)
            t->others[n++] = ',';
        n += addr_format(a, t->others + n);
    }
}

static int meet_peers(struct contact *t)
{
    const struct http_handler handler = waiting_master_handler(on_request);
    struct http_server *server = NULL;
    struct loop *loop = NULL;
    int rc = loop_new("dfs-contact", &loop);

    sodium_bin2hex(t->own_key, sizeof t->own_key, t->key->public_key, MACHINE_KEY_BYTES);
    publish(t, &(struct round){0});
    if (rc == 0)
        rc = waiting_master_serve(&loop, t->config, &handler, t, &server);
    if (rc == 0)
        rc = loop_start(loop);
    if (rc == 0) {
        rc = take_rounds(t);
        loop_stop(loop);
        loop_join(loop);
    }
    http_server_free(server);
    loop_free(loop);
    return rc;
}

int first_contact(const struct config *c, const struct peer_list *peers, const struct addr *self, struct dfs_key *k)
{
    struct contact t = {.config = c,
                        .key = k,
                        .self = *self,
                        .leader = *self,
                        .list = *peers,
                        .began_ms = clock_mono_ms(),
                        .lock = PTHREAD_MUTEX_INITIALIZER};
    char id[KEYRING_ID_TEXT];

    t.grown_ms = t.began_ms;
    t.has_authority = t.leader_has_authority = k->shared.other_bytes != 0;
    name_others(&t);
    int rc = meet_peers(&t);

    if (rc == 0 && k->shared.keys.count != 0)
        log_info("founded a cluster with %s by first contact, which is now over. Its key is %s", t.others,
                 keyring_id_of(k->shared.keys.keys[0], id));
    return rc;
}
