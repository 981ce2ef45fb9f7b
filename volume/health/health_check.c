/* Runs the server's checks every second, and keeps the last list for other threads. */
#include "volume/health/health_check.h"

#include <stdlib.h>

#include "needle/err.h"
#include "net/health/advice.h"
#include "net/health/certificate.h"
#include "net/health/own_daemons.h"
#include "net/health/own_name.h"
#include "net/health/request_results.h"
#include "net/health/security.h"
#include "net/load/load_report.h"
#include "net/sys/clock.h"
#include "net/sys/cpu_shortage.h"
#include "volume/disks/disks.h"
#include "volume/engine/injected_bugs.h"
#include "volume/engine/store_tenants.h"
#include "volume/health/peers.h"
#include "volume/health/shard_findings.h"
#include "volume/health/sources.h"
#include "volume/health/volume_findings.h"
#include "volume/heartbeat/heartbeat.h"
#include "volume/heartbeat/known_masters.h"
#include "volume/heartbeat/saved_allowlist.h"
#include "volume/sets/sets.h"

#define EVERY_MS 1000u
/* The masters get a new kind of finding immediately, and new figures after this many rounds, unless space is short. */
#define REPORT_EVERY 5u
#define LOAD_BYTES_MAX (48u << 10) /* for all directories */

struct health_check {
    const struct health_sources *sources;
    struct loop_timer timer;
    uint32_t rounds;
    struct peer_probes *peers;
    uint32_t peer_list; /* whose probes `shown` covers */
    struct findings next;
    pthread_mutex_t lock; /* of these two; the control loop, which alone writes them, reads without it */
    struct findings shown;
    uint32_t unreadable;
    atomic_bool has_caught_up;
    struct dir_health dirs[STORE_LOCATIONS_MAX];
};

/* ---- a round ---- */

static void check_masters(const struct health_sources *s, struct findings *out)
{
    bool connected = heartbeat_connected(s->heartbeat);
    struct finding f = finding_of(connected ? FINDING_NO_LEADER : FINDING_NO_MASTER, SEVERITY_AT_RISK, s->node->self_url);

    if (connected && heartbeat_has_leader(s->heartbeat))
        return;
    finding_say(f.what, "%s %s, so it gets no new blobs.", s->node->self_url,
                connected ? "knows no leader" : "cannot reach any master");
    finding_say(f.advice, "Check this server's log, and check the masters: %s",
                advice_command("dfs status -master %s", s->node->o.masters).text);
    findings_add(out, &f);
}

static void check_given_masters(const struct health_sources *s, struct findings *out)
{
    const struct known_masters *known = heartbeat_known_masters(s->heartbeat);
    char list[MASTER_LIST_MAX];

    if (!heartbeat_has_leader(s->heartbeat) || (!known->file.is_unstored && !master_map_is_given_outdated(&known->map)))
        return;
    struct finding f = finding_of(FINDING_MASTERS, SEVERITY_FINE, s->node->self_url);

    finding_say(f.what, "%s is configured with an outdated list of masters, %s.", s->node->self_url, known->map.given);
    finding_say(f.what, "%s",
                known->file.is_unstored ? "It cannot store the current list, so it may not find them after a restart."
                                   : "It follows the current ones, but commands on that node do not.");
    finding_say(f.advice, "On that node, set the masters to %s in %s.", master_map_list(&known->map, list),
                master_list_origin(known->map.given));
    findings_add(out, &f);
}

/* This is a note, because no data is at risk.  master/sets/verdict.c recognizes it by its words. */
static void check_cpu(const struct health_sources *s, struct findings *out)
{
    uint32_t millicpus;

    if (!cpu_shortage_has_lasted(&millicpus))
        return;
    struct finding f = finding_of(FINDING_OTHER, SEVERITY_FINE, s->node->self_url);

    f.affects_clients = cpu_shortage_is_acute();
    if (millicpus != 0) {
        finding_say(f.what, "%s is short of CPU time: it uses all of the %g CPUs that it may use.", s->node->self_url,
                    millicpus / 1000.0);
        finding_say(f.advice, "Raise its CPU limit, add nodes, or lower the load.");
    } else {
        finding_say(f.what, "%s is short of CPU time: it waits for a CPU at least half of the time.", s->node->self_url);
        finding_say(f.advice, "Move other busy processes off its CPUs, or give it a larger share of them.");
    }
    finding_say(f.doing, "Its requests are slow, and it waits longer for other nodes.");
    findings_add(out, &f);
}

