/* Checks a stop against the replicas, the shards, the placement of new volumes, the masters and the gateways. */
#include "master/admin/stop_check.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "master/admin/stop_targets.h"
#include "master/base/key_reports.h"
#include "master/base/planned_stops.h"
#include "master/base/registers.h"
#include "master/coding/coded_volume.h"
#include "master/journals/journals.h"
#include "master/journals/partitions.h"
#include "master/policy/loss.h"
#include "master/policy/policy.h"
#include "master/raft/members.h"
#include "master/repair/planner.h"
#include "master/sets/node_health.h"
#include "master/sets/verdict.h"
#include "master/topology/disk_report.h"
#include "master/topology/volume_layout.h"
#include "needle/err.h"
#include "net/cluster/attachment.h"
#include "net/health/advice.h"
#include "net/sys/clock.h"

/* The heartbeats have reported the files of a layout that has been idle for so long. */
#define IDLE_S           60u
/* The masters notice the loss of one of them later than that of the volume server in its process. */
#define MASTER_NOTICE_MS 10000u

enum obstacle {
    OBSTACLE_UNKNOWN,
    OBSTACLE_REPLICAS,
    OBSTACLE_JOURNALS,
    OBSTACLE_SHARDS,
    OBSTACLE_WRITES,
    OBSTACLE_MASTERS,
    OBSTACLE_GATEWAYS,
    OBSTACLE_RESTART,
    OBSTACLE_KEYS,
    OBSTACLES,
};

static const char *const obstacle_names[OBSTACLES] = {"unknown", "replicas", "journals", "shards", "writes",
                                                      "masters", "gateways", "restart",  "keys"};

struct volume_group {
    uint32_t count, example_id;
};

struct check {
    struct stop_checker *checker;
    const struct stop_targets *targets;
    struct stop_targets absent; /* the targets, the faulty nodes, and the daemons whose planned stop is pending */
    struct stop_verdict *out;
    bool is_permanent;
    struct id_table seen; /* the volumes that have been looked at */
    struct volume_group unreadable, too_few, read_only, undecodable;
    bool stops_journals;
};

/* A line that does not fit is dropped. */
static void add_line(char text[STOP_TEXT_MAX], const char *fmt, ...) __attribute__((format(printf, 2, 3)));
static void add_line(char text[STOP_TEXT_MAX], const char *fmt, ...)
{
    char line[SENTENCE_MAX];
    size_t used = strlen(text);
    va_list args;

    va_start(args, fmt);
    (void)vsnprintf(line, sizeof line, fmt, args);
    va_end(args);
    if (used + strlen(line) + 2 <= STOP_TEXT_MAX)
        (void)snprintf(text + used, STOP_TEXT_MAX - used, "%s\n", line);
}

/* Records the obstacle, and returns the text for its reason. */
static char *object(const struct check *c, enum obstacle obstacle)
{
    c->out->obstacles |= 1u << obstacle;
    return c->out->reasons;
}

/* ---- volumes ---- */

static void add_to_group(struct volume_group *g, uint32_t volume_id)
{
    if (g->count++ == 0)
        g->example_id = volume_id;
}

struct replica_tally {
    uint32_t stopping, left, wanted, required;
};

/* A replica that has not been verified since its server restarted does not serve reads by itself. */
static bool can_stand_alone(const struct condition *condition, const struct replica_view *r)
{
    return replica_serves(r) && (condition->unmanaged || r->report->state == DFS_PB__REPLICA_STATE__REPLICA_HEALTHY);
}

static struct replica_tally tally_set(const struct check *c, const struct condition *condition)
{
    struct replica_tally t = {.wanted = condition->set_view.wanted, .required = condition->set_view.required};

    FOREACH_REPLICA (r, &condition->set_view) {
        if (stop_targets_have_server(c->targets, r->node))
            t.stopping += r->role == ROLE_FULL;
        else if (!stop_targets_have_server(&c->absent, r->node))
            t.left += can_stand_alone(condition, r);
    }
    return t;
}

