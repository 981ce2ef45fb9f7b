/* Findings about volume servers. */
#include "master/health/cluster_findings.h"

#include <stdio.h>
#include <stdlib.h>

#include "master/base/sequencer.h"
#include "master/health/absent_dirs.h"
#include "master/health/faulty_nodes.h"
#include "master/health/journal_dir_health.h"
#include "master/health/offline_servers.h"
#include "master/lookup/unseen_volumes.h"
#include "master/sets/node_health.h"
#include "master/sets/session.h"
#include "master/topology/disk_report.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "net/clock/cluster_clock.h"
#include "net/cluster/id_table.h"
#include "net/health/advice.h"
#include "net/health/events.h"
#include "net/wrong_clocks.h"

/* ---- offline servers ---- */

static void report_rejected(const struct cluster_check *check, const struct data_node *n)
{
    struct finding f = finding_of(FINDING_OTHER, SEVERITY_AT_RISK, n->url);

    f.follows = FAULT_NODE;
    finding_say(f.what, "The master rejects the volume server %s.", n->url);
    finding_say(f.advice, "The reason that it is given: %s", n->rejection);
    findings_add(check->out, &f);
}

static void report_none_up(const struct cluster_check *check)
{
    const struct monitor *monitor = check->monitor;
    bool had_volumes = sequencer_max_volume_id(monitor->sequencer) > 0;
    struct finding f = finding_of(FINDING_SERVER_DOWN, had_volumes ? SEVERITY_UNREADABLE : SEVERITY_AT_RISK, "");

    f.follows = FAULT_DOWN;
    finding_say(f.what, "No volume server is online: nothing can be read or written.");
    finding_say(f.advice, "Start them, each with its own -dir and -ip: %s",
                advice_command("dfs volume -master %s", monitor->self->grpc_address).text);
    findings_add(check->out, &f);
}

/* ---- online servers ---- */

static void merge_finding(const struct cluster_check *check, struct finding f)
{
    const struct repair_stats *c = check->stats;

    if (f.kind == FINDING_NO_LEADER || f.kind == FINDING_NO_MASTER) /* the masters report that themselves */
        return;
    if (f.kind == FINDING_STALE && c != NULL &&
        c->with[TRAIT_UNDER_REPLICATED] + c->with[TRAIT_UNAVAILABLE] == 0) /* it is a move */
        f.severity = SEVERITY_FINE;
    if (f.kind == FINDING_JOURNAL_DIR && f.severity == SEVERITY_FINE && master_leads(check->monitor->self) &&
        journals_may_lack_records(check->monitor)) /* the server was started without a directory that is needed */
        f.severity = SEVERITY_UNREADABLE;
    findings_add(check->out, &f);
}

/* A row of the table of the servers whose space is counted. */
struct counted_server {
    uint32_t id; /* of its host and its devices */
    const struct data_node *node;
};

/* Whether the same file systems are already counted for another server of its host.  If not, it notes this one. */
static bool is_space_counted(struct id_table *counted, const struct data_node *n)
{
    uint32_t devices_crc = n->health->capacity.devices_crc; /* even an outdated report says that */
    uint32_t id = crc32c(devices_crc, n->addr.host, strlen(n->addr.host)) | 1;
    struct counted_server *first = devices_crc != 0 && !n->draining ? id_table_get(counted, id, sizeof *first) : NULL;

    if (first != NULL && first->node == NULL)
        first->node = n;
    return first != NULL && first->node != n && strcmp(first->node->addr.host, n->addr.host) == 0;
}

static void merge_report(const struct cluster_check *check, const struct data_node *n, struct id_table *counted)
{
    const struct node_health *h = n->health;
    bool current = node_health_is_current(n);
    struct node_space space = data_node_space(n);
    struct capacity c = {
        .total_bytes = space.total_bytes, .available_bytes = space.available_bytes, .free_bytes = space.free_bytes};

    if (current)
        c = h->capacity;
    if (n->draining) {
        c.reserved_bytes += c.available_bytes;
        c.available_bytes = 0;
    }
    if (is_space_counted(counted, n)) { /* only its trash, its garbage and its preallocated space are its own */
        uint64_t usable_bytes = min_u64(c.trash_bytes + c.unwritten_bytes, c.available_bytes);

        c = (struct capacity){.available_bytes = usable_bytes,
                              .free_bytes = c.unwritten_bytes,
                              .unwritten_bytes = c.unwritten_bytes,
                              .reserved_bytes = c.trash_bytes + c.unwritten_bytes - usable_bytes,
                              .trash_bytes = c.trash_bytes,
                              .garbage_bytes = c.garbage_bytes};
        check->out->capacity.has_shared_devices = true;
    }
    capacity_add(&check->out->capacity, &c);
    for (uint32_t i = 0; current && i < h->count; i++)
        merge_finding(check, h->list[i]);
}

