/* Questions and their tries; places that were seen. */
#include "net/client/master_client.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/address_forms.h"
#include "net/client/master_lists.h"
#include "net/client/master_start.h"
#include "net/client/peer_health.h"
#include "net/client/resolver.h"
#include "net/clock/cluster_clock.h"
#include "net/health/placement_error.h"
#include "net/health/quota_error.h"
#include "net/http/http_retry.h"
#include "net/local_peer.h"
#include "net/local_store.h"
#include "net/site.h"
#include "net/sys/backoff.h"
#include "net/sys/rand.h"
#include "net/text/ascii.h"
#include "net/tls/tls.h"
#include "net/version.h"
#include "net/wire_phrases.h"

#define PLACE_BUCKETS 1024u
#define HTTP_PORT     80
#define HTTPS_PORT    443
#define FORGET_MIN_MS 1000u
#define REFRESH_MS    10000u /* between the lookups in the background of a volume in use */
#define TURN_MS            1000u /* a lone reader stays so long at one of equal replicas, so a slow one costs only its share */
#define LIST_RETRY_MS      200u  /* a new list is tried again while some of its names do not resolve */
#define NAME_RETRY_MS      5000u /* and a name server is asked again for such a name */

#define SERVER_PAUSE ((struct backoff){.first_ms = MASTER_OUTAGE_MS, .limit_ms = 4 * MASTER_OUTAGE_MS})
#define VOLUME_PAUSE ((struct backoff){.first_ms = MASTER_OUTAGE_MS, .limit_ms = MASTER_OUTAGE_MS})

static_assert(MASTER_PLACES_MAX <= PEER_HEALTH_SORT_MAX, "all places of a volume can be sorted");

/* What is known of one volume, or being asked. */
struct places {
    struct places *next;
    struct master_client *client;
    uint32_t volume_id;
    uint32_t count;
    const struct addr *addrs[MASTER_PLACES_MAX];
    uint32_t turn;     /* their rotation, which keeps a reader at the replica that has read ahead for it */
    uint64_t turn_ends_ms;
    uint32_t far;      /* a bit for each of those that is in another site; 0 if this process has no site */
    uint32_t own;      /* the same for those on this machine */
    uint32_t offering; /* and for those that take range lists */
    uint64_t known_ms; /* when it was learnt; 0 = not known */
    uint64_t asked_ms; /* when the last lookup began */
    const struct addr *primaries[MASTER_PLACES_MAX]; /* of its last assign that has listed them */
    uint32_t primary_count, primary_turn;
    bool asking;
    struct master_lookup *waiters, *finishing; /* finishing: their response is here, and they are called one by one */
    struct master_question question;
};

struct master_client {
    struct master_client_options o;
    const struct addr *masters[MASTERS_MAX];
    uint32_t master_count;
    uint32_t current;
    uint32_t postponing;   /* a bit for each master whose last try has ended with "later" */
    const char *given;     /* the key of its list in master_lists.h */
    uint32_t list_version; /* of those lists, when all of its own had been resolved */
    uint64_t list_retry_ms;
    struct addr admin; /* its port is 0 if none is known */
    bool uses_admin_port, polls;
    uint64_t awaited_until_ms;  /* masters that all fail are asked again until then */
    uint64_t hopeless_until_ms; /* an outage is not waited out until then */
    struct resolver *resolver;
    struct places *places[PLACE_BUCKETS];
    struct peer_health health;
    const char *preferred_host; /* or NULL */
};

static struct places *places_find(struct master_client *m, uint32_t volume_id)
{
    struct places *p = m->places[volume_id % PLACE_BUCKETS];
    while (p != NULL && p->volume_id != volume_id)
        p = p->next;
    return p;
}

/* Finds or adds the volume.  NULL without memory. */
static struct places *places_get(struct master_client *m, uint32_t volume_id)
{
    struct places *p = places_find(m, volume_id);

    if (p != NULL)
        return p;
    p = calloc(1, sizeof *p);
    if (p == NULL)
        return NULL;
    p->client = m;
    p->volume_id = volume_id;
    p->next = m->places[volume_id % PLACE_BUCKETS];
    m->places[volume_id % PLACE_BUCKETS] = p;
    return p;
}

/* ---- the list of masters ---- */

struct master_parse {
    struct master_client *client;
    uint64_t since_ms; /* for resolver_get() */
    const struct addr *masters[MASTERS_MAX];
    uint32_t count;
    int rc; /* of the first entry that has failed, which is `bad` */
    struct bytes bad;
};

static int add_master(struct bytes entry, void *arg)
{
    struct master_parse *p = arg;
    struct addr *addr;
    int rc = p->count < MASTERS_MAX ? resolver_get(p->client->resolver, entry, ADDR_OF_MASTER, p->since_ms, &addr) : DFS_ETOOBIG;

    if (rc == 0) {
        p->masters[p->count++] = addr;
    } else if (p->rc == 0) {
        p->rc = rc;
        p->bad = entry;
    }
    return 0;
}