static struct replica_tally tally_without_set(const struct check *c, const struct topo_volume *v)
{
    uint32_t wanted = replica_placement_copies(v->layout->placement);
    struct replica_tally t = {.wanted = wanted, .required = wanted};

    for (uint32_t i = 0; i < topo_volume_named(v); i++) {
        t.stopping += stop_targets_have_server(c->targets, v->replicas[i].node);
        t.left += !stop_targets_have_server(&c->absent, v->replicas[i].node);
    }
    return t;
}

static bool is_empty(const struct check *c, const struct topo_volume *v)
{
    for (uint32_t i = 0; i < v->replica_count; i++)
        if (replica_live_files(&v->replicas[i]) > 0)
            return false;
    return v->layout->used_s + IDLE_S < loop_wall_s(c->checker->loop);
}

/* If a complete volume cannot spare even one replica, as with 001, waiting does not help.  That is no obstacle, because new
 * data goes to other volumes, which check_new_volumes() verifies. */
static void judge_replicas(struct check *c, const struct topo_volume *v, struct replica_tally t)
{
    if (t.stopping == 0 || t.left >= t.required || is_empty(c, v))
        return;
    if (t.left > 0 && t.left + 1 >= t.wanted) {
        add_to_group(&c->read_only, v->id);
        return;
    }
    add_to_group(t.left == 0 ? &c->unreadable : &c->too_few, v->id);
    c->stops_journals |= collection_holds_journals(volume_layout_role(v->layout));
}

static bool loses_shards(const struct check *c, const struct shard_set_view *s)
{
    uint32_t absent = 0;
    bool has_target = false;

    FOREACH_HOLDER (h, s) {
        if (h->role != HOLDER_ADMITTED || !stop_targets_have_server(&c->absent, h->node))
            continue;
        absent |= 1u << h->shard;
        has_target |= stop_targets_have_server(c->targets, h->node);
    }
    return has_target && __builtin_popcount(s->usable & ~absent) < s->record.data_shards;
}

static void judge_shards(struct check *c, const struct coded_volume *v)
{
    FOREACH_SHARD_SET (s, v) {
        if (coded_volume_needs(v, s) && loses_shards(c, s)) {
            add_to_group(&c->undecodable, v->id);
            return;
        }
    }
}

static int judge_volume(struct check *c, uint32_t volume_id)
{
    const struct topo_volume *reported = topology_find(c->checker->topology, volume_id);
    struct set_record set;
    struct coded_volume v;

    if (id_table_find(&c->seen, volume_id) != NULL)
        return 0;
    if (id_table_get(&c->seen, volume_id, sizeof volume_id) == NULL)
        return DFS_ENOMEM;
    if (controller_is_active(c->checker->controller) && coded_volume_get(c->checker->coding, volume_id, &v)) {
        judge_shards(c, &v);
        if (reported != NULL && !set_view_has_expired(&v.replicas.set_view))
            judge_replicas(c, reported, tally_set(c, &v.replicas));
        return 0;
    }
    bool is_deleted =
        fsm_sets_find(&raft_cluster_fsm(c->checker->raft)->sets, volume_id, &set) && (set.flags & SET_IS_DELETED) != 0;

    if (reported != NULL && !is_deleted)
        judge_replicas(c, reported, tally_without_set(c, reported));
    return 0;
}

static int judge_shards_in(struct check *c, const struct data_node *n, uint32_t dir)
{
    uint32_t location = controller_location(c->checker->controller, n, dir);
    uint32_t count = 0;
    const uint32_t *ids = location != 0 ? shard_sets_volumes_at(c->checker->controller, location, &count) : NULL;
    int rc = 0;

    for (uint32_t i = 0; rc == 0 && i < count; i++)
        rc = judge_volume(c, ids[i]);
    return rc;
}

static void judge_restart(const struct check *c, const struct data_node *n)
{
    for (uint32_t i = 0; !c->is_permanent && node_health_is_current(n) && i < n->health->count; i++)
        if (n->health->list[i].kind == FINDING_SECURITY && n->health->list[i].severity != SEVERITY_FINE)
            add_line(object(c, OBSTACLE_RESTART), "%s", n->health->list[i].what);
}