static void check_results(const struct health_sources *s, uint64_t now_s, struct findings *out)
{
    struct request_verdict verdict;

    if (request_results_judge(s->data->results, loop_now_ms(s->control), &verdict) && !INJECTED(BUG_STUCK_AFTER_CHANGE))
        request_verdict_report(&verdict, "volume server", s->node->self_url, now_s, out);
}

static void summarize(const struct volume_totals *t, struct findings *out)
{
    char text[FINDING_TEXT_MAX] = "";

    if (t->unreadable == 0)
        finding_say(text, "This server has %s%s in %s.", phrase_blobs(t->files).text,
                    t->has_gateway_data ? ", and data of the gateways," : "", phrase_count(t->volumes, "volume", "volumes").text);
    if (t->unreadable == 0 && t->sole_files > 0)
        finding_say(text, "It has the only replica of %s, written with replication 000.", phrase_blobs(t->sole_files).text);
    findings_summarize(out, text);
}

static void put_traffic(const struct health_sources *s, struct jsonw *w)
{
    struct traffic traffic = request_results_traffic(s->data->results);

    jsonw_put_object(w, "Traffic");
    for (enum traffic_count i = 0; i < TRAFFIC_COUNTS; i++)
        jsonw_put_u64(w, traffic_count_name(i), traffic.count[i]);
    jsonw_object_end(w);
}

static void put_load(const struct health_sources *s, struct jsonw *w)
{
    struct text_buffer load = {0};
    uint32_t count = store_location_count(s->store);

    for (uint32_t i = 0; i < count; i++)
        load_report_append(&load, store_tenant_load(s->store, i), loop_now_ms(s->control), LOAD_BYTES_MAX / count);
    if (!load.failed)
        jsonw_put_str(w, LOAD_REPORT_MEMBER, load.len != 0 ? load.data : "");
    text_release(&load);
}

static void report_to_masters(struct health_check *c, bool again)
{
    struct bytes json;
    struct jsonw w;

    jsonw_init(&w, false);
    jsonw_object(&w);
    findings_json(&c->shown, c->shown.made_s, &w);
    jsonw_put_u64(&w, "SentSecond", c->shown.made_s);
    put_traffic(c->sources, &w);
    put_load(c->sources, &w);
    disks_put_history(c->sources->disks, &w);
    own_daemons_json(&w);
    jsonw_object_end(&w);
    if (jsonw_done(&w, &json) == 0)
        heartbeat_send_findings(c->sources->heartbeat, json, c->peer_list, again);
    jsonw_release(&w);
}

/* Until the leader has confirmed a role, and the peers have been compared, a replica does not know what it has missed. */
static bool knows_its_roles(const struct health_sources *s)
{
    bool is_known = true;
    uint32_t *ids, count;

    if (store_loading(s->store) || !heartbeat_has_leader(s->heartbeat) || sets_list(s->sets, &ids, &count) != 0)
        return false;
    for (uint32_t i = 0; i < count && is_known; i++) {
        struct set_view view;

        sets_view(s->sets, ids[i], &view);
        is_known = view.role != SET_UNKNOWN && (view.role != SET_IN_SYNC || (view.leased && view.checked));
    }
    free(ids);
    return is_known;
}

bool health_check_has_caught_up(struct health_check *c)
{
    return c->has_caught_up;
}

