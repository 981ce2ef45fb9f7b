/* Works in rounds.  A round resolves the names if needed, has the peers surveyed, and notes the verdicts. */
#include "volume/health/peers.h"

#include <stdio.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/name_cache.h"
#include "net/sys/cpu_shortage.h"
#include "net/sys/work.h"
#include "volume/health/sources.h"
#include "volume/sets/link_probes.h"
#include "volume/sets/sets_lifecycle.h"

#define EVERY_MS 3000u

struct peer_list {
    uint32_t id, count;
    struct surveyed_peer peers[PEER_PROBES_MAX];
};

struct peer_probes {
    const struct health_sources *sources;
    struct loop_timer timer;
    struct work resolve;
    void (*on_news)(void *arg);
    void *arg;
    struct peer_list wanted, list; /* the leader's last; that of the current round */
    bool is_in_round;

    /* The result of the last complete round. */
    uint32_t probed_id, failed;
    char failed_url[ADDR_TEXT_MAX]; /* of the first of them */
    int failed_rc;
};

static void end_round(void *arg)
{
    struct peer_probes *p = arg;
    uint32_t failed = 0;
    bool news;

    for (uint32_t i = 0; i < p->list.count; i++) {
        const char *url = p->list.peers[i].url;
        int rc = link_probes_verdict(sets_link_probes(p->sources->sets), url);

        if (rc != 0 && failed++ == 0) {
            snprintf(p->failed_url, sizeof p->failed_url, "%s", url);
            p->failed_rc = rc;
        }
    }
    p->is_in_round = false;
    news = failed != p->failed || p->list.id != p->probed_id;
    p->failed = failed;
    p->probed_id = p->list.id;
    if (p->wanted.id != p->list.id || p->list.count > 0)
        loop_timer_set(&p->timer, p->wanted.id != p->list.id ? 0 : EVERY_MS);
    if (news)
        p->on_news(p->arg);
}

static void probe_all(struct work *w)
{
    struct peer_probes *p = CONTAINER_OF(w, struct peer_probes, resolve);

    if (!atomic_load(&p->sources->node->stopping))
        link_probes_survey(sets_link_probes(p->sources->sets), p->list.peers, p->list.count, end_round, p);
}

static void resolve_all(struct work *w)
{
    struct peer_probes *p = CONTAINER_OF(w, struct peer_probes, resolve);

    for (uint32_t i = 0; i < p->list.count && !atomic_load(&p->sources->node->stopping); i++) {
        struct surveyed_peer *peer = &p->list.peers[i];

        if (addr_parse(bytes_str(peer->url), &peer->addr) != 0 || addr_look_up_briefly(&peer->addr) != 0)
            peer->addr.host[0] = '\0';
    }
}

static void begin_round(void *arg)
{
    struct peer_probes *p = arg;

    p->is_in_round = true;
    if (p->wanted.id == p->list.id && p->failed == 0) {
        probe_all(&p->resolve);
        return;
    }
    p->list = p->wanted;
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
        snprintf(p->wanted.peers[i].url, ADDR_TEXT_MAX, "%s", urls[i]);
    if (!p->is_in_round)
        loop_timer_set(&p->timer, 0);
}

uint32_t peer_probes_check(const struct peer_probes *p, struct findings *out)
{
    struct finding f = finding_of(FINDING_UNREACHABLE, SEVERITY_AT_RISK, p->sources->node->self_url);

    if (p->failed == 0)
        return p->probed_id;
    finding_say(f.what, "%s cannot reach the volume server %s (%s): writes that need a replica on both fail.", f.server,
                p->failed_url, link_probes_error_text(p->failed_rc));
    memcpy(f.peer, p->failed_url, sizeof f.peer);
    if (p->failed > 1)
        finding_say(f.what, "%s unreachable from it, too.", phrase_count(p->failed - 1, "more server is", "more servers are").text);
    else
        memcpy(f.origin, p->failed_url, sizeof f.origin);
    if (p->failed_rc == DFS_ETIMEOUT && cpu_shortage_is_acute())
        finding_say(f.advice, "%s is short of CPU time, which may be the cause. Give the nodes more, or lower the load.", f.server);
    else
        finding_say(f.advice,
                    "Volume servers must reach each other at their HTTP and gRPC ports. Check routes, firewalls and -ip.");
    findings_add(out, &f);
    return p->probed_id;
}

int peer_probes_new(const struct health_sources *s, void (*on_news)(void *arg), void *arg, struct peer_probes **out)
{
    struct peer_probes *p = calloc(1, sizeof *p);

    if (p == NULL)
        return DFS_ENOMEM;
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
    loop_timer_release(&p->timer);
    free(p);
}