static int judge_server(struct check *c, const struct data_node *n)
{
    int rc = 0;

    if (!n->up) {
        add_line(c->out->notes, "%s is %s already.", n->url,
                 node_is_faulty(c->checker->controller, n, NULL) ? "out of service" : "down");
        return 0;
    }
    if (node_health_is_starting(c->checker->loop, n) && !node_is_faulty(c->checker->controller, n, NULL))
        add_line(object(c, OBSTACLE_UNKNOWN), "%s is starting, and has not reported all its volumes yet.", n->url);
    judge_restart(c, n);
    if (n->legacy_shards != NULL)
        add_line(c->out->notes, "%s has shards that SeaweedFS has made, which were not checked.", n->url);
    for (uint32_t i = 0; rc == 0 && i < n->volume_count; i++)
        rc = judge_volume(c, n->volumes[i]->id);
    for (uint32_t i = 0; rc == 0 && controller_is_active(c->checker->controller) && i < n->uuid_count; i++)
        rc = judge_shards_in(c, n, i);
    return rc;
}

static struct phrase phrase_group(const struct volume_group *g)
{
    struct phrase p;

    if (g->count == 1)
        (void)snprintf(p.text, sizeof p.text, "Volume %u", g->example_id);
    else
        (void)snprintf(p.text, sizeof p.text, "%.32s volumes, such as %u,", phrase_number(g->count).text, g->example_id);
    return p;
}

static int check_volumes(struct check *c)
{
    const char *setting = min_replicas_name(raft_cluster_fsm(c->checker->raft)->min_replicas);
    const struct id_table *servers = &c->targets->servers;
    int rc = 0;

    for (const struct stop_server *s = id_table_next(servers, 0); rc == 0 && s != NULL; s = id_table_next(servers, s->number))
        rc = judge_server(c, s->node);
    if (c->unreadable.count > 0)
        add_line(object(c, OBSTACLE_REPLICAS), "%s would have no current replica, and could not be read.",
                 phrase_group(&c->unreadable).text);
    if (c->too_few.count > 0)
        add_line(object(c, OBSTACLE_REPLICAS), "%s would have fewer current replicas than -minReplicas %s requires.",
                 phrase_group(&c->too_few).text, setting);
    if (c->stops_journals)
        add_line(object(c, OBSTACLE_JOURNALS),
                 "That includes journals, on which whole buckets, file systems and virtual disks depend.");
    if (c->undecodable.count > 0)
        add_line(object(c, OBSTACLE_SHARDS), "%s would have too few shards, and could not be read.",
                 phrase_group(&c->undecodable).text);
    if (c->read_only.count > 0)
        add_line(c->out->notes, "%s would accept no overwrites meanwhile, because -minReplicas is %s.",
                 phrase_group(&c->read_only).text, setting);
    return rc;
}

/* ---- new volumes ---- */

static int assess(struct policies *policies, const struct loss *loss, struct loss_effect *out)
{
    struct loss_model model;
    int rc = loss_model_init(&model, policies);

    if (rc == 0)
        rc = loss_assess(&model, loss, out);
    loss_model_release(&model);
    return rc;
}

static bool is_target(const struct data_node *n, uint8_t, const void *check)
{
    const struct check *c = check;

    return stop_targets_have_server(c->targets, n);
}

static bool is_absent(const struct data_node *n, uint8_t, const void *check)
{
    const struct check *c = check;

    return stop_targets_have_server(&c->absent, n);
}

static void add_sentence(void *text, const char *sentence)
{
    add_line(text, "%s", sentence);
}