/* The master that was asked last stays the first to be asked, if the list still has it. */
static void use_masters(struct master_client *m, const struct master_parse *p)
{
    const struct addr *asked = m->masters[m->current];

    m->current = m->postponing = 0;
    m->master_count = p->count;
    for (uint32_t i = 0; i < p->count; i++) {
        m->masters[i] = p->masters[i];
        if (p->masters[i] == asked)
            m->current = i;
    }
}

static void refresh_masters(struct master_client *m)
{
    uint32_t version = master_lists_version();
    uint64_t now_ms = loop_now_ms(m->o.loop);

    if (version == m->list_version || now_ms < m->list_retry_ms)
        return;
    struct master_parse parse = {.client = m, .since_ms = now_ms - min_u64(now_ms, NAME_RETRY_MS)};
    char list[MASTER_LIST_MAX];

    addr_list_each(bytes_str(master_list_current(m->given, list)), add_master, &parse);
    if (parse.count != 0)
        use_masters(m, &parse);
    if (parse.rc == 0)
        m->list_version = version;
    else
        m->list_retry_ms = now_ms + LIST_RETRY_MS;
}

void master_client_set_given(struct master_client *m, const char *given)
{
    m->given = given;
    m->list_version = 0;
}

/* ---- questions ---- */

static int question_send(struct master_question *q);

/* Passes the master's reading to the cluster clock, if the response has one.  `Date` is no substitute: it lacks the expiry time, so
 * data would expire by a time that the master still doubts. */
static void take_time(const struct http_head *head)
{
    struct clock_reading reading;

    if (clock_reading_parse(http_header_get(head, CLOCK_HEADER), &reading))
        cluster_clock_hear(reading);
}

static void on_head(void *arg, struct http_call *, const struct http_head *head)
{
    struct master_question *q = arg;
    q->answer_n = 0;
    q->retry_after_ms = http_retry_after_ms(head);
    if (q->post != NULL && head->status == 200 && loop_now_ms(q->client->o.loop) - q->started_ms <= CLOCK_READING_AGE_MAX_MS)
        take_time(head);
}

static int on_body(void *arg, struct http_call *, struct bytes in)
{
    struct master_question *q = arg;
    if (in.n > q->answer_cap - q->answer_n)
        return DFS_ETOOBIG;
    memcpy(q->answer + q->answer_n, in.p, in.n);
    q->answer_n += in.n;
    return 0;
}

/* Whether the same question may find another answer a little later. */
static bool is_later(int status)
{
    return status == 429 || status == 502 || status == 503 || status == 504;
}

static bool reports_no_space(const struct master_question *q)
{
    struct assign_reply reply;

    return assign_reply_parse(bytes_of(q->answer, q->answer_n), &reply) == 0 &&
           placement_error_of(reply.error) == PLACEMENT_NO_SPACE;
}

static void next_master(struct master_question *q)
{
    struct master_client *m = q->client;
    if (m->current == q->master)
        m->current = (m->current + 1) % m->master_count;
    refresh_masters(m);
    q->master = m->current;
}

static bool wait_and_ask_again(struct master_question *q)
{
    uint64_t ms = backoff_ms((struct backoff){MASTER_WAIT_FIRST_MS, .limit_ms = MASTER_WAIT_MAX_MS}, q->waits + 1);
    uint64_t now = loop_now_ms(q->client->o.loop);
    if (q->no_wait || q->waits == MASTER_RETRIES)
        return false;
    if (q->retry_after_ms > ms)
        ms = q->retry_after_ms;
    if (now + ms > q->give_up_ms)
        return false;
    q->waits++;
    loop_timer_set(&q->again, ms);
    return true;
}

static bool poll_again(struct master_question *q)
{
    if (q->no_wait || loop_now_ms(q->client->o.loop) >= min_u64(q->give_up_ms, q->started_ms + MASTER_POLL_TOTAL_MS))
        return false;
    loop_timer_set(&q->again, MASTER_POLL_MS);
    return true;
}

static void question_end(struct master_question *q, int rc, int status)
{
    loop_timer_release(&q->again);
    q->answered(q, rc, status);
}

static void on_again(void *arg)
{
    struct master_question *q = arg;
    int status = q->resolving_status, rc = status != 0 ? 0 : question_send(q);

    q->resolving_status = 0;
    if (rc != 0 || status != 0)
        question_end(q, rc, status);
}

/* -publicUrl may be a host or a URL, which has the port of its scheme as it has for a browser. */
static bool complete_public_url(const char *url, char out[ADDR_TEXT_MAX])
{
    bool uses_tls = tls_use_towards(ADDR_OF_VOLUME_SERVER) != TLS_NEVER;

    if (!uses_tls && address_list_has_https(url))
        return false;
    return address_complete(bytes_str(url), uses_tls ? HTTPS_PORT : HTTP_PORT, out);
}

