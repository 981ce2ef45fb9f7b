/* Rebuilds the cluster's findings on a timer, and fetches the leader's on a follower. */
#include "master/health/health.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>

#include "master/base/key_reports.h"
#include "master/base/locations.h"
#include "master/base/registration_queue.h"
#include "master/health/causes.h"
#include "master/health/cluster_findings.h"
#include "master/health/coding_health.h"
#include "master/health/faulty_nodes.h"
#include "master/health/fs_health.h"
#include "master/health/gateway_reports.h"
#include "master/health/journal_dir_health.h"
#include "master/health/leader_traffic.h"
#include "master/health/load_sources.h"
#include "master/health/machine_health.h"
#include "master/health/min_replicas_status.h"
#include "master/health/mirror_health.h"
#include "master/health/offline_servers.h"
#include "master/health/partition_status.h"
#include "master/health/plan_health.h"
#include "master/health/policy_health.h"
#include "master/health/raft_findings.h"
#include "master/health/s3_health.h"
#include "master/health/site_loss.h"
#include "master/health/state_limits.h"
#include "master/health/unused_servers.h"
#include "master/health/vdisk_health.h"
#include "master/heartbeat/probes.h"
#include "master/journals/root_watch.h"
#include "master/lookup/lookup.h"
#include "master/policy/policy.h"
#include "master/sets/leader_check.h"
#include "master/sets/node_health.h"
#include "needle/err.h"
#include "net/health/certificate.h"
#include "net/health/events.h"
#include "net/health/findings_format.h"
#include "net/health/own_name.h"
#include "net/health/security.h"
#include "net/http/http_client.h"
#include "net/http/http_server.h"
#include "net/http/http_util.h"
#include "net/sys/clock.h"

#define EVERY_MS 500u
#define BETWEEN_SLICES_MS 10u
#define BETWEEN_PROBE_STEPS_MS 2u
#define ASK_EVERY_MS 1000u
/* How long a follower waits for the leader's list, and goes on showing the last one. */
#define LEADER_MS 4000u
/* How long a request waits for it.  Probes of /readyz usually time out after a second. */
#define WAIT_MS 500u
/* For SETTLING_MS after a change the sources are polled this often, until all have reported. */
#define SETTLING_EVERY_MS 50u
#define SETTLING_MS 5000u
/* A list is reused for this many times as long as it took to build. */
#define REUSE_FACTOR 10u
/* A cluster that has not started after this time needs an operator. */
#define STARTING_MS 60000u

/* A request on a follower, held until the leader's list is here. */
struct waiter {
    STAILQ_ENTRY(waiter) entry;
    struct http_req *request;
    void (*serve)(struct http_req *r);
    uint64_t fetch; /* the number of the first fetch that starts after its arrival */
    uint64_t until_ms;
};

struct health {
    struct monitor *monitor;
    uint32_t rebuild_turn; /* for check_rebuild_room() */
    struct loop_timer timer;
    uint64_t due_ms; /* of the next list */
    struct file_count files, counting;
    bool lacks_replicas;      /* the planner had an under-replicated volume at the last list */
    uint64_t lack_changed_ms; /* when that last began or ended */
    struct findings shown, next;
    uint64_t reuse_until_ms; /* of `shown` */
    uint64_t rest_until_ms;  /* the same limit for the timer, which also retries growths */
    uint64_t starting_until_ms; /* 0 once the cluster has started */

    /* on the leader */
    struct probes probes;
    struct loop_timer probe_timer;
    struct mirror_reports mirrors;
    struct gateway_reports gateways;
    struct load_sources load;
    struct site_survey *sites;
    uint64_t changed_ms;
    uint64_t reported_ms; /* since when all servers have reported after that change; 0 = they have not */
    bool settled;         /* and their replicas have been counted and verified since */

