/* Stores the findings that volume servers send, and compares their clocks with the master's. */
#include "master/sets/node_health.h"

#include <stdlib.h>
#include <string.h>

#include "master/base/master_node.h"
#include "master/sets/server_clocks.h"
#include "master/topology/placement.h"
#include "net/health/findings_format.h"
#include "net/sys/log.h"
#include "net/sys/system_clock.h"
#include "net/wrong_clocks.h"

/* A clock at the limit must not make its server leave and join its replica sets in turn. */
#define HYSTERESIS_S        10u
/* A server that has been connected for so long without a health report is not waited for. */
#define FIRST_REPORT_MS     30000u
/* A heartbeat that is this late counts as missed. */
#define LATE_MS             2500u
/* Whatever -pulseSeconds is here, dfs sends its findings at this interval, and SeaweedFS its heartbeat. */
#define DEFAULT_HEARTBEAT_S 5u

struct node_health *node_health_of(struct data_node *n)
{
    if (n->health == NULL)
        n->health = calloc(1, sizeof *n->health);
    return n->health;
}

bool node_health_is_current(const struct data_node *n)
{
    return n->up && n->health != NULL && n->health->report_up_ms == n->up_ms;
}

bool node_health_is_heard(const struct loop *loop, const struct master_node *self, const struct data_node *n)
{
    uint64_t pulse_s = self->options.pulse_s > DEFAULT_HEARTBEAT_S ? self->options.pulse_s : DEFAULT_HEARTBEAT_S;
    uint64_t last_ms = max_u64(n->last_heartbeat_ms, n->health != NULL ? n->health->report_ms : 0);

    return n->up && loop_now_ms(loop) < last_ms + 1000 * pulse_s + LATE_MS;
}

/* One response may come from a process that has just been continued or started, and whose heartbeat is on its way. */
bool node_health_passes_probes(const struct data_node *n)
{
    return node_health_is_unresponsive(n) && n->health->probe.http.passes_unheard > 1 && n->rejection[0] == '\0';
}

enum probe_outcome node_health_probe_outcome(const struct master_node *self, const struct data_node *n)
{
    if (!n->up || n->health == NULL || node_health_is_unresponsive(n))
        return PROBES_PENDING;
    const struct node_probe *p = &n->health->probe;

    return p->leader_epoch == self->leader_epoch && p->up_ms == n->up_ms ? p->outcome : PROBES_PENDING;
}

bool node_health_awaits_probes(const struct loop *loop, const struct master_node *self, const struct topology *t)
{
    bool has_newcomer = false, is_pending = false;

    TOPOLOGY_FOREACH_NODE (n, t) {
        if (!n->up || !n->keeps_sets || node_health_is_unresponsive(n))
            continue;
        has_newcomer |= loop_now_ms(loop) < n->up_ms + MASTER_WARM_UP_MS;
        is_pending |= node_health_probe_outcome(self, n) == PROBES_PENDING;
    }
    return has_newcomer && is_pending;
}

const struct finding *node_health_unreached_peers(const struct data_node *n)
{
    for (uint32_t i = 0; i < n->health->count; i++)
        if (n->health->list[i].kind == FINDING_UNREACHABLE)
            return &n->health->list[i];
    return NULL;
}

static void keep(struct data_node *n, const struct findings *report, uint32_t peer_list, uint64_t now_ms)
{
    struct node_health *h = realloc(n->health, sizeof *h + report->count * sizeof *h->list);

    if (h == NULL)
        return;
    n->health = h;
    h->report_ms = now_ms;
    h->report_up_ms = n->up_ms;
    h->peer_list = peer_list;
    h->capacity = report->capacity;
    h->traffic = report->traffic;
    h->count = report->count;
    memcpy(h->list, report->list, report->count * sizeof *h->list);
    for (uint32_t i = 0; i < h->count; i++)
        memcpy(h->list[i].server, n->url, sizeof n->url);
}

static void compare_clocks(struct data_node *n, struct findings *report, uint64_t now_s)
{
    struct finding f = finding_of(FINDING_OTHER, SEVERITY_AT_RISK, n->url);
    uint64_t server_s = server_clock_system_s(n);
    bool was_off = n->health->clock_off;

    if (server_s == 0)
        server_s = report->sent_s;
    uint64_t apart_s = clock_distance(server_s, now_s);

    n->health->clock_off = server_s != 0 && apart_s > (was_off ? CLOCK_TOLERANCE_S - HYSTERESIS_S : CLOCK_TOLERANCE_S);
    server_clock_set_wrong(n, n->health->clock_off);
    if (!n->health->clock_off)
        return;
    int64_t offset_s = (int64_t)min_u64(server_s, INT64_MAX) - (int64_t)now_s;

    f.faults = FAULT_CLOCK;
    finding_say(f.what, "The clock of %s is %s.", n->url, phrase_clock_offset(offset_s).text);
    finding_say(f.advice, "Synchronize the clocks of this server and of the masters with NTP.");
    findings_add(report, &f);
    if (!was_off)
        log_warning("%s", f.what);
}

struct traffic node_health_take(struct data_node *n, const struct json_t *json, uint32_t peer_list, const struct loop *loop)
{
    struct findings *report = malloc(sizeof *report);
    struct traffic increase = {0};