/* The address of a volume server that a response names.  DFS_EAGAIN: call wait_for_names(). */
static int server_address(struct master_question *q, const char *url, struct addr **out)
{
    struct master_client *m = q->client;
    char complete[ADDR_TEXT_MAX];

    if (m->o.use_public_url && complete_public_url(url, complete))
        url = complete;
    int rc = resolver_get(m->resolver, bytes_str(url), ADDR_OF_VOLUME_SERVER, q->started_ms, out);

    return rc == DFS_EAGAIN && loop_now_ms(m->o.loop) >= q->give_up_ms ? DFS_ETIMEOUT : rc;
}

/* Has answered() called again with the same response. */
static void wait_for_names(struct master_question *q, int status)
{
    q->resolving_status = status;
    loop_timer_set(&q->again, RESOLVER_POLL_MS);
}

static bool is_urgent(const struct master_question *q)
{
    return q->post != NULL && q->post->is_urgent;
}

static uint32_t try_ms(const struct master_question *q)
{
    const struct master_client *m = q->client;
    uint32_t rounds = q->silent / m->master_count;
    uint64_t part_ms = m->o.timeout_ms / MASTER_SILENT_PARTS;
    uint64_t first_ms = is_urgent(q) ? MASTER_URGENT_SILENT_MS : max_u64(part_ms, MASTER_SILENT_MS);
    uint64_t ms = first_ms << (rounds < 32 ? rounds : 32);

    return master_client_has_group(m) && ms < m->o.timeout_ms ? (uint32_t)ms : m->o.timeout_ms;
}

/* 0: the question goes on; else what it ends with. */
static int ask_another(struct master_question *q, int rc)
{
    struct master_client *m = q->client;
    uint64_t now_ms = loop_now_ms(m->o.loop);

    next_master(q);
    if (now_ms >= q->give_up_ms)
        return rc;
    if (rc == DFS_ETIMEOUT && try_ms(q) < m->o.timeout_ms) {
        q->silent++;
        q->unanswered = 0;
        return question_send(q);
    }
    if (++q->unanswered < m->master_count)
        return question_send(q);
    q->unanswered = 0;
    bool may_return = (master_client_has_group(m) && now_ms < m->awaited_until_ms) ||
                      ((rc == DFS_EUNAVAILABLE || rc == DFS_ECLOSED) && masters_may_reopen());

    return may_return && wait_and_ask_again(q) ? 0 : rc;
}

/* The wrong key may be that master's.  So a rejection is final only when each master has had a try, and none of them has asked for
 * patience, as they do while they elect another leader.  If all others were slow, they get one more try.  Returns whether the
 * question goes on. */
static bool ask_after_rejection(struct master_question *q)
{
    struct master_client *m = q->client;

    if (q->post != NULL && m->admin.port != 0) {
        m->uses_admin_port = !q->is_to_admin_port;
        if (m->uses_admin_port)
            return question_send(q) == 0;
    }
    q->unanswered = 0;
    next_master(q);
    bool are_others_slow = q->silent != 0 && q->silent == m->master_count - 1 && q->sends < 2 * m->master_count;

    if (q->sends >= m->master_count && m->postponing == 0 && !are_others_slow)
        return false;
    return loop_now_ms(m->o.loop) < q->give_up_ms && question_send(q) == 0;
}

static void on_done(void *arg, struct http_call *, int rc, int status)
{
    struct master_question *q = arg;
    struct master_client *m = q->client;
    q->call = NULL;
    if (q->is_cancelled)
        return;
    if (rc == 0)
        m->awaited_until_ms = loop_now_ms(m->o.loop) + MASTER_OUTAGE_MS;
    m->postponing &= ~(1u << q->master);
    if (rc == 0 && is_later(status) && q->master < m->master_count)
        m->postponing |= 1u << q->master;
    if (rc == DFS_ECANCELLED || rc == DFS_ETOOBIG) {
        question_end(q, rc, status);
    } else if (rc != 0) {
        rc = ask_another(q, rc);
        if (rc != 0)
            question_end(q, rc, 0);
    } else if (status == 404 && q->post != NULL && ++q->unanswered < m->master_count) {
        next_master(q);
        rc = question_send(q);
        if (rc != 0)
            question_end(q, rc, 0);
    } else if (status == 401) {
        if (!ask_after_rejection(q) && !(masters_may_admit_soon() && wait_and_ask_again(q)))
            question_end(q, 0, status);
    } else if (is_later(status) && !(q->ends_if_full && reports_no_space(q))) {
        q->unanswered = 0;
        masters_note_start();
        if (m->master_count > 1)
            next_master(q);
        if (!(m->polls && status == 503 ? poll_again(q) : wait_and_ask_again(q)))
            question_end(q, 0, status);
    } else {
        question_end(q, 0, status);
    }
}

static const struct http_call_ops question_ops = {on_head, on_body, on_done};