static int check_new_volumes(const struct check *c)
{
    struct loss_effect effect;
    int rc = assess(c->checker->policies, &(struct loss){.includes = is_target, .coincides = is_absent, .arg = c}, &effect);
    bool is_lasting = false;

    if (rc != 0 || effect.count == 0)
        return rc;
    loss_effect_report(c->checker->policies, &effect, &(struct reporter){.say = add_sentence, .arg = object(c, OBSTACLE_WRITES)});
    for (uint32_t i = 0; i < effect.count && i < LOSS_WRITES_MAX; i++)
        is_lasting |= effect.writes[i].is_lasting;
    if (is_lasting)
        add_line(c->out->notes, "Waiting does not help: add servers, lower -minReplicas if it is above 1, or accept that those "
                                "writes fail meanwhile.");
    return 0;
}

struct drained {
    const struct data_node *node;
    const struct disk_report *disk; /* NULL: all of them */
};

static bool is_drained(const struct data_node *n, uint8_t disk_type, const void *drained)
{
    const struct drained *d = drained;

    if (n != d->node || d->disk == NULL)
        return n == d->node;
    for (const struct disk_report *other = n->disks; other < n->disks + n->disk_count; other++)
        if (other != d->disk && disk_type_suits(other->disk_type, disk_type) && rack_census_counts_disk(other))
            return false;
    return disk_type_suits(d->disk->disk_type, disk_type);
}

void stop_check_drain(struct policies *policies, const struct data_node *n, const struct disk_report *disk,
                      const struct reporter *reporter)
{
    struct loss loss = {.includes = is_drained, .arg = &(struct drained){n, disk}, .is_drain = true};
    struct loss_effect effect;

    if (assess(policies, &loss, &effect) != 0 || effect.count == 0)
        return;
    reportf(reporter, "Warning: without this %s, some collections can get no new volumes.", disk != NULL ? "disk" : "server");
    loss_effect_report(policies, &effect, reporter);
}

/* ---- masters ---- */

static bool has_just_stopped(const struct stop_checker *checker, const char *master)
{
    TOPOLOGY_FOREACH_NODE (n, checker->topology) {
        if (n->up || n->health == NULL || loop_now_ms(checker->loop) >= n->last_heartbeat_ms + MASTER_NOTICE_MS)
            continue;
        if (strcmp(n->health->daemons.addresses[OWN_MASTER], master) == 0)
            return true;
    }
    return false;
}

static void note_master(const struct check *c, const struct raft_member *member, const char *name)
{
    bool is_stopping = stop_targets_have_address(c->targets, name);
    bool may_be_inside = c->targets->has_rack || (c->targets->has_data_center && member->data_center[0] == '\0');

    if (is_stopping && c->is_permanent && raft_view(c->checker->raft)->member_count > 1)
        add_line(c->out->notes, "It also runs the master %s. To retire that, add another master, and then run: %s", name,
                 advice_command("dfs node rm -master %s %s", c->checker->self->address, name).text);
    else if (is_stopping)
        add_line(c->out->notes, "This includes the master %s.", name);
    else if (may_be_inside && member->voter && node_health_beside_master(c->checker->topology, name) == NULL)
        add_line(c->out->notes, "It is unknown where the master %s is. If it stops too, name it as well.", name);
}

static void check_majority(const struct check *c)
{
    const struct raft_view *v = raft_view(c->checker->raft);
    uint32_t voters = 0, stopping = 0, left = 0;

    for (const struct raft_member *member = v->members; member < v->members + v->member_count; member++) {
        struct master_name name = master_name(member->address);

        voters += member->voter;
        if (member->up)
            note_master(c, member, name.text);
        if (!member->voter || !member->up)
            continue;
        if (stop_targets_have_address(c->targets, name.text))
            stopping++;
        else if (!stop_targets_have_address(&c->absent, name.text))
            left += !member->cannot_write && (member->self || !has_just_stopped(c->checker, name.text));
    }
    if (stopping == 0 || left > voters / 2)
        return;
    if (voters == 1)
        add_line(object(c, OBSTACLE_MASTERS), "The only voting master would stop. Without it, %s.", majority_loss_effects());
    else
        add_line(object(c, OBSTACLE_MASTERS), "Only %u of the %u voting masters would be working. Without a majority, %s.", left,
                 voters, majority_loss_effects());
}