static void on_timer(void *arg)
{
    struct health_check *c = arg;
    const struct health_sources *s = c->sources;
    uint64_t now_s = loop_wall_s(s->control);
    struct volume_totals totals;
    uint32_t peer_list;
    bool news;

    loop_timer_set(&c->timer, EVERY_MS);
    bool may_have_caught_up = !c->has_caught_up && knows_its_roles(s);
    findings_clear(&c->next, now_s);
    if (volumes_check(s, c->dirs, &totals, &c->next) != 0)
        return; /* the last list ages, and is reported as out of date */
    if (may_have_caught_up && c->next.of_kind[FINDING_STALE] == 0)
        c->has_caught_up = true;
    shards_check(s, c->dirs, &c->next);
    for (uint32_t i = 0; i < store_location_count(s->store); i++)
        dir_check(s, i, c->dirs, &c->next);
    journal_dir_check(s, &c->next);
    state_dirs_check(s, &c->next);
    check_masters(s, &c->next);
    check_given_masters(s, &c->next);
    check_cpu(s, &c->next);
    check_results(s, now_s, &c->next);
    peer_list = peer_probes_check(c->peers, &c->next);
    certificate_check(s->node->self_url, now_s, &c->next);
    security_check(s->node->self_url, &c->next);
    saved_allowlist_check(heartbeat_allowlist(s->heartbeat), s->node->self_url, &c->next);
    own_name_check(&c->next);
    findings_date(&c->next, &c->shown, now_s);
    summarize(&totals, &c->next);
    news = findings_differ(&c->next, &c->shown) || peer_list != c->peer_list;
    c->peer_list = peer_list;
    pthread_mutex_lock(&c->lock);
    findings_copy(&c->shown, &c->next);
    c->unreadable = totals.unreadable;
    pthread_mutex_unlock(&c->lock);
    news |= c->shown.of_kind[FINDING_SPACE] + c->shown.of_kind[FINDING_DISK_FULL] > 0;
    report_to_masters(c, news || ++c->rounds % REPORT_EVERY == 0);
}

static void on_peer_news(void *arg)
{
    struct health_check *c = arg;

    loop_timer_set(&c->timer, 0);
}

/* ---- for others ---- */

void health_check_set_peers(struct health_check *c, uint32_t list_id, char *const *urls, size_t count)
{
    peer_probes_set(c->peers, list_id, urls, count);
}

struct findings *health_check_findings(const struct health_sources *s)
{
    struct findings *copy = malloc(sizeof *copy);

    if (copy == NULL)
        return NULL;
    pthread_mutex_lock(&s->health_check->lock);
    findings_copy(copy, &s->health_check->shown);
    pthread_mutex_unlock(&s->health_check->lock);
    return copy;
}

void health_check_status(struct health_check *c, struct jsonw *w)
{
    pthread_mutex_lock(&c->lock);
    findings_json(&c->shown, clock_wall_s(), w);
    pthread_mutex_unlock(&c->lock);
}

void health_check_metrics(struct health_check *c, struct text_buffer *out)
{
    pthread_mutex_lock(&c->lock);
    findings_metrics(&c->shown, "volume", clock_wall_s(), out);
    metric_put_gauge(out, "dfs_volume_unreadable_volumes", "Volumes whose files are damaged or missing.", c->unreadable);
    pthread_mutex_unlock(&c->lock);
}

void health_check_brief(struct health_check *c, char out[FINDINGS_BRIEF_MAX])
{
    pthread_mutex_lock(&c->lock);
    findings_brief(&c->shown, out);
    pthread_mutex_unlock(&c->lock);
}

/* ---- lifecycle ---- */

int health_check_new(const struct health_sources *s, struct health_check **out)
{
    struct health_check *c = calloc(1, sizeof *c);

    if (c == NULL || peer_probes_new(s, on_peer_news, c, &c->peers) != 0) {
        free(c);
        return DFS_ENOMEM;
    }
    c->sources = s;
    findings_init(&c->shown, s->node->self_url, s->node->start_s);
    pthread_mutex_init(&c->lock, NULL);
    loop_timer_init(&c->timer, s->control, on_timer, c);
    *out = c;
    return 0;
}

void health_check_start(struct health_check *c)
{
    loop_timer_set(&c->timer, EVERY_MS / 5); /* most servers have their volumes and a master by then */
}

void health_check_free(struct health_check *c)
{
    if (c == NULL)
        return;
    peer_probes_free(c->peers);
    loop_timer_release(&c->timer);
    pthread_mutex_destroy(&c->lock);
    free(c);
}