    /* on a follower */
    struct findings leaders;
    struct leader_traffic traffic;
    uint64_t leaders_until_ms, ask_ms;
    struct text_buffer response;
    bool asking;
    uint64_t fetches, fetch_epoch; /* how many were started; probes.epoch at the start of the last */
    STAILQ_HEAD(, waiter) waiters;
    struct loop_timer wait_timer;
};

/* ---- after a change ---- */

static void invalidate(struct health *h)
{
    h->probes.epoch++;
    h->changed_ms = loop_now_ms(h->monitor->loop);
    h->settled = false;
    h->reported_ms = h->reuse_until_ms = h->leaders_until_ms = h->ask_ms = 0;
}

void health_invalidate(struct monitor *monitor)
{
    struct health *h = monitor->health;

    if (h == NULL)
        return;
    /* a series of changes must not postpone the timer for ever */
    if (loop_now_ms(monitor->loop) >= h->changed_ms + SETTLING_EVERY_MS)
        loop_timer_set(&h->timer, 0);
    invalidate(h);
}

static bool has_reported(const struct health *h, const struct data_node *n)
{
    bool is_heard = controller_sees_live(n) || node_is_faulty_but_heard(h->monitor->controller, n);
    bool attends = !n->keeps_sets || (node_health_is_current(n) && (!controller_is_active(h->monitor->controller) || is_heard));

    return n->health != NULL && n->named_all && attends && probes_are_current(&h->probes, n);
}

/* The loss of a directory is noticed only if the log has it. */
static bool directories_are_logged(struct monitor *monitor)
{
    struct locations *places = monitor->locations;

    locations_sweep(places);
    TOPOLOGY_FOREACH_NODE(n, monitor->topology) {
        for (uint32_t i = 0; n->up && i < n->uuid_count; i++) {
            uint32_t number = locations_find(places, n->uuids[i].text, n->url);

            if (n->uuids[i].placeholder)
                continue;
            if (number == 0 || raft_cluster_fsm(monitor->raft)->locations[number - 1].use == LOCATION_REPLACED)
                return false;
        }
    }
    return true;
}

/* Returns what the leader is still waiting for, or NULL.  A replica that has not been verified since its server restarted does not
 * serve reads by itself, so the next server of a rolling restart must not be stopped before that. */
static const char *settle(struct health *h, const struct repair_stats *c)
{
    struct monitor *monitor = h->monitor;
    bool has_sets = controller_is_active(monitor->controller);

    if (h->settled)
        return NULL;
    if (h->reported_ms == 0) {
        TOPOLOGY_FOREACH_NODE(n, monitor->topology)
            if (n->up && !has_reported(h, n))
                return "not all volume servers have reported and been probed";
        if (monitor->registration_queue->bytes > 0 || (has_sets && !controller_is_idle(monitor->controller)))
            return "their reports are being processed";
        /* The log may have no room for them, so this wait is bounded. */
        if (loop_now_ms(monitor->loop) < h->changed_ms + SETTLING_MS && !directories_are_logged(monitor))
            return "their directories are being recorded";
        h->reported_ms = loop_now_ms(monitor->loop);
        if (has_sets)
            planner_wake(monitor->repair);
    }
    if (h->files.began_ms <= h->reported_ms || (has_sets && (c == NULL || c->began_ms <= h->reported_ms)))
        return "the replicas are being counted";
    if (has_sets && c->with[TRAIT_UNVERIFIED] > 0)
        return "the replicas are being verified";
    /* A root may stay unreadable, so this wait is bounded too. */
    if (loop_now_ms(monitor->loop) < h->reported_ms + SETTLING_MS && root_watch_is_behind(monitor->journals))
        return "the journals are being checked";
    h->settled = true;
    return NULL;
}

static void check_settling(struct health *h, const struct cluster_check *check)
{
    struct finding f = finding_of(FINDING_UNKNOWN, SEVERITY_AT_RISK, check->monitor->self->address);
    const char *pending = settle(h, check->stats);

    if (pending == NULL || check->out->verdict != SEVERITY_FINE)
        return;
    finding_say(f.what, "The volume servers or the leader have just changed, and %s.", pending);
    findings_add(check->out, &f);
}