    if (report != NULL && node_health_of(n) != NULL && findings_take(json, loop_wall_s(loop), report) == 0) {
        compare_clocks(n, report, loop_wall_s(loop));
        if (!node_health_is_current(n) || n->health->dirs.unlisted[0].id[0] != '\0')
            dir_history_take(json, &n->health->dirs);
        if (node_health_is_current(n))
            increase = traffic_since(&report->traffic, &n->health->traffic);
        else
            own_daemons_take(json, &n->health->daemons);
        keep(n, report, peer_list, loop_now_ms(loop));
        n->has_failed_disk = false;
        n->has_journal_dir_fault = false;
        for (uint32_t i = 0; i < report->count; i++) {
            n->has_failed_disk |= report->list[i].kind == FINDING_DISK_FAILED;
            n->has_journal_dir_fault |= report->list[i].kind == FINDING_JOURNAL_DIR;
        }
    }
    free(report);
    return increase;
}

const struct data_node *node_health_beside_master(const struct topology *t, const char *master)
{
    const struct data_node *found = NULL;
    bool is_ambiguous = false;
    struct addr at;

    if (addr_parse(bytes_str(master), &at) != 0)
        return NULL;
    TOPOLOGY_FOREACH_NODE (n, t) {
        if (!n->up || strcmp(n->addr.host, at.host) != 0)
            continue;
        if (n->health != NULL && strcmp(n->health->daemons.addresses[OWN_MASTER], master) == 0)
            return n;
        is_ambiguous |= found != NULL && !placement_same_rack(found, n);
        found = n;
    }
    return is_ambiguous ? NULL : found;
}

static bool is_gateway(const char *running, const char *wanted)
{
    return running[0] != '\0' && (wanted == NULL || strcmp(running, wanted) == 0);
}

static const char *find_gateway(const struct topology *t, enum own_daemon kind, const char *address)
{
    if (is_gateway(own_daemons_address(kind), address))
        return own_daemons_address(kind);
    TOPOLOGY_FOREACH_NODE (n, t) {
        bool responds = node_health_is_current(n) && !node_health_is_unresponsive(n);

        if (responds && is_gateway(n->health->daemons.addresses[kind], address))
            return n->health->daemons.addresses[kind];
    }
    return NULL;
}

bool node_health_advise_on_gateway(const struct topology *t, enum own_daemon kind, const char *address, struct finding *f)
{
    const char *running = find_gateway(t, kind, address);

    if (running == NULL)
        return false;
    finding_say(f->advice, "The gateway %.100s is running, and may still be starting. If this lasts, read its log.", running);
    return true;
}

const struct dir_history_unlisted *node_health_next_unlisted(struct topology *t, const struct data_node *n, uint32_t *index)
{
    while (node_health_is_current(n) && *index < DIR_HISTORY_IDS_MAX) {
        const struct dir_history_unlisted *dir = &n->health->dirs.unlisted[(*index)++];

        if (dir->id[0] != '\0' && topology_uuid_owner(t, NULL, bytes_str(dir->id)) == NULL)
            return dir;
    }
    return NULL;
}

bool node_health_has_absent_dir(struct topology *t, const struct data_node *n)
{
    uint32_t index = 0;

    for (uint32_t i = 0; node_health_is_current(n) && i < n->health->count; i++)
        if (n->health->list[i].kind == FINDING_DIRECTORY_MISSING)
            return true;
    return node_health_next_unlisted(t, n, &index) != NULL;
}

static bool has_reported_faults(const struct data_node *n)
{
    if (!node_health_is_current(n))
        return false;
    for (uint32_t i = 0; i < n->health->count; i++)
        if (n->health->list[i].kind == FINDING_UNKNOWN)
            return false;
    return true;
}

bool node_health_is_starting(const struct loop *loop, const struct data_node *n)
{
    bool is_new = loop_now_ms(loop) < n->up_ms + FIRST_REPORT_MS;

    return n->up && (n->loading || (n->keeps_sets && is_new && !has_reported_faults(n)));
}

bool node_health_may_lack_dir(const struct loop *loop, struct topology *t, const struct data_node *n)
{
    return node_health_is_starting(loop, n) || node_health_has_absent_dir(t, n);
}

const char *node_health_words(const struct finding *f)
{
    static const char *const words[FINDING_KINDS] = {
        [FINDING_SERVER_DOWN] = "not responding",
        [FINDING_DIRECTORY_MISSING] = "directory missing",
        [FINDING_BROKEN] = "damaged volumes",
        [FINDING_CORRUPT] = "corrupt records",
        [FINDING_STALE] = "stale replicas",
        [FINDING_DISK_FULL] = "disk full",
        [FINDING_READ_ONLY] = "read-only volumes",
        [FINDING_SLOW] = "slow",
        [FINDING_SPACE] = "filling up",
        [FINDING_CERTIFICATE] = "certificate expiring",
        [FINDING_SECURITY] = "cannot restart",
        [FINDING_UNREACHABLE] = "network fault",
        [FINDING_FAILING_REQUESTS] = "failing requests",
    };

    if (f->is_faulty_node)
        return "faulty";
    return words[f->kind] != NULL ? words[f->kind] : severity_name(f->severity);
}

const char *node_health_problem(const struct data_node *n)
{
    const struct finding *worst = node_health_is_current(n) && n->health->count > 0 ? n->health->list : NULL;

    return worst != NULL && worst->severity != SEVERITY_FINE ? node_health_words(worst) : NULL;
}

bool node_health_has_read_only_fault(const struct data_node *n)
{
    for (uint32_t i = 0; node_health_is_current(n) && i < n->health->count; i++) {
        const struct finding *f = &n->health->list[i];

        if (f->severity != SEVERITY_FINE && (f->kind == FINDING_READ_ONLY || f->kind == FINDING_BROKEN))
            return true;
    }
    return false;
}