/* A firewall may hide thousands of servers.  Those that the list has no room for are only counted, so they get no text. */
static void report_unreachable(const struct cluster_check *check, const struct data_node *n)
{
    struct finding f = finding_of(FINDING_UNREACHABLE, SEVERITY_AT_RISK, n->url);
    const struct finding *last = &check->out->list[FINDINGS_MAX - 1];

    if (check->out->count == FINDINGS_MAX && last->kind == f.kind && last->severity == f.severity) {
        findings_add(check->out, &f);
        return;
    }
    finding_say(f.what,
                "Calls to the volume server %s at its gRPC port %u fail from the master %s: no volume can be created there.",
                n->url, n->addr.grpc_port, check->monitor->self->address);
    finding_say(f.doing, "The master retries every few seconds. The last error: %s.", n->health->probe.error);
    finding_say(f.advice, "Open or publish that port, and check the server's -ip and -port.grpc.");
    findings_add(check->out, &f);
}

static void report_http_unreachable(const struct cluster_check *check, const struct data_node *n)
{
    struct finding f = finding_of(FINDING_UNREACHABLE, SEVERITY_AT_RISK, n->url);

    finding_say(f.what, "Calls to the volume server %s at its HTTP port fail from the master %s (%s): uploads to it may fail.",
                n->url, check->monitor->self->address, dfs_err_text(n->health->probe.http.rc));
    finding_say(f.advice, "Open or publish that port, and check the server's -ip, -ip.bind and HTTPS settings.");
    findings_add(check->out, &f);
}

static void report_token_rejected(const struct cluster_check *check, const struct data_node *n)
{
    struct finding f = finding_of(FINDING_NO_WRITES, SEVERITY_AT_RISK, n->url);

    finding_say(f.what, "The volume server %s rejects the write tokens of the master %s: %s.", n->url,
                check->monitor->self->address, n->health->probe.token_error);
    finding_say(f.advice, "Give both the same jwt.signing.key and send SIGHUP, and check their clocks.");
    findings_add(check->out, &f);
}

/* This is a note, because no data is at risk. */
static void check_speed(const struct cluster_check *check, const struct data_node *n)
{
    if (!session_is_slow(n) || node_is_faulty(check->monitor->controller, n, NULL) ||
        findings_find(check->out, FINDING_SLOW, n->url) != NULL)
        return;
    struct finding f = finding_of(FINDING_SLOW, SEVERITY_FINE, n->url);

    finding_say(f.what, "The volume server %s is much slower than its peers.", n->url);
    finding_say(f.doing, "New data goes to other servers where the replication allows it.");
    finding_say(f.advice, "Check the speed of its network link, its disks, and what else runs on it.");
    TOPOLOGY_FOREACH_NODE (other, check->monitor->topology) {
        if (other != n && data_node_lacks_key(other)) {
            finding_say(f.doing, "The data of gateways cannot go to %s, which lacks the cluster key.", other->url);
            finding_say(f.advice, "%s", JOIN_SERVER_ADVICE);
            break;
        }
    }
    findings_add(check->out, &f);
}

static void check_probes(const struct cluster_check *check, const struct data_node *n)
{
    if (n->ping_fails)
        report_unreachable(check, n);
    else if (n->health->probe.http.rc != 0)
        report_http_unreachable(check, n);
    else if (n->health->probe.token_error[0] != '\0')
        report_token_rejected(check, n);
}

static void say_emptied_dirs(const struct cluster_check *check, const char *url, struct finding *f)
{
    const struct data_node *n = topology_node_at(check->monitor->topology, bytes_str(url));

    if (n == NULL || !node_health_is_current(n) || n->health->dirs.emptied_count == 0)
        return;
    const struct dir_history *dirs = &n->health->dirs;

    finding_say(f->what, "Its directory '%s' was empty or absent at the start, and is used as a new one.", dirs->emptied);
    if (dirs->emptied_count > 1)
        finding_say(f->what, "The same is true of %s.", phrase_count(dirs->emptied_count - 1, "other", "others").text);
}

static void report_directory_lost(const struct cluster_check *check, const char *url)
{
    struct finding f = finding_of(FINDING_DIRECTORY_MISSING, SEVERITY_AT_RISK, url);

    if (findings_find(check->out, f.kind, url) != NULL || report_unlisted_dirs(check, url, f.severity))
        return;
    finding_say(f.what, "%s has restarted without a data directory that it had before, or has released one with files in it.", url);
    say_emptied_dirs(check, url, &f);
    finding_say(f.advice, "If a disk is not mounted, or is missing from -dir or -journalDir, fix that and restart the server.");
    finding_say(f.advice, "If the disk is new, this finding ends when the replicas have been rebuilt.");
    findings_add(check->out, &f);
}