/* ---- building the list ---- */

void check_masters(const struct cluster_check *check)
{
    raft_check(raft_view(check->monitor->raft), check->now_s, check->out);
    min_replicas_check(check->monitor, check->out);
}

/* Returns false if this master may not know all volumes. */
static bool check_completeness(const struct cluster_check *check)
{
    const struct monitor *monitor = check->monitor;
    struct finding f = finding_of(FINDING_UNKNOWN, SEVERITY_AT_RISK, monitor->self->address);

    if (monitor->self->leader[0] == '\0')
        return false;
    if (!master_leads(monitor->self))
        finding_say(f.what, "The leader, %s, has not reported the state of the replicas to %s.",
                    master_name(monitor->self->leader).text, monitor->self->address);
    else if (check->stats == NULL)
        finding_say(f.what, "%s has just become the leader, and is still counting the replicas.", monitor->self->address);
    else
        return true;
    findings_add(check->out, &f);
    return false;
}

/* While servers are still registering, only the sum of their space is known. */
static uint64_t default_room_bytes(struct policies *policies, const struct capacity *c)
{
    struct collection_room room = policy_room_of(policies, "");
    uint64_t share_bytes = c->available_bytes / max_u64(c->replicas, 1);

    if (room.smallest_disk_bytes == 0)
        return share_bytes;
    return c->has_shared_devices ? min_u64(room.usable_bytes, share_bytes) : room.usable_bytes;
}

/* What is written while a server is down gets its last replica later, so that needs room too. */
static void count_default_replicas(const struct monitor *monitor, struct capacity *c)
{
    uint16_t replicas = (uint16_t)replica_placement_copies(monitor->self->default_placement);

    if (monitor->topology->nodes_up + monitor->topology->nodes_away < replicas)
        return;
    c->replicas = replicas;
    c->awaits_servers = monitor->topology->nodes_up < replicas;
}

static void measure_disk_types(const struct topology *t, struct capacity *c)
{
    if (t->disk_types.last == DISK_TYPE_HDD)
        return;
    for (uint8_t number = 0; number <= t->disk_types.last && c->type_count < CAPACITY_TYPES_MAX; number++) {
        struct type_capacity type = {.name = ""};

        TOPOLOGY_FOREACH_NODE (n, t) {
            struct collection_room room = n->up ? room_of_node(n, number, false) : (struct collection_room){0};

            type.available_bytes += room.room_bytes;
            type.capacity_bytes += room.capacity_bytes;
        }
        snprintf(type.name, sizeof type.name, "%s", disk_types_shown(&t->disk_types, number));
        if (type.capacity_bytes > 0)
            c->types[c->type_count++] = type;
    }
    if (c->type_count == 1)
        c->type_count = 0;
}

/* Returns whether this step has completed a count. */
static bool step_count(struct health *h)
{
    if (!file_count_step(&h->counting, h->monitor, h->sites))
        return false;
    h->files = h->counting;
    h->counting = (struct file_count){0};
    return true;
}

/* The verdict follows the planner, and the summary the count, so the count must not wait for the timer when replicas are lost or
 * all are back.  Returns whether the last count began after that, which in a large cluster takes several steps. */
static bool count_follows_planner(struct health *h, const struct repair_stats *c)
{
    bool lacks_replicas = c != NULL && c->with[TRAIT_UNDER_REPLICATED] > 0;

    if (lacks_replicas != h->lacks_replicas) {
        h->lacks_replicas = lacks_replicas;
        h->lack_changed_ms = loop_now_ms(h->monitor->loop);
        (void)step_count(h);
    }
    return h->files.began_ms >= h->lack_changed_ms;
}