static int question_send(struct master_question *q)
{
    struct master_client *m = q->client;

    if (q->master >= m->master_count) /* the list has shrunk since */
        q->master = m->current;
    struct http_call_request req = {
        .addr = m->masters[q->master],
        .method = HTTP_GET,
        .target = bytes_str(q->target),
        .headers = BYTES_LIT(DFS_USER_AGENT_LINE),
        .silence_ms = is_urgent(q) ? 0 : try_ms(q),
        .deadline_ms = is_urgent(q) ? try_ms(q) : 0, /* its result is of no use later */
        .is_urgent = is_urgent(q),
        .is_query = q->post == NULL || q->post->is_query,
        .ops = &question_ops,
        .arg = q,
    };
    if (q->post != NULL) {
        req.method = HTTP_POST;
        req.headers = BYTES_LIT(DFS_USER_AGENT_LINE "Content-Type: application/x-www-form-urlencoded\r\n");
        req.body = &q->post->form;
        req.body_count = 1;
        req.body_is_form = true;
    }
    q->answer_n = 0;
    q->sends++;
    resolver_touch(m->resolver, req.addr);
    q->is_to_admin_port = q->post != NULL && m->uses_admin_port;
    if (q->is_to_admin_port)
        req.addr = &m->admin;
    return http_call_start(m->o.http, &req, &q->call);
}

static int question_start(struct master_client *m, struct master_question *q)
{
    refresh_masters(m);
    q->client = m;
    q->master = m->current;
    q->unanswered = q->silent = q->waits = q->sends = 0;
    q->retry_after_ms = 0;
    q->resolving_status = 0;
    q->is_cancelled = false;
    q->started_ms = loop_now_ms(m->o.loop);
    q->give_up_ms = q->started_ms + (is_urgent(q) ? MASTER_URGENT_MS : 3ull * m->o.timeout_ms);
    loop_timer_init(&q->again, m->o.loop, on_again, q);
    return question_send(q);
}

static void question_cancel(struct master_question *q)
{
    q->is_cancelled = true;
    loop_timer_release(&q->again);
    if (q->call != NULL)
        http_call_cancel(q->call);
}

/* Appends the site of this process to the target's query, if there is room. */
static void name_site(struct master_question *q)
{
    char *end = q->target + strlen(q->target);

    if (end + sizeof "&" SITE_PARAMETER "=" + 3 * strlen(site_name()) > q->target + sizeof q->target)
        return;
    end = stpcpy(end, "&" SITE_PARAMETER "=");
    for (const char *p = site_name(); *p != '\0'; p++)
        end = ascii_put_percent(end, *p);
    *end = '\0';
}

/* ---- other calls ---- */

static void on_call_answered(struct master_question *q, int rc, int status)
{
    struct master_call *c = CONTAINER_OF(q, struct master_call, question);

    if (rc != 0)
        snprintf(c->error, sizeof c->error, "no response from a master (%.150s): %s", q->client->o.masters, dfs_err_text(rc));
    c->done(c, rc, status, bytes_of(q->answer, q->answer_n));
}

int master_call_start(struct master_client *m, struct master_call *c)
{
    c->question = (struct master_question){
        .post = c,
        .no_wait = c->is_urgent,
        .answer = c->response,
        .answer_cap = c->response_cap,
        .answered = on_call_answered,
    };
    snprintf(c->question.target, sizeof c->question.target, "%s", c->path);
    return question_start(m, &c->question);
}

void master_call_cancel(struct master_call *c)
{
    question_cancel(&c->question);
}

void master_client_set_admin_port(struct master_client *m, const struct addr *admin)
{
    m->admin = *admin;
}

void master_client_set_polling(struct master_client *m)
{
    m->polls = true;
}

/* ---- assign ---- */

/* A server whose name is not resolved yet is left out until the next assign. */
static void take_primaries(struct master_client *m, const struct master_assign *a)
{
    struct bytes rest = bytes_str(a->reply.primaries);
    struct bytes url;
    struct addr *server;

    if (rest.n == 0 || m->o.use_public_url)
        return;
    struct places *p = places_get(m, a->reply.fid.volume_id);
    if (p == NULL)
        return;
    p->primary_count = 0;
    while (p->primary_count < MASTER_PLACES_MAX && bytes_split(&rest, ',', &url))
        if (resolver_get(m->resolver, url, ADDR_OF_VOLUME_SERVER, a->question.started_ms, &server) == 0)
            p->primaries[p->primary_count++] = server;
}

const struct addr *master_client_next_primary(struct master_client *m, uint32_t volume_id, const struct addr *assigned)
{
    struct places *p = places_find(m, volume_id);
    const struct addr *usable[MASTER_PLACES_MAX];
    uint32_t count = 0;

    if (p == NULL)
        return assigned;
    if (p->primary_turn == 0) /* or all clients would begin with the same server */
        p->primary_turn = rand_below(UINT16_MAX);
    p->primary_turn++;
    for (uint32_t i = 0; i < p->primary_count; i++) {
        const struct addr *server = p->primaries[(p->primary_turn + i) % p->primary_count];

        if (!peer_health_is_distrusted(&m->health, server, loop_now_ms(m->o.loop)))
            usable[count++] = server;
    }
    peer_health_sort_by_work(&m->health, usable, count);
    return count > 0 ? usable[count - 1] : assigned;
}