static void check_unseen_volumes(const struct cluster_check *check)
{
    const struct monitor *monitor = check->monitor;
    const struct fsm_location *l = unseen_volumes_next_location(monitor->lookups, NULL);
    uint32_t unknown = unseen_volumes_count_unknown(monitor->lookups);
    struct finding f = finding_of(FINDING_DIRECTORY_MISSING, SEVERITY_AT_RISK, "");

    if (l != NULL)
        finding_say(f.what, "A data directory of %s is offline, and may hold volumes that the masters do not know.", l->server);
    else if (unknown > 0)
        finding_say(f.what, "%s not reported since the masters lost their state, and may hold volumes that they do not know.",
                    phrase_count(unknown, "data directory has", "data directories have").text);
    else
        return;
    finding_say(f.doing, "Requests for unknown volumes fail with 503, and no collection can be removed completely.");
    finding_say(f.advice, "Start all volume servers with all their disks.");
    if (may_advise_giving_up(check, &f))
        finding_say(f.advice, "If the rest is permanently lost: %s",
                    advice_command("dfs cluster repair -now -master %s", monitor->self->address).text);
    findings_add(check->out, &f);
}

/* This reports those that no replica set misses.  They are notes while nothing else is missing, because the operator may have
 * removed them on purpose. */
static void check_unlisted_dirs(const struct cluster_check *check)
{
    enum severity severity = SEVERITY_FINE;

    if (findings_find(check->out, FINDING_DIRECTORY_MISSING, "") != NULL)
        severity = SEVERITY_AT_RISK;
    TOPOLOGY_FOREACH_NODE (n, check->monitor->topology)
        if (findings_find(check->out, FINDING_DIRECTORY_MISSING, n->url) == NULL)
            (void)report_unlisted_dirs(check, n->url, severity);
}

void check_slots(const struct cluster_check *check)
{
    struct finding f = finding_of(FINDING_SPACE, SEVERITY_FINE, "");
    struct topology_sums sums;

    topology_sums(check->monitor->topology, &sums);
    if (sums.free_slots > 0 || check->out->verdict != SEVERITY_FINE)
        return;
    finding_say(f.what, "No server has a free volume slot: writes will fail when the existing volumes are full.");
    finding_say(f.advice, "Raise -max, end maintenance mode, or add a disk or a server.");
    findings_add(check->out, &f);
}

/* ---- all servers ---- */

static bool is_responding(const struct monitor *monitor, const struct data_node *n)
{
    bool missed =
        planner_ready(monitor->repair) && n->repair_node != NULL && n->repair_node->last.absent > 0 && !n->repair_node->last.heard;

    return (!missed || node_is_faulty_but_heard(monitor->controller, n)) && node_health_is_heard(monitor->loop, monitor->self, n);
}

bool update_presence(struct monitor *monitor)
{
    bool changed = false;

    TOPOLOGY_FOREACH_NODE (n, monitor->topology) {
        struct node_health *h = node_health_of(n);

        if (h == NULL || is_responding(monitor, n) == (h->down_s == 0))
            continue;
        h->down_s = h->down_s == 0 ? loop_wall_s(monitor->loop) : 0;
        changed = true;
    }
    return changed;
}

/* Returns the URL of the only offline server on that host, or else the host. */
static const char *name_offline_server(const struct topology *t, const char *host)
{
    const char *name = host;
    uint32_t count = 0;

    TOPOLOGY_FOREACH_NODE (n, t) {
        struct addr at;

        if (n->up || addr_parse(bytes_str(n->url), &at) != 0 || strcmp(at.host, host) != 0)
            continue;
        name = n->url;
        count++;
    }
    return count == 1 ? name : host;
}

/* `origin` is the server or host that has the clock.  The processes of a host share it, so one of their findings is the cause. */
static struct finding finding_of_clock(const char *origin)
{
    struct finding f = finding_of(FINDING_OTHER, SEVERITY_AT_RISK, "");

    f.faults = FAULT_CLOCK;
    finding_follows_server(&f, FAULT_CLOCK, origin);
    return f;
}

static void report_clock(const struct cluster_check *check, const char *name, const char *origin, int64_t offset_s,
                         const char *consequence)
{
    struct finding f = finding_of_clock(origin);

    finding_say(f.what, "The clock of %s is %s. %s", name, phrase_clock_offset(offset_s).text, consequence);
    finding_say(f.advice, "Synchronize the clocks of this server and of the masters with NTP. If this clock is right, see "
                          "\"A server's clock is wrong\" in man dfs-master.");
    findings_add(check->out, &f);
}