static void check_all(struct health *h, uint64_t now_s, struct write_dry_run *writes)
{
    struct monitor *monitor = h->monitor;
    const struct repair_stats *c = planner_ready(monitor->repair) ? &monitor->repair->repair_stats : NULL;
    bool is_count_current = count_follows_planner(h, c);
    bool is_verified = is_count_current && c != NULL && c->with[TRAIT_UNVERIFIED] + c->with[TRAIT_INCONSISTENT] == 0;
    struct cluster_check check = {monitor, c, &h->files, now_s, &h->next, verdict_leader_is_cut_off(monitor->controller)};
    char overview[FINDING_TEXT_MAX] = "";
    struct reporter in_overview = finding_reporter(overview, now_s);
    bool known;
    struct phrase redundant = {""};

    findings_clear(check.out, h->files.began_s);
    check_masters(&check);
    check_servers(&check);
    if (master_leads(monitor->self)) { /* SeaweedFS's volume servers report only to the leader */
        check_replicas(&check);
        check_shrunken_replicas(&check);
    }
    certificate_check(monitor->self->address, now_s, check.out);
    security_check(monitor->self->address, check.out);
    own_name_check(check.out);
    check_versions(monitor, check.out);
    known = check_completeness(&check);
    if (master_leads(monitor->self)) {
        writes_dry_run(monitor, writes);
        h->probes.pairs = writes->pairs;
        check_writes(&check, writes);
        check_policies(&check);
        check_coding(&check);
        check_vdisks(&check);
        check_state_limits(raft_cluster_fsm(monitor->raft), check.out);
        check_s3(&check, &h->shown.s3);
        check_file_systems(&check, &h->shown.fs);
        check_gateway_releases(&check);
        key_reports_check(monitor->key_reports, loop_now_ms(monitor->loop), check.out);
        check_open_ports(&check);
        check_journal_dirs(&check);
        check_plans(&check);
        check_mirrors(&check, &h->mirrors);
        check_machines(&check);
        check_gateway_reports(&check, &h->gateways);
        check_rate_limits(&check, &h->load);
        check_weak_replication(&check);
        check_reclaimable(&check);
        check_rebuild_room(&check, &h->rebuild_turn);
        check_faulty_nodes(&check);
        check_settling(h, &check);
        check_slots(&check);
        check_unused_servers(&check);
        redundant = check_site_loss(&check, h->sites);
    } else {
        mirror_reports_clear(&h->mirrors);
    }
    if (known && !check.is_cut_off && check.out->verdict != SEVERITY_UNREADABLE)
        file_count_say(check.files, monitor->topology, check.out, is_verified, overview);
    coding_say_summary(monitor->coding, &in_overview);
    if (redundant.text[0] != '\0' && check.out->verdict == SEVERITY_FINE)
        finding_say(overview, "Any one of the %s may fail.", redundant.text);
    count_default_replicas(monitor, &check.out->capacity);
    check.out->capacity.room_bytes = default_room_bytes(monitor->policies, &check.out->capacity);
    measure_disk_types(monitor->topology, &check.out->capacity);
    findings_date(check.out, &h->shown, now_s);
    offline_servers_claim_findings(&check);
    faulty_nodes_claim_findings(&check);
    if (master_leads(monitor->self))
        causes_claim_findings(&check);
    findings_group(check.out);
    if (master_leads(monitor->self))
        faulty_nodes_reword_findings(&check);
    causes_reword_findings(check.out);
    findings_summarize(check.out, overview);
}

/* The leader does not know this master's certificate. */
static void repeat_leader(struct health *h, uint64_t now_s)
{
    findings_copy(&h->next, &h->leaders);
    certificate_check(h->monitor->self->address, now_s, &h->next);
    security_check(h->monitor->self->address, &h->next);
    findings_date(&h->next, &h->shown, now_s);
    if (h->next.of_kind[FINDING_CERTIFICATE] > 1)
        findings_group(&h->next);
    if (h->next.verdict != h->leaders.verdict)
        findings_summarize(&h->next, h->leaders.summary);
}

