/* Probes peers in rounds.  A round resolves their names if needed, requests /healthz of all, and tries once more those that failed.
 * Any HTTP response counts as success: a peer reports its own faults. */
#include "volume/health/peers.h"

#include <stdio.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/health/peer_probe.h"
#include "net/health/peer_timing.h"
#include "net/http/http_client.h"
#include "net/sys/work.h"
#include "volume/health/sources.h"

#define EVERY_MS 3000u
#define ATTEMPTS 2u

struct peer_list {
    uint32_t id, count;
    char urls[PEER_PROBES_MAX][ADDR_TEXT_MAX];
};

struct peer {
    struct peer_probes *probes;
    struct addr addr;
    uint32_t attempts;
    int rc;
};

struct peer_probes {
    const struct health_sources *sources;
    struct http_client *client;
    struct loop_timer timer;
    struct work resolve;
    void (*on_news)(void *arg);
    void *arg;
    struct peer_list wanted, list; /* the leader's last; that of the current round */
    struct peer peers[PEER_PROBES_MAX];
    uint32_t pending; /* 0 between rounds */

    /* The result of the last complete round. */
    uint32_t probed_id, failed;
    char first_failure[ADDR_TEXT_MAX + 100];
};

static void end_round(struct peer_probes *p)
{
    uint32_t failed = 0;
    bool news;

    for (uint32_t i = 0; i < p->list.count; i++)
        if (p->peers[i].rc != 0 && failed++ == 0)
            snprintf(p->first_failure, sizeof p->first_failure, "%s (%s)", p->list.urls[i],
                     p->peers[i].rc == DFS_ENOTFOUND ? "its name does not resolve" : dfs_err_text(p->peers[i].rc));
    news = failed != p->failed || p->list.id != p->probed_id;
    p->failed = failed;
    p->probed_id = p->list.id;
    if (p->wanted.id != p->list.id || p->list.count > 0)
        loop_timer_set(&p->timer, p->wanted.id != p->list.id ? 0 : EVERY_MS);
    if (news)
        p->on_news(p->arg);
}

static bool start_probe(struct peer *peer);

static void on_response(void *arg, struct http_call *call, int rc, int status)
{
    struct peer *peer = arg;

    (void)call;
    (void)status;
    peer->rc = rc;
    if (rc == DFS_ECANCELLED || (rc != 0 && peer->attempts < ATTEMPTS && start_probe(peer)))
        return;
    if (--peer->probes->pending == 0)
        end_round(peer->probes);
}

static bool start_probe(struct peer *peer)
{
    static const struct http_call_ops ops = {.on_done = on_response};
    struct http_call_request request = {.addr = &peer->addr,
                                        .method = HTTP_GET,
                                        .target = BYTES_LIT("/healthz?" PEER_PROBE_QUERY),
                                        .silence_ms = PEER_PROBE_MS,
                                        .ops = &ops,
                                        .arg = peer};

    peer->attempts++;
    peer->rc = http_call_start(peer->probes->client, &request, NULL);
    return peer->rc == 0;
}

static void probe_all(struct work *w)
{
    struct peer_probes *p = CONTAINER_OF(w, struct peer_probes, resolve);

    if (atomic_load(&p->sources->node->stopping))
        return;
    p->pending = 0;
    for (struct peer *peer = p->peers; peer < p->peers + p->list.count; peer++) {
        peer->attempts = 0;
        p->pending += peer->rc == 0 && start_probe(peer);
    }
    if (p->pending == 0)
        end_round(p);
}

static void resolve_all(struct work *w)
{
    struct peer_probes *p = CONTAINER_OF(w, struct peer_probes, resolve);

    for (uint32_t i = 0; i < p->list.count && !atomic_load(&p->sources->node->stopping); i++) {
        struct peer *peer = &p->peers[i];

        peer->probes = p;
        peer->rc = addr_parse(bytes_str(p->list.urls[i]), &peer->addr) == 0 && addr_look_up(&peer->addr) == 0 ? 0 : DFS_ENOTFOUND;
    }
}

static void begin_round(void *arg)
{
    struct peer_probes *p = arg;

    if (p->wanted.id == p->list.id && p->failed == 0) {
        probe_all(&p->resolve);
        return;
    }
    p->list = p->wanted;
    p->pending = 1;
    p->resolve = (struct work){.loop = p->sources->control, .run = resolve_all, .done = probe_all};
    work_submit(p->sources->data->pool, &p->resolve);
}

void peer_probes_set(struct peer_probes *p, uint32_t list_id, char *const *urls, size_t count)
{
    if (list_id == p->wanted.id)
        return;
    p->wanted.id = list_id;
    p->wanted.count = (uint32_t)min_u64(count, PEER_PROBES_MAX);
    for (uint32_t i = 0; i < p->wanted.count; i++)
        snprintf(p->wanted.urls[i], ADDR_TEXT_MAX, "%s", urls[i]);
    if (p->pending == 0)
        loop_timer_set(&p->timer, 0);
}

uint32_t peer_probes_check(const struct peer_probes *p, struct findings *out)
{
    struct finding f = finding_of(FINDING_UNREACHABLE, SEVERITY_AT_RISK, p->sources->node->self_url);

    if (p->failed == 0)
        return p->probed_id;
    finding_say(f.what, "%s cannot reach the volume server %s: writes that need a replica on both fail.", f.server,
                p->first_failure);
    if (p->failed > 1)
        finding_say(f.what, "%s unreachable from it, too.", phrase_count(p->failed - 1, "more server is", "more servers are").text);
    finding_say(f.advice, "Volume servers must reach each other at their HTTP and gRPC ports. Check routes, firewalls and -ip.");
    findings_add(out, &f);
    return p->probed_id;
}

int peer_probes_new(const struct health_sources *s, void (*on_news)(void *arg), void *arg, struct peer_probes **out)
{
    struct peer_probes *p = calloc(1, sizeof *p);
    struct http_client_options o;

    http_client_options_init(&o);
    o.loop = s->control;
    if (p == NULL || http_client_new(&o, &p->client) != 0) {
        free(p);
        return DFS_ENOMEM;
    }
    p->sources = s;
    p->on_news = on_news;
    p->arg = arg;
    p->wanted.id = p->list.id = p->probed_id = PEER_LIST_EMPTY;
    loop_timer_init(&p->timer, s->control, begin_round, p);
    *out = p;
    return 0;
}

void peer_probes_free(struct peer_probes *p)
{
    if (p == NULL)
        return;
    http_client_free(p->client);
    loop_timer_release(&p->timer);
    free(p);
}