/* ---- gateways ---- */

/* The masters know the number of a service's gateways, but only the addresses of those that hold a partition or run with a
 * volume server. */
struct gateway_tally {
    uint32_t partitions, running;
    struct address_list stopping; /* also by a planned stop */
    char target[ADDR_TEXT_MAX];   /* one of them that is among the targets, or "" */
    bool holder_stays, other_stays;
};

static int add_stopping(const struct check *c, const char *address, struct gateway_tally *t)
{
    if (t->target[0] == '\0' && stop_targets_have_address(c->targets, address))
        (void)snprintf(t->target, sizeof t->target, "%s", address);
    return address_list_add(&t->stopping, address);
}

static int tally_holders(const struct check *c, enum journal_kind kind, struct gateway_tally *t)
{
    struct partition_status p;
    int rc = 0;

    for (uint32_t cursor = 0; rc == 0 && partition_status_next(c->checker->journals, kind, &cursor, &p);) {
        const char *address = p.view.reg.address;

        t->partitions++;
        if (!p.is_held || strncmp(address, TOOL_ADDRESS_PREFIX, strlen(TOOL_ADDRESS_PREFIX)) == 0)
            continue;
        t->running = (uint32_t)max_u64(t->running, p.view.report.common.gateways);
        if (stop_targets_have_address(&c->absent, address))
            rc = add_stopping(c, address, t);
        else
            t->holder_stays = true;
    }
    return rc;
}

static int tally_servers(const struct check *c, enum own_daemon daemon, struct gateway_tally *t)
{
    int rc = 0;

    TOPOLOGY_FOREACH_NODE (n, c->checker->topology) {
        const char *address = node_health_is_current(n) ? n->health->daemons.addresses[daemon] : "";

        if (rc != 0 || address[0] == '\0')
            continue;
        if (stop_targets_have_address(&c->absent, address))
            rc = add_stopping(c, address, t);
        else
            t->other_stays = true;
    }
    return rc;
}

/* Each of those may have a gateway whose address is unknown. */
static uint32_t count_other_hosts(const struct address_list *hosts, const struct address_list *gateways)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < hosts->count; i++) {
        bool has_gateway = false;

        for (uint32_t k = 0; k < gateways->count && !has_gateway; k++)
            has_gateway = address_is_on(gateways->all[k], hosts->all[i]);
        count += !has_gateway;
    }
    return count;
}

static int check_service(const struct check *c, enum journal_kind kind, enum own_daemon daemon, const char *service)
{
    struct gateway_tally t = {0};
    int rc = tally_holders(c, kind, &t);

    if (rc == 0)
        rc = tally_servers(c, daemon, &t);
    bool may_stop_one = t.target[0] != '\0' || (t.stopping.count > 0 && count_other_hosts(&c->targets->hosts, &t.stopping) > 0);

    if (rc == 0 && t.partitions > 0 && may_stop_one && !t.holder_stays) {
        uint32_t uncertain = t.other_stays ? 0 : count_other_hosts(&c->absent.hosts, &t.stopping);

        if (t.running <= t.stopping.count + uncertain)
            add_line(object(c, OBSTACLE_GATEWAYS), "The %s gateway %s would stop, and no other is known to take over.", service,
                     t.target[0] != '\0' ? t.target : t.stopping.all[0]);
    }
    free(t.stopping.all);
    return rc;
}

static bool stops_gateway(const struct stop_targets *t, const struct gateway_name *g)
{
    for (uint32_t i = 0; i < t->hosts.count; i++)
        if (gateway_name_matches(g, t->hosts.all[i]))
            return true;
    for (uint32_t i = 0; i < t->addresses.count; i++)
        if (gateway_name_matches(g, t->addresses.all[i]))
            return true;
    return false;
}

static bool stops_disk_gateway(const struct stop_targets *t, const struct journal_register *reg)
{
    const struct gateway_name g = attachment_gateway_of(reg);

    return stops_gateway(t, &g) || stop_targets_have_address(t, reg->address);
}