static bool follows(const struct master_node *self)
{
    return !master_leads(self) && self->leader[0] != '\0';
}

/* Whether the list shows a state that a normal start passes through. */
static bool shows_start(const struct health *h)
{
    const struct monitor *monitor = h->monitor;

    if (monitor->self->leader[0] == '\0' || group_is_forming(raft_view(monitor->raft)))
        return true;
    if (h->shown.verdict == SEVERITY_FINE)
        return false;
    for (uint32_t i = 0; i < h->shown.count; i++)
        if (h->shown.list[i].kind == FINDING_UNKNOWN)
            return true;
    /* Any other finding may be due to a server that has not registered yet. */
    return loop_now_ms(monitor->loop) < h->changed_ms + SETTLING_MS;
}

/* A follower runs the checks too, so that it knows since when a server is down if it becomes the leader. */
static struct write_dry_run make_list(struct health *h)
{
    struct monitor *monitor = h->monitor;
    uint64_t now_s = loop_wall_s(monitor->loop), began_ms = clock_mono_ms();
    struct write_dry_run writes = {0};

    if (update_presence(monitor))
        invalidate(h);
    check_all(h, now_s, &writes);
    if (follows(monitor->self) && loop_now_ms(monitor->loop) < h->leaders_until_ms)
        repeat_leader(h, now_s);
    findings_copy(&h->shown, &h->next);
    if (health_is_starting(monitor) && !shows_start(h))
        h->starting_until_ms = 0;
    h->reuse_until_ms = loop_now_ms(monitor->loop) + 1 + REUSE_FACTOR * (clock_mono_ms() - began_ms);
    return writes;
}

/* ---- the leader's list ---- */

static int on_body(void *arg, struct http_call *, struct bytes in)
{
    struct health *h = arg;

    text_append(&h->response, in);
    return h->response.len > FINDINGS_JSON_MAX ? DFS_ETOOBIG : 0;
}

static void ask_leader(struct health *h);

static bool may_ask(const struct health *h)
{
    return h->monitor->relay->leader[0] != '\0' && !h->monitor->self->draining;
}

/* Serves those that waited for a fetch up to that number, and those whose time is over. */
static void serve_waiters(struct health *h, uint64_t fetch)
{
    uint64_t now_ms = loop_now_ms(h->monitor->loop);
    struct waiter *w;

    while ((w = STAILQ_FIRST(&h->waiters)) != NULL && (w->fetch <= fetch || w->until_ms <= now_ms)) {
        STAILQ_REMOVE_HEAD(&h->waiters, entry);
        if (!w->request->dead)
            w->serve(w->request);
        http_req_drop(w->request);
    }
    if (w == NULL)
        return;
    loop_timer_set(&h->wait_timer, w->until_ms - now_ms);
    if (!h->asking && may_ask(h))
        ask_leader(h);
}

static void on_wait_over(void *arg)
{
    serve_waiters(arg, 0);
}

static void take_response(struct health *h)
{
    struct loop *loop = h->monitor->loop;
    json_t *document = json_loadb(h->response.data, h->response.len, 0, NULL);

    if (findings_take(document, loop_wall_s(loop), &h->leaders) == 0) {
        leader_traffic_take(&h->traffic, document, loop_now_ms(loop) < h->leaders_until_ms);
        h->leaders_until_ms = loop_now_ms(loop) + LEADER_MS;
        h->reuse_until_ms = 0;
    }
    json_decref(document);
}

static void on_done(void *arg, struct http_call *, int rc, int status)
{
    struct health *h = arg;

    if (rc == 0 && status == 200 && h->fetch_epoch == h->probes.epoch)
        take_response(h);
    else if (rc != 0 && rc != DFS_ECANCELLED)
        leader_check_suspect(h->monitor->leader_check);
    text_release(&h->response);
    h->asking = false;
    if (rc != DFS_ECANCELLED)
        serve_waiters(h, h->fetch_epoch == h->probes.epoch ? h->fetches : 0);
}