static void report_step(const struct cluster_check *check, uint64_t step_s)
{
    struct finding f = finding_of(FINDING_OTHER, SEVERITY_AT_RISK, "");

    finding_say(f.what, "The clock of %s has jumped ahead by %s. Nothing expires by the new time for up to a day.",
                check->monitor->self->address, phrase_span(clock_round_offset_s(step_s)).text);
    finding_say(f.advice, "If the new time is wrong, correct it now. If it is right, wait, or stop the master, remove raft/clock "
                          "from its directory and start it.");
    findings_add(check->out, &f);
}

/* No majority tells which of the two clocks is wrong, and the master's would keep all servers out. */
static void report_unconfirmed_clock(const struct cluster_check *check, const char *name, int64_t offset_s)
{
    struct finding f = finding_of_clock(name);

    finding_say(f.what, "The clock of %s is %s. The master rejects its proofs of the cluster key.", name,
                phrase_clock_offset(offset_s).text);
    finding_say(f.what, "That time is %s, by the clock of the master %s, which no server confirms.", phrase_time(check->now_s).text,
                check->monitor->self->address);
    finding_say(f.advice, "If that time is wrong, correct the master's clock, and otherwise that of %s. Use NTP on both.", name);
    findings_add(check->out, &f);
}

static void report_listed_clock(const struct cluster_check *check, const struct wrong_clock *clock)
{
    const char *server = name_offline_server(check->monitor->topology, clock->host);
    char gateway[ADDR_TEXT_MAX + sizeof "a gateway on "];

    if (clock->source == WRONG_CLOCK_OF_GATEWAY) {
        (void)snprintf(gateway, sizeof gateway, "a gateway on %.*s", ADDR_HOST_MAX, clock->host);
        report_clock(check, gateway, clock->host, clock->offset_s, "Nothing expires early by it.");
    } else if (raft_view(check->monitor->raft)->member_count == 1 && !cluster_clock_reading().is_agreed) {
        report_unconfirmed_clock(check, server, clock->offset_s);
    } else {
        report_clock(check, server, server, clock->offset_s, "The masters reject its proofs of the cluster key.");
    }
}

/* The clocks that neither a volume server's report nor a notice of the Raft cluster covers. */
static void check_other_clocks(const struct cluster_check *check)
{
    struct wrong_clock clocks[WRONG_CLOCKS_MAX];
    uint32_t count = wrong_clocks_list(clocks);
    int64_t own_offset_s = (int64_t)clock_system_s() - (int64_t)clock_wall_s();
    uint64_t step_s = cluster_clock_omitted_step_ns() / NS_PER_S;
    struct addr own = {.host = ""};

    (void)addr_parse(bytes_str(check->monitor->self->address), &own);
    for (uint32_t i = 0; i < count; i++)
        report_listed_clock(check, &clocks[i]);
    if (raft_view(check->monitor->raft)->member_count != 1)
        return;
    if (llabs(own_offset_s) > CLOCK_TOLERANCE_S)
        report_clock(check, check->monitor->self->address, own.host, own_offset_s,
                     "It has jumped, and the master does not trust that yet.");
    else if (step_s != 0)
        report_step(check, step_s);
}

static void check_server(const struct cluster_check *check, const struct data_node *n, struct id_table *counted)
{
    uint64_t now_ms = loop_now_ms(check->monitor->loop), quiet_ms = now_ms - min_u64(now_ms, n->last_heartbeat_ms);

    if (n->up)
        check->out->made_s = min_u64(check->out->made_s, check->now_s - quiet_ms / 1000);
    if (n->health->down_s == 0) {
        merge_report(check, n, counted);
        check_speed(check, n);
        if (master_leads(check->monitor->self))
            check_probes(check, n);
        if (check->stats != NULL && n->repair_node != NULL && n->repair_node->last.lost > 0)
            report_directory_lost(check, n->url);
        return;
    }
    if (data_node_is_rejected(n, now_ms))
        report_rejected(check, n);
}

void check_servers(const struct cluster_check *check)
{
    const struct topology *t = check->monitor->topology;
    struct id_table counted = {0};

    TOPOLOGY_FOREACH_NODE (n, t)
        if (n->health != NULL)
            check_server(check, n, &counted);
    id_table_release(&counted);
    check_offline_servers(check);
    if (!master_leads(check->monitor->self))
        return;
    check_unseen_volumes(check);
    check_unlisted_dirs(check);
    check_other_clocks(check);
    if (t->nodes_up == 0 && check->out->verdict != SEVERITY_UNREADABLE)
        report_none_up(check);
}