static bool leaves_gateway_for_clients(const struct check *c)
{
    const struct gateway_list *l = &c->checker->journals->registry.gateways;

    for (const struct listed_gateway *g = l->v; g < l->v + l->count; g++)
        if (listed_gateway_is_running(g, clock_mono_ms()) && !stops_gateway(&c->absent, &g->name) &&
            !stop_targets_have_address(&c->absent, g->name.text))
            return true;
    return false;
}

/* No other gateway takes over a disk that has a guest.  Only a client that names itself can move. */
static void check_disks(const struct check *c)
{
    const struct fsm_journals *journals = registers_of(c->checker->raft);
    const struct journal_register *example = NULL;
    bool clients_can_move = leaves_gateway_for_clients(c);
    uint32_t count = 0;

    for (uint32_t i = 0; i < journals->count; i++) {
        const struct journal_register *reg = &journals->all[i].reg;
        struct journal_view view;

        if (reg->kind != JOURNAL_KIND_DISK || reg->holder == 0 || !stops_disk_gateway(c->targets, reg))
            continue;
        if (clients_can_move && attachment_has_client(&reg->attachment) && reg->attachment.gateway.can_move &&
            !attachment_is_shared(&reg->attachment)) /* the other gateway may have the other side of the migration */
            continue;
        registry_view(c->checker->journals, reg, &view);
        if (view.lease_left_ms == 0 || (!attachment_is_active(&reg->attachment) && view.report.clients == 0))
            continue;
        example = reg;
        count++;
    }
    if (example != NULL)
        add_line(object(c, OBSTACLE_GATEWAYS), "The NBD gateway %s would stop, and %s in use, such as '%s'.", example->address,
                 phrase_count(count, "virtual disk is", "virtual disks are").text, example->name);
}

/* ---- keys ---- */

/* A restart may be the remedy for a wrong key, so such a daemon may stop, even if there are more of them. */
static void check_keys(const struct check *c)
{
    uint64_t now_ms = loop_now_ms(c->checker->loop);
    const struct key_report *other = NULL;
    bool stops_wrong_daemon = false;

    for (const struct key_report *r = NULL; (r = key_reports_next(c->checker->key_reports, r, now_ms)) != NULL;) {
        const struct data_node *n = topology_node_at(c->checker->topology, bytes_str(r->name));
        enum key_fault fault = key_report_fault(r);
        bool stops = stop_targets_have_server(c->targets, n) || stop_targets_have_address(c->targets, r->name);

        if (fault == KEY_FAULT_RESTART && stops && n == NULL) /* else judge_restart() has said it */
            add_line(object(c, OBSTACLE_RESTART), "%s", key_report_finding(r).what);
        if (fault == KEY_FAULT_NONE || fault == KEY_FAULT_RESTART)
            continue;
        if (stops)
            add_line(c->out->notes, "%s", key_report_finding(r).what);
        stops_wrong_daemon |= stops;
        other = r;
    }
    if (other != NULL && !stops_wrong_daemon)
        add_line(object(c, OBSTACLE_KEYS), "%s", key_report_finding(other).what);
}

/* ---- the verdict ---- */

static void note_planned_stop(const struct check *c, const char *address)
{
    if (!stop_targets_have_address(c->targets, address))
        add_line(c->out->notes, "%s counts as stopped until it has been restarted, because its stop is planned. To end that: %s",
                 address, advice_command("dfs ok-to-stop -cancel -master %s %s", c->checker->self->address, address).text);
}

/* Names the daemons that still run, and yet were counted as stopped. */
static void note_planned_stops(const struct check *c)
{
    const struct raft_view *v = raft_view(c->checker->raft);
    struct planned_stop stop;

    for (uint32_t cursor = 0; planned_stops_next(c->checker->stops, &cursor, &stop);) {
        const struct data_node *n = topology_node_at(c->checker->topology, bytes_str(stop.server));

        if (n != NULL && n->up && planned_stop_is_pending(c->checker->stops, &stop))
            note_planned_stop(c, stop.server);
    }
    for (const struct raft_member *member = v->members; member < v->members + v->member_count; member++)
        if (member->up && planned_stop_is_pending_for(c->checker->stops, member))
            note_planned_stop(c, master_name(member->address).text);
}