static void ask_leader(struct health *h)
{
    static const struct http_call_ops ops = {.on_body = on_body, .on_done = on_done};
    struct monitor *monitor = h->monitor;
    struct http_call_request call = {.addr = &monitor->relay->leader_at, .method = HTTP_GET,
                                     .target = BYTES_LIT("/cluster/health?traffic=true"),
                                     .deadline_ms = LEADER_MS, .is_query = true, .ops = &ops, .arg = h};

    h->ask_ms = loop_now_ms(monitor->loop) + ASK_EVERY_MS;
    h->fetches++;
    h->fetch_epoch = h->probes.epoch;
    h->asking = http_call_start(monitor->client, &call, NULL) == 0;
}

const struct traffic *health_copied_traffic(const struct monitor *monitor, enum interface interface)
{
    return &monitor->health->traffic.copied[interface];
}

void health_serve(struct monitor *monitor, struct http_req *r, void (*serve)(struct http_req *r))
{
    struct health *h = monitor->health;
    struct waiter *w = may_ask(h) ? http_req_alloc(r, sizeof *w) : NULL;

    if (w == NULL) {
        serve(r);
        return;
    }
    *w = (struct waiter){.request = r, .serve = serve, .fetch = h->fetches + 1, .until_ms = loop_now_ms(monitor->loop) + WAIT_MS};
    http_req_hold(r);
    STAILQ_INSERT_TAIL(&h->waiters, w, entry);
    serve_waiters(h, 0);
}

/* ---- lifecycle ---- */

static void step_probes(void *arg)
{
    struct health *h = arg;
    bool does_probe = master_leads(h->monitor->self) || h->probes.blocked_from[0] != '\0';

    if (does_probe && !h->monitor->self->draining && probes_step(h->monitor->heartbeats, &h->probes))
        loop_timer_set(&h->probe_timer, BETWEEN_PROBE_STEPS_MS);
}

static void on_timer(void *arg)
{
    struct health *h = arg;
    struct monitor *monitor = h->monitor;
    uint64_t now_ms = loop_now_ms(monitor->loop);
    bool counted, settling = master_leads(monitor->self) && !h->settled && now_ms < h->changed_ms + SETTLING_MS;

    if (h->counting.cursor == 0 && update_presence(monitor))
        invalidate(h);
    counted = step_count(h);
    loop_timer_set(&h->timer, !counted ? BETWEEN_SLICES_MS : settling ? SETTLING_EVERY_MS : EVERY_MS);
    if (counted || now_ms >= h->due_ms) {
        h->due_ms = now_ms + 2 * EVERY_MS;
        if (now_ms >= h->rest_until_ms) {
            struct write_dry_run writes = make_list(h);

            h->rest_until_ms = h->reuse_until_ms;
            writes_retry_growth(monitor, &writes);
        }
        probes_begin_run(monitor->heartbeats, &h->probes);
        leader_check_note_blocked(monitor->leader_check, h->probes.blocked_from);
        step_probes(h);
    }
    if (h->asking && h->ask_ms != 0 && now_ms >= h->ask_ms)
        leader_check_suspect(monitor->leader_check);
    if (may_ask(h) && !h->asking && now_ms >= h->ask_ms)
        ask_leader(h);
}