static void on_assigned(struct master_question *q, int rc, int status)
{
    struct master_assign *a = CONTAINER_OF(q, struct master_assign, question);
    struct master_client *m = q->client;

    a->resends = q->sends - 1;
    a->status = rc == 0 ? status : 0;
    if (rc != 0) {
        snprintf(a->reply.error, sizeof a->reply.error, "no response from a master (%.150s): %s", m->o.masters, dfs_err_text(rc));
        a->done(a, rc);
        return;
    }
    rc = assign_reply_parse(bytes_of(q->answer, q->answer_n), &a->reply);
    if (rc == 0 && a->reply.error[0] != '\0')
        rc = is_quota_error(a->reply.error) ? DFS_EDENIED : DFS_ENOSPC;
    else if (rc == 0 && (status < 200 || status > 299))
        rc = DFS_EPROTO;
    if (rc == 0) {
        const char *url = m->o.use_public_url ? a->reply.public_url : a->reply.url;
        struct addr *addr = NULL;

        take_primaries(m, a);
        rc = server_address(q, url, &addr);
        if (rc == DFS_EAGAIN) {
            wait_for_names(q, status);
            return;
        }
        a->addr = addr;
        if (rc != 0)
            snprintf(a->reply.error, sizeof a->reply.error, "cannot use the server's address '%.100s': %s", url,
                     dfs_err_text(rc));
    }
    a->done(a, rc);
}

bool master_client_has_silent_server(const struct master_client *m)
{
    return peer_health_has_silent(&m->health, loop_now_ms(m->o.loop));
}

int master_assign_start(struct master_client *m, struct master_assign *a)
{
    struct master_question *q = &a->question;
    int rc = DFS_ETOOBIG;
    a->reply.error[0] = '\0';
    q->answer = a->answer;
    q->answer_cap = sizeof a->answer;
    q->answered = on_assigned;
    q->no_wait = false;
    q->ends_if_full = a->ends_if_full;
    q->post = NULL;
    if (a->query.n + 13 < sizeof q->target) {
        memcpy(q->target, "/dir/assign?", 12);
        if (a->query.n > 0)
            memcpy(q->target + 12, a->query.p, a->query.n);
        q->target[12 + a->query.n] = '\0';
        /* The masters may not know yet that a server is silent, and would name it every time if it is the near one. */
        a->omits_site = site_is_set() && (a->is_repeated || master_client_has_silent_server(m));
        if (site_is_set() && !a->omits_site)
            name_site(q);
        rc = question_start(m, q);
    }
    if (rc != 0)
        snprintf(a->reply.error, sizeof a->reply.error, "cannot ask the master: %s", dfs_err_text(rc));
    return rc;
}

void master_assign_cancel(struct master_assign *a)
{
    question_cancel(&a->question);
}

/* ---- lookup ---- */

static bool places_fresh(const struct master_client *m, const struct places *p)
{
    return p != NULL && p->known_ms != 0 && loop_now_ms(m->o.loop) - p->known_ms < MASTER_CACHE_MS;
}

void master_client_mark_silent(struct master_client *m, const struct addr *server)
{
    peer_health_note_failure(&m->health, peer_key_of_server(server), SERVER_PAUSE, loop_now_ms(m->o.loop));
}

void master_client_probe(struct master_client *m, uint32_t volume_id, const struct addr *primary)
{
    const struct addr *replicas[MASTER_PLACES_MAX];

    if (master_client_places(m, volume_id, replicas) != 1)
        peer_health_probe(&m->health, m->o.http, primary);
}

void master_client_note_write(struct master_client *m, uint32_t volume_id, const struct addr *primary, int rc, int call_rc)
{
    if (rc == 0)
        peer_health_note_success(&m->health, peer_key_of_volume(volume_id));
    else
        peer_health_note_failure(&m->health, peer_key_of_volume(volume_id), VOLUME_PAUSE, loop_now_ms(m->o.loop));
    if (call_rc == DFS_ETIMEOUT || call_rc == DFS_EUNAVAILABLE)
        master_client_mark_silent(m, primary);
    if (call_rc == DFS_ETIMEOUT)
        master_client_probe(m, volume_id, primary);
}

bool master_client_avoids(struct master_client *m, uint32_t volume_id, const struct addr *primary)
{
    const struct addr *replicas[MASTER_PLACES_MAX];

    return peer_health_is_avoided(&m->health, peer_key_of_volume(volume_id), loop_now_ms(m->o.loop)) ||
           master_client_is_silent(m, primary) ||
           (master_client_places(m, volume_id, replicas) > 0 && master_client_is_silent(m, replicas[0]));
}

bool master_client_is_silent(const struct master_client *m, const struct addr *server)
{
    return server != NULL && peer_health_is_avoided(&m->health, peer_key_of_server(server), loop_now_ms(m->o.loop));
}

const struct addr *master_client_local_replica(struct master_client *m, uint32_t volume_id)
{
    struct local_store *store = local_store_get();
    const char *url = store != NULL ? store->url_for(store, volume_id) : NULL;
    struct addr *server;

    if (url == NULL || resolver_get(m->resolver, bytes_str(url), ADDR_OF_VOLUME_SERVER, 0, &server) != 0)
        return NULL;
    return master_client_is_silent(m, server) ? NULL : server;
}