/* The other daemons of a node with slow disks or a wrong clock still work. */
static bool counts_as_stopped(const struct controller *controller, const struct data_node *n)
{
    struct verdict v;

    return node_is_faulty(controller, n, &v) && v.cause != VERDICT_SLOW && v.cause != VERDICT_CLOCK;
}

static int add_faulty_nodes(struct check *c)
{
    struct verdict v;
    int rc = 0;

    TOPOLOGY_FOREACH_NODE (n, c->checker->topology) {
        if (rc != 0 || !counts_as_stopped(c->checker->controller, n))
            continue;
        rc = stop_targets_add_server(&c->absent, n);
        for (size_t i = 0; rc == 0 && n->health != NULL && i < OWN_DAEMONS; i++)
            if (n->health->daemons.addresses[i][0] != '\0')
                rc = address_list_add(&c->absent.addresses, n->health->daemons.addresses[i]);
        if (!stop_targets_have_server(c->targets, n))
            add_line(c->out->notes, "%s counts as stopped, because it is faulty.", n->url);
    }
    for (uint32_t cursor = 0; rc == 0 && verdict_next_lone_gateway(c->checker->controller, &cursor, &v);)
        rc = address_list_add(&c->absent.addresses, v.node);
    return rc;
}

static void check_all(struct check *c, int rc)
{
    *c->out = (struct stop_verdict){0};
    c->absent.checker = c->checker;
    if (rc == 0)
        rc = stop_targets_add_with_planned(&c->absent, c->targets);
    if (rc == 0)
        rc = add_faulty_nodes(c);
    if (rc == 0)
        rc = check_volumes(c);
    if (rc == 0)
        rc = check_new_volumes(c);
    check_majority(c);
    if (rc == 0)
        rc = check_service(c, JOURNAL_KIND_MAP, OWN_S3, "S3");
    if (rc == 0)
        rc = check_service(c, JOURNAL_KIND_FS, OWN_FS, "file system");
    check_disks(c);
    if (!c->is_permanent)
        check_keys(c);
    if (rc != 0)
        add_line(object(c, OBSTACLE_UNKNOWN), "The check is incomplete: %s.", dfs_err_text(rc));
    if (c->out->obstacles != 0)
        note_planned_stops(c);
    stop_targets_release(&c->absent);
    id_table_release(&c->seen);
}

void stop_check(const struct stop_targets *t, struct stop_verdict *out)
{
    check_all(&(struct check){.checker = t->checker, .targets = t, .out = out}, 0);
}

void stop_check_retirement(struct stop_checker *checker, const struct data_node *n, struct stop_verdict *out)
{
    struct stop_targets t = {.checker = checker};
    int rc = stop_targets_add_server(&t, n);

    check_all(&(struct check){.checker = checker, .targets = &t, .out = out, .is_permanent = true}, rc);
    stop_targets_release(&t);
}

static void report_lines(const char *text, const struct reporter *reporter)
{
    for (const char *end; (end = strchr(text, '\n')) != NULL; text = end + 1)
        reportf(reporter, "%.*s", (int)(end - text), text);
}

void stop_verdict_report(const struct stop_verdict *v, const struct reporter *reporter)
{
    report_lines(v->reasons, reporter);
    report_lines(v->notes, reporter);
}

void stop_verdict_json(const struct stop_verdict *v, struct jsonw *w)
{
    jsonw_put_bool(w, "OkToStop", v->obstacles == 0);
    jsonw_put_array(w, "Obstacles");
    for (unsigned i = 0; i < OBSTACLES; i++)
        if ((v->obstacles >> i & 1) != 0)
            report_to_json(w, obstacle_names[i]);
    jsonw_array_end(w);
}