int health_new(struct monitor *monitor, struct health **out)
{
    struct health *h = calloc(1, sizeof *h);

    if (h == NULL || site_survey_new(monitor, &h->sites) != 0) {
        free(h);
        return DFS_ENOMEM;
    }
    h->monitor = monitor;
    h->files.began_s = monitor->self->start_s;
    h->starting_until_ms = monitor->self->start_ms + STARTING_MS;
    h->probes.epoch = 1;
    findings_init(&h->shown, monitor->self->address, monitor->self->start_s);
    STAILQ_INIT(&h->waiters);
    loop_timer_init(&h->wait_timer, monitor->loop, on_wait_over, h);
    loop_timer_init(&h->probe_timer, monitor->loop, step_probes, h);
    loop_timer_init(&h->timer, monitor->loop, on_timer, h);
    loop_timer_set(&h->timer, EVERY_MS);
    *out = h;
    return 0;
}

void health_stop(struct health *h)
{
    if (h == NULL)
        return;
    h->reuse_until_ms = UINT64_MAX;
    serve_waiters(h, UINT64_MAX);
}

void health_free(struct health *h)
{
    if (h == NULL)
        return;
    loop_timer_release(&h->timer);
    loop_timer_release(&h->probe_timer);
    loop_timer_release(&h->wait_timer);
    text_release(&h->response);
    site_survey_free(h->sites);
    load_sources_release(&h->load);
    free(h);
}

const struct findings *health_findings(const struct monitor *monitor)
{
    if (loop_now_ms(monitor->loop) >= monitor->health->reuse_until_ms)
        make_list(monitor->health);
    return &monitor->health->shown;
}

bool health_is_starting(const struct monitor *monitor)
{
    return loop_now_ms(monitor->loop) < monitor->health->starting_until_ms;
}

void health_report(const struct monitor *monitor, void (*find)(const struct cluster_check *check), const struct reporter *reporter)
{
    struct health *h = monitor->health;
    const struct repair_stats *stats = planner_ready(monitor->repair) ? &monitor->repair->repair_stats : NULL;
    struct cluster_check check = {h->monitor,      stats,    &h->files,
                                  reporter->now_s, &h->next, verdict_leader_is_cut_off(monitor->controller)};

    findings_clear(check.out, reporter->now_s);
    find(&check);
    findings_report(check.out, reporter);
}

void health_metrics(struct monitor *monitor, struct text_buffer *out)
{
    const struct file_count *c = &monitor->health->files;
    struct metric_family f;

    findings_metrics(health_findings(monitor), "cluster", loop_wall_s(monitor->loop), out);
    f = metric_family(out, METRIC_GAUGE, "dfs_cluster_faulty_nodes", "Nodes that run, but that the leader has found faulty.");
    metric_put(f, NULL, health_findings(monitor)->faulty_nodes);
    if (!master_leads(monitor->self))
        return;
    f = metric_family(out, METRIC_GAUGE, "dfs_cluster_files", "Blobs with any current replica, with only one, and with too few.");
    metric_put(f, LABELS("copies", "any"), c->all.needles);
    metric_put(f, LABELS("copies", "one"), c->sole_needles);
    metric_put(f, LABELS("copies", "too_few"), c->under_replicated.needles);
    journal_dir_metrics(monitor, out);
    mirror_metrics(monitor->loop, &monitor->health->mirrors, out);
}

bool health_agrees_with_leader(const struct monitor *monitor)
{
    const struct health *h = monitor->health;

    if (!follows(monitor->self) || loop_now_ms(monitor->loop) >= h->leaders_until_ms)
        return false;
    return memcmp(health_findings(monitor)->of_kind, h->leaders.of_kind, sizeof h->leaders.of_kind) == 0;
}

int health_take_gateway_report(const struct monitor *monitor, const struct http_params *params)
{
    bool is_news = false;
    int rc = gateway_reports_take(&monitor->health->gateways, params, loop_now_ms(monitor->loop), &is_news);

    if (is_news)
        monitor->health->reuse_until_ms = 0;
    return rc;
}

struct load_sources *health_load(const struct monitor *monitor)
{
    return &monitor->health->load;
}

struct mirror_reports *health_mirrors(const struct monitor *monitor)
{
    monitor->health->reuse_until_ms = 0;
    return &monitor->health->mirrors;
}