/* The last place is tried first.  A lookup from the time when the local replica was stale does not list it. */
static uint32_t put_local_last(const struct places *p, const struct addr *out[MASTER_PLACES_MAX])
{
    const struct addr *local = master_client_local_replica(p->client, p->volume_id);
    uint32_t count = 0;

    for (uint32_t i = 0; i < p->count; i++)
        if (out[i] != local)
            out[count++] = out[i];
    if (local != NULL && count < MASTER_PLACES_MAX)
        out[count++] = local;
    return count;
}

/* 0 if the server is not among the places. */
static uint32_t bit_of(const struct places *p, const struct addr *server)
{
    for (uint32_t i = 0; i < p->count; i++)
        if (p->addrs[i] == server)
            return 1u << i;
    return 0;
}

static bool is_far(const struct places *p, const struct addr *server)
{
    return (p->far & bit_of(p, server)) != 0;
}

/* The sort by work keeps the order of equals, so a reader with few requests spares the link, and a busy one uses all replicas. */
static void put_own_machine_last(const struct places *p, const struct addr **servers, uint32_t count)
{
    for (uint32_t i = count; p->own != 0 && i > 0; i--) {
        const struct addr *server = servers[i - 1];

        if ((p->own & bit_of(p, server)) != 0) {
            servers[i - 1] = servers[count - 1];
            servers[count - 1] = server;
            return;
        }
    }
}

static void sort_by_site(const struct places *p, const struct addr **servers, uint32_t count)
{
    struct master_client *m = p->client;
    const struct addr *local = master_client_local_replica(m, p->volume_id);
    uint32_t near = 0;

    for (uint32_t i = 0; i < count; i++)
        if (servers[i] == local || !is_far(p, servers[i]))
            near |= 1u << i;
    peer_health_sort_by_site(&m->health, servers, count, near, loop_now_ms(m->o.loop));
}

static void put_preferred_host_last(const struct master_client *m, const struct addr **servers, uint32_t count)
{
    for (uint32_t i = count; m->preferred_host != NULL && i > 0; i--) {
        const struct addr *server = servers[i - 1];

        if (strcmp(addr_name(server), m->preferred_host) == 0) {
            memmove(&servers[i - 1], &servers[i], (count - i) * sizeof *servers);
            servers[count - 1] = server;
            return;
        }
    }
}

void master_client_prefer_host(struct master_client *m, const char *host)
{
    m->preferred_host = host;
}

static bool was_silent_since(const struct places *p, const struct addr *server, uint64_t since_ms)
{
    return peer_health_is_avoided(&p->client->health, peer_key_of_server(server), since_ms);
}

/* Moves the servers that have been silent since that time to the front, behind the first `ahead`.  Returns where they end. */
static uint32_t put_silent_first(const struct places *p, const struct addr **servers, uint32_t ahead, uint64_t since_ms)
{
    for (uint32_t i = ahead; i < p->count; i++) {
        const struct addr *server = servers[i];

        if (was_silent_since(p, server, since_ms)) {
            servers[i] = servers[ahead];
            servers[ahead++] = server;
        }
    }
    return ahead;
}

static uint32_t order_places(struct places *p, const struct addr *out[MASTER_PLACES_MAX])
{
    uint64_t now_ms = loop_now_ms(p->client->o.loop);
    uint32_t silent;

    if (now_ms >= p->turn_ends_ms) {
        p->turn = p->turn_ends_ms == 0 ? rand_below(UINT16_MAX) : p->turn + 1;
        p->turn_ends_ms = now_ms + TURN_MS;
    }
    for (uint32_t i = 0; i < p->count; i++)
        out[i] = p->addrs[(p->turn + i) % p->count];
    silent = put_silent_first(p, out, 0, now_ms);
    silent = put_silent_first(p, out, silent, p->known_ms); /* these may have left the replica set meanwhile */
    put_own_machine_last(p, out + silent, p->count - silent);
    peer_health_sort_by_work(&p->client->health, out + silent, p->count - silent);
    put_preferred_host_last(p->client, out + silent, p->count - silent);

    uint32_t count = put_local_last(p, out);

    if (p->far != 0)
        sort_by_site(p, out + silent, count - silent);
    return count;
}

static int places_ask(struct places *p);

/* Asks again if all replicas are far, because a near one may have returned, or if the silence of one has run out.  Nobody waits
 * for this lookup, and what is known stays in use if it fails. */
static void refresh_if_due(struct places *p)
{
    bool is_due = (uint32_t)__builtin_popcount(p->far) == p->count;

    for (uint32_t i = 0; i < p->count; i++)
        is_due |= was_silent_since(p, p->addrs[i], p->known_ms) && !master_client_is_silent(p->client, p->addrs[i]);
    if (!is_due || p->asking || p->finishing != NULL || loop_now_ms(p->client->o.loop) < p->asked_ms + REFRESH_MS)
        return;
    p->question.no_wait = true;
    (void)places_ask(p);
}

uint32_t master_client_places(struct master_client *m, uint32_t volume_id, const struct addr *out[MASTER_PLACES_MAX])
{
    struct places *p = places_find(m, volume_id);

    if (!places_fresh(m, p))
        return 0;
    refresh_if_due(p);
    return order_places(p, out);
}

bool master_client_is_far(struct master_client *m, uint32_t volume_id, const struct addr *server)
{
    const struct places *p = places_find(m, volume_id);

    return p != NULL && is_far(p, server);
}

void master_client_note_list_offer(struct master_client *m, uint32_t volume_id, const struct addr *server, bool is_offered)
{
    struct places *p = places_find(m, volume_id);

    if (p != NULL)
        p->offering = is_offered ? p->offering | bit_of(p, server) : p->offering & ~bit_of(p, server);
}

bool master_client_has_list_offer(struct master_client *m, uint32_t volume_id, const struct addr *server)
{
    const struct places *p = places_find(m, volume_id);

    return p != NULL && (p->offering & bit_of(p, server)) != 0;
}

struct peer_health *master_client_health(struct master_client *m)
{
    return &m->health;
}

void master_client_forget(struct master_client *m, uint32_t volume_id)
{
    struct places *p = places_find(m, volume_id);
    if (p != NULL && p->known_ms != 0 && loop_now_ms(m->o.loop) - p->known_ms >= FORGET_MIN_MS)
        p->known_ms = 0;
}

/* DFS_EAGAIN: a name is being resolved. */
static int take_places(struct places *p, struct bytes body, bool *is_unknown, char error[ASSIGN_ERROR_MAX])
{
    json_t *root = json_loadb(body.p, body.n, 0, NULL), *locations = json_object_get(root, "locations"), *place;
    bool is_resolving = false;
    const char *text;
    size_t i;

    p->count = p->far = p->own = p->offering = 0;
    p->known_ms = 0;
    text = json_string_value(json_object_get(root, SITES_MEMBER));
    if (text != NULL)
        site_warn_unknown("volume server", bytes_str(text));
    json_array_foreach(locations, i, place) {
        json_int_t grpc_port = json_integer_value(json_object_get(place, "grpcPort"));
        struct addr *addr;

        text = json_string_value(json_object_get(place, p->client->o.use_public_url ? "publicUrl" : "url"));
        int rc = text != NULL && p->count < MASTER_PLACES_MAX ? server_address(&p->question, text, &addr) : DFS_EINVAL;
        is_resolving |= rc == DFS_EAGAIN;
        if (rc != 0)
            continue;
        if (grpc_port > 0 && grpc_port <= UINT16_MAX)
            addr->grpc_port = (uint16_t)grpc_port;
        if (site_is_set() && !site_is_near(json_string_value(json_object_get(place, "dataCenter"))))
            p->far |= 1u << p->count;
        if (json_array_size(locations) > 1 && server_is_local(addr))
            p->own |= 1u << p->count;
        p->addrs[p->count++] = addr;
    }
    if (p->count == 0) {
        text = json_string_value(json_object_get(root, "error"));
        *is_unknown = text != NULL && strstr(text, WIRE_NOT_FOUND) != NULL;
        snprintf(error, ASSIGN_ERROR_MAX, "volume %u: %.200s", p->volume_id,
                 text != NULL ? text : "the master names no usable location");
    }
    json_decref(root);
    return is_resolving ? DFS_EAGAIN : p->count > 0 ? 0 : DFS_ENOTFOUND;
}

static void places_end_asking(struct places *p)
{
    free(p->question.answer);
    p->question.answer = NULL;
    p->asking = false;
}

const char *master_wrong_port_text(int status, struct bytes body)
{
    if (bytes_contains(body, BYTES_LIT("<Error><Code>")))
        return "the address names an S3 endpoint, not a master, whose default port is 9333";
    if (status == 400 && bytes_contains(body, BYTES_LIT(WIRE_NOT_A_FILE_ID)))
        return "the address names a volume server, not a master, whose default port is 9333";
    return NULL;
}

static void on_looked_up(struct master_question *q, int rc, int status)
{
    struct places *p = CONTAINER_OF(q, struct places, question);
    char error[ASSIGN_ERROR_MAX] = "";
    bool is_unknown = false;

    if ((rc != 0 || status != 200) && p->waiters == NULL && p->known_ms != 0) {
        places_end_asking(p);
        return;
    }
    if (rc != 0) {
        snprintf(error, sizeof error, "no response from a master (%.150s): %s", p->client->o.masters, dfs_err_text(rc));
    } else if ((rc = take_places(p, bytes_of(q->answer, q->answer_n), &is_unknown, error)) == DFS_EAGAIN) {
        wait_for_names(q, status);
        return;
    }
    const char *wrong_port = rc == DFS_ENOTFOUND ? master_wrong_port_text(status, bytes_of(q->answer, q->answer_n)) : NULL;

    if (wrong_port != NULL)
        snprintf(error, sizeof error, "%s", wrong_port);
    places_end_asking(p);
    p->finishing = p->waiters;
    p->waiters = NULL;
    p->known_ms = rc == 0 ? loop_now_ms(p->client->o.loop) : 0;
    while (p->finishing != NULL) {
        struct master_lookup *l = p->finishing;
        p->finishing = l->next;
        l->count = rc == 0 ? order_places(p, l->places) : 0;
        l->is_unknown = is_unknown;
        l->is_wrong_port = wrong_port != NULL;
        if (rc != 0)
            memcpy(l->error, error, sizeof error);
        l->done(l, rc);
    }
}

static int places_ask(struct places *p)
{
    struct master_question *q = &p->question;
    int rc;

    q->answer = malloc(MASTER_LOOKUP_MAX);
    if (q->answer == NULL)
        return DFS_ENOMEM;
    q->answer_cap = MASTER_LOOKUP_MAX;
    q->answered = on_looked_up;
    snprintf(q->target, sizeof q->target, "/dir/lookup?volumeId=%u", p->volume_id);
    if (site_is_set() && !site_has_warned() && local_store_get() == NULL) /* its own volume server may not have joined yet */
        name_site(q);
    p->asked_ms = loop_now_ms(p->client->o.loop);
    p->asking = true;
    rc = question_start(p->client, q);
    if (rc != 0)
        places_end_asking(p);
    return rc;
}

int master_lookup_start(struct master_client *m, struct master_lookup *l)
{
    struct places *p = places_get(m, l->volume_id);
    int rc = 0;

    if (p == NULL) {
        snprintf(l->error, sizeof l->error, "%s", dfs_err_text(DFS_ENOMEM));
        return DFS_ENOMEM;
    }
    if (p->waiters == NULL)
        p->question.no_wait = l->no_wait;
    if (!p->asking)
        rc = places_ask(p);
    if (rc != 0) {
        snprintf(l->error, sizeof l->error, "cannot ask the master: %s", dfs_err_text(rc));
        return rc;
    }
    l->next = p->waiters;
    p->waiters = l;
    return 0;
}

static void unlink_lookup(struct master_lookup **list, const struct master_lookup *l)
{
    while (*list != NULL && *list != l)
        list = &(*list)->next;
    if (*list != NULL)
        *list = l->next;
}

void master_lookup_cancel(struct master_client *m, struct master_lookup *l)
{
    struct places *p = places_find(m, l->volume_id);

    unlink_lookup(&p->waiters, l);
    unlink_lookup(&p->finishing, l);
}

/* ---- the client ---- */

const struct addr *master_client_current(const struct master_client *m)
{
    return m->masters[m->current];
}

bool master_client_has_group(const struct master_client *m)
{
    return m->master_count > 1;
}

bool master_client_outage_may_end(struct master_client *m, uint64_t for_ms)
{
    uint64_t now_ms = loop_now_ms(m->o.loop);

    if (for_ms < MASTER_OUTAGE_MS && for_ms < m->o.timeout_ms && now_ms >= m->hopeless_until_ms)
        return true;
    m->hopeless_until_ms = now_ms + MASTER_OUTAGE_MS;
    return false;
}

int master_client_new(const struct master_client_options *o, struct master_client **out, char error[ASSIGN_ERROR_MAX])
{
    struct master_parse parse = {.since_ms = RESOLVER_BLOCK};
    char buffer[MASTER_LIST_MAX];
    const char *list = master_list_current(o->masters, buffer);
    int rc;
    struct master_client *m = calloc(1, sizeof *m);

    if (m == NULL) {
        snprintf(error, ASSIGN_ERROR_MAX, "%s", dfs_err_text(DFS_ENOMEM));
        return DFS_ENOMEM;
    }
    m->o = *o;
    m->given = o->masters;
    parse.client = m;
    rc = resolver_new(o->loop, o->http, &m->resolver);
    if (rc == 0)
        addr_list_each(bytes_str(list), add_master, &parse);
    if (rc == 0 && (list == o->masters || parse.count == 0)) /* a bad name in a learned list is not the operator's mistake */
        rc = parse.rc;
    if (rc == 0 && parse.count == 0)
        rc = DFS_EINVAL;
    if (rc == 0) {
        use_masters(m, &parse);
        *out = m;
        return 0;
    }
    snprintf(error, ASSIGN_ERROR_MAX, "cannot use master '%.*s': %s", BYTES_SHOWN(parse.bad, 100), dfs_err_text(rc));
    master_client_free(m);
    return rc;
}

void master_client_free(struct master_client *m)
{
    if (m == NULL)
        return;
    for (uint32_t i = 0; i < PLACE_BUCKETS; i++) {
        while (m->places[i] != NULL) {
            struct places *p = m->places[i];
            m->places[i] = p->next;
            loop_timer_release(&p->question.again);
            free(p->question.answer);
            free(p);
        }
    }
    resolver_free(m->resolver);
    free(m);
}
