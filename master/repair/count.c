/* Counts volumes into the round's statistics, and records server events. */
#include "master/repair/count.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "master/base/locations.h"
#include "master/lookup/collections.h"
#include "master/repair/accept.h"
#include "master/repair/balancer.h"
#include "master/repair/conversion.h"
#include "master/repair/disk_drain.h"
#include "master/repair/drain.h"
#include "master/repair/lost_tails.h"
#include "master/repair/pins.h"
#include "master/repair/step.h"
#include "master/repair/transfers.h"
#include "master/repair/unmanaged_repair.h"
#include "master/sets/lost_writes.h"
#include "net/health/advice.h"

/* While it has one of these, the planner is not done with a volume. */
#define OUT_OF_SHAPE                                                                                                               \
    (TRAIT(UNDER_REPLICATED) | TRAIT(BACKFILLING) | TRAIT(OVER_REPLICATED) | TRAIT(MISPLACED) | TRAIT(MOVING) | TRAIT(CHANGING))

/* Returns the i-th server of a walk.  Without prefetching, a walk over thousands waits for memory for several milliseconds. */
static struct repair_node *walk_to(const struct repair_nodes *ds, uint32_t i)
{
    if (i + 2 * TOPOLOGY_NODES_AHEAD < ds->count) {
        const struct repair_node *far = ds->all[i + 2 * TOPOLOGY_NODES_AHEAD], *d = ds->all[i + TOPOLOGY_NODES_AHEAD];
        const struct data_node *near = ds->all[i + TOPOLOGY_NODES_AHEAD / 2]->node;

        __builtin_prefetch(&far->node);
        __builtin_prefetch(&far->now.heard);
        __builtin_prefetch(&far->last.heard);
        __builtin_prefetch(&far->dirs);
        __builtin_prefetch(d->dirs);
        data_node_prefetch(d->node);
        if (near != NULL) {
            __builtin_prefetch(near->uuids);
            controller_prefetch(near);
        }
    }
    return ds->all[i];
}

bool count_begin(struct repair *r)
{
    const char *host = NULL;
    bool changed = false;

    TOPOLOGY_FOREACH_NODE (n, r->deps.topology)
        repair_nodes_of(&r->repair_nodes, n);
    for (uint32_t i = 0; i < r->repair_nodes.count; i++) {
        struct repair_node *node = walk_to(&r->repair_nodes, i);

        node->now =
            (struct node_tally){.heard = repair_node_is_up(node) && (!node->node->keeps_sets || controller_sees_live(node->node))};
        if (node->now.heard)
            node->went_ms = 0;
    }
    drain_mark(r);
    for (uint32_t i = 0; i < r->repair_nodes.count; i++) {
        struct repair_node *node = walk_to(&r->repair_nodes, i);

        node->now.open = node->now.heard && repair_node_is_open(node);
        changed |= (node->now.open && !node->last.open) || (node->now.draining && !node->last.draining);
        changed |= disk_drain_mark(r, node);
        if (!repair_node_is_up(node))
            continue;
        r->round.many_hosts |= host != NULL && strcmp(host, node->node->addr.host) != 0;
        host = node->node->addr.host;
    }
    return changed;
}

/* ---- a volume ---- */

void count_traits(struct repair_stats *c, unsigned traits)
{
    for (unsigned t = 0; traits >> t != 0; t++)
        c->with[t] += traits >> t & 1;
}

static void count_absent(struct repair *r, const struct condition *condition, const struct replica_view *replica)
{
    struct repair_node *node = condition->set_view.awaits_restore ? NULL : repair_nodes_at(&r->repair_nodes, replica->url);

    if (node == NULL || condition->full >= condition->set_view.wanted)
        return;
    node->now.to_drain += replica->draining;
    if (replica->dir_gone) {
        node->now.lost++;
        if (replica->location > node->now.lost_location)
            node->now.lost_location = replica->location;
    } else if (replica->away_ms != 0) {
        node->now.absent++;
        node->now.under_replicated += condition->full > 0;
        node->went_ms = replica->away_ms;
    }
}

static void count_corrupt(struct repair *r, const struct condition *condition, const struct replica_view *replica)
{
    struct reporter reporter = planner_speaker(r, &r->round.repair_stats.corrupt);
    const uint64_t *keys = replica->report->corrupt_keys;
    char text[REPORT_KEYS_MAX * 24] = "";

    replica->node->repair_node->now.corrupt += replica->report->corrupt;
    r->round.repair_stats.corrupt_records += replica->report->corrupt;
    for (size_t i = 0, n = 0; keys != NULL && i < REPORT_KEYS_MAX && keys[i] != 0; i++)
        n += (size_t)snprintf(text + n, sizeof text - n, "%s %02" PRIx64, i == 0 ? ": key" : ",", keys[i]);
    reportf(&reporter, "Volume %u has %u of them on %s%s.", condition->set_view.set.volume_id, replica->report->corrupt,
            replica->url, text);
}

static struct advice_command advice_to_accept(uint32_t volume_id, const char *server, const char *master)
{
    return advice_command("dfs volume accept %u %s -master %s", volume_id, server, master);
}

/* Returns false if the replica waits for no other. */
static bool say_loss(const struct condition *condition, const struct replica_view *replica, const char *master,
                     const struct reporter *reporter)
{
    const struct replica_view *holder = lost_writes_holder(&condition->set_view);
    uint32_t id = condition->set_view.set.volume_id;

    if (holder == NULL)
        return false;
    const char *remedy = holder->node == NULL && !holder->dir_gone ? "Start that server" : "Make that replica available";

    reportf(reporter,
            "Volume %u on %s has lost acknowledged writes, which the replica on %s may have. %s. If it is permanently lost, accept "
            "the loss: %s",
            id, replica->url, holder->url, remedy, advice_to_accept(id, replica->url, master).text);
    return true;
}

/* For a broken replica.  Returns false if no full member is offline and may return. */
static bool say_offline_member(const struct condition *condition, const struct replica_view *broken, const char *master,
                               const struct reporter *reporter)
{
    uint32_t id = condition->set_view.set.volume_id;

    FOREACH_REPLICA (replica, &condition->set_view) {
        if (replica->role != ROLE_FULL || replica->node != NULL || replica_is_lost(replica) || replica->draining)
            continue;
        reportf(reporter,
                "Volume %u on %s is broken, and its replica on %s is offline. Start that server. If it is permanently lost, "
                "continue with the data of the broken replica: %s",
                id, broken->url, replica->url, advice_to_accept(id, broken->url, master).text);
        return true;
    }
    return false;
}

/* For full members that are up but unusable.  Each may have files that the others lack, so an operator chooses. */
static bool say_choice(const struct condition *condition, const char *master, const struct reporter *reporter)
{
    const struct replica_view *best = NULL;
    uint32_t id = condition->set_view.set.volume_id;

    FOREACH_REPLICA (replica, &condition->set_view)
        if (replica->role == ROLE_FULL && replica->replica != NULL && (replica->restored || replica_is_lost(replica)) &&
            (best == NULL || replica->replica->size_bytes > best->replica->size_bytes))
            best = replica;
    if (best == NULL)
        return false;
    if (best->lacks_writes ? say_loss(condition, best, master, reporter)
                           : !best->restored && say_offline_member(condition, best, master, reporter))
        return true;
    reportf(reporter, "Volume %u on %s is %s, or continue with the data of this replica: %s", id, best->url,
            best->restored ? "older than it was, as after a restore from a backup. Start the servers of its other replicas"
                           : "broken, and no intact replica is up. Fix the disks and restart the servers",
            advice_to_accept(id, best->url, master).text);
    return true;
}

/* Full members have missed no write, so any of them can serve.  Returns false if at most one is offline and may return. */
static bool say_any_will_do(const struct condition *condition, const char *master, const struct reporter *reporter)
{
    const struct replica_view *first = NULL, *last = NULL;
    uint32_t id = condition->set_view.set.volume_id;

    FOREACH_REPLICA (replica, &condition->set_view) {
        if (replica->role != ROLE_FULL || replica->away_ms == 0 || replica_is_lost(replica))
            continue;
        first = first != NULL ? first : replica;
        last = replica;
    }
    if (condition->unmanaged || first == last)
        return false;
    reportf(reporter,
            "Volume %u was last on %s, which is offline. Start that server. %s has missed no write either, and can serve alone. If "
            "no replica will return, write the volume off: %s",
            id, last->url, first->url, advice_to_accept(id, ACCEPT_NONE, master).text);
    return true;
}

/* It is given once for all log volumes, which leaves room for the advice on other volumes. */
static void advise_fixing_journal_dir(struct stats_examples *e)
{
    for (uint32_t i = 0; i < e->count; i++)
        if (strcmp(e->first[i], JOURNAL_DIR_FAULT_ADVICE) == 0)
            return;
    repair_stats_keep_example(e, JOURNAL_DIR_FAULT_ADVICE);
}

/* Ranks the full members of an unavailable volume.  It is easier to start a server than to get missing files back. */
static unsigned prospect_of(const struct replica_view *replica)
{
    if (replica_is_lost(replica))
        return 0;
    return replica->away_ms != 0 ? 2 : 1;
}

static void say_unavailable(struct repair *r, const struct condition *condition)
{
    struct reporter reporter = planner_speaker(r, &r->round.repair_stats.unavailable);
    const struct replica_view *last = condition->set_view.replicas, *old = NULL;
    uint32_t id = condition->set_view.set.volume_id;
    const char *fate = "which does not serve it", *remedy = "write the volume off";
    const char *unless = "Put its files back, and restart that server. If they are permanently lost";
    const char *starting = accept_starting_server(r, condition);
    const char *collection = collection_name_of(r->deps.lookups, condition->set_view.collection);
    char of_collection[100] = "";

    if (faulty_journal_dir_may_hold(r, condition)) {
        advise_fixing_journal_dir(&r->round.repair_stats.unavailable);
        return;
    }
    if (starting != NULL) {
        reportf(&reporter, "Volume %u may be on %s, which is starting. Wait until it has reported its volumes.", id, starting);
        return;
    }
    if (lost_tails_may_resolve(r, condition)) {
        reportf(&reporter,
                "Volume %u was in journal directories that are now empty. It is written off as soon as no journal needs it. Wait, "
                "or follow the advice about journals.",
                id);
        return;
    }
    if (say_choice(condition, r->deps.self->address, &reporter) || say_any_will_do(condition, r->deps.self->address, &reporter))
        return;
    FOREACH_REPLICA (replica, &condition->set_view) {
        if (replica->role == ROLE_FULL)
            last = last->role == ROLE_FULL && prospect_of(last) > prospect_of(replica) ? last : replica;
        else if (!replica_is_lost(replica) &&
                 (replica->replica != NULL || (old == NULL && replica->role == ROLE_EXPECTED && replica->node == NULL)))
            old = replica;
    }
    if (old != NULL)
        remedy = old->node != NULL ? "continue with an older replica" : "start the server of an older replica, then";
    else if (set_record_is_coded(&condition->set_view.set))
        remedy = "recover its blobs from the shards with `dfs ec join` (see `man dfs-check`), and only then write the volume off";
    if (last->dir_gone) {
        fate = "which has lost the directory";
        unless = "Mount its disk, or correct -dir and -journalDir and restart that server. If the disk is permanently lost";
    } else if (replica_is_lost(last)) {
        fate = "where its files are broken";
        unless = "Fix the disk or restore the files, and restart that server. If that is impossible";
    } else if (last->away_ms != 0) {
        fate = "which is offline";
        unless = "Start that server. If it is permanently lost";
    }
    if (collection != NULL && collection[0] != '\0')
        snprintf(of_collection, sizeof of_collection, " of collection '%.80s'", collection);
    if (condition->set_view.awaits_restore)
        reportf(&reporter,
                "Volume %u%s is in the backup that this cluster was restored from, but no server has reported it yet. Start "
                "the volume server on the restored directory. If the volume will not be restored, write it off: %s",
                id, of_collection, advice_to_accept(id, "none", r->deps.self->address).text);
    else
        reportf(&reporter, "Volume %u%s was last on %s, %s. %s, %s: %s", id, of_collection, last->url, fate, unless, remedy,
                advice_to_accept(id, old != NULL ? old->url : "none", r->deps.self->address).text);
}

/* Neither server knows of the other, so neither forwards.  A replica from VolumeCopy is part of a move, and soon the only one. */
static void say_doubled(struct repair *r, const struct condition *condition)
{
    struct reporter reporter = planner_speaker(r, &r->round.repair_stats.doubled);
    const struct replica_view *listed = NULL, *other = NULL;
    uint32_t id = condition->set_view.set.volume_id;

    if (!condition->unmanaged || condition->set_view.wanted != 1 || condition->full < 2 || condition->brought || condition->legacy)
        return;
    FOREACH_REPLICA (replica, &condition->set_view)
        if (replica_serves(replica))
            *(topo_volume_names(condition->set_view.volume, replica->node) ? &listed : &other) = replica;
    if (listed != NULL && other != NULL)
        reportf(&reporter,
                "Volume %u has a second replica on %s: reads from it return old blobs, and blobs written to it cannot be found. To "
                "quarantine it: %s",
                id, other->url, advice_to_accept(id, listed->url, r->deps.self->address).text);
}

/* Returns how many of its records were replaced. */
static uint64_t count_replicas(struct repair *r, const struct work_item *w, const struct condition *condition)
{
    uint64_t repaired = 0;

    FOREACH_REPLICA (replica, &condition->set_view) {
        if (replica_is_absent(replica))
            count_absent(r, condition, replica);
        else if (replica->node != NULL && replica->role != ROLE_OUTSIDE)
            replica->node->repair_node->now.to_drain += replica->draining;
        if (replica->node == NULL)
            continue;
        if (replica_is_backfilling(replica) &&
            !replica_waits_for_space(replica)) { /* one that rests must not hold up other repairs */
            struct transfer transfer = transfer_of(condition, replica, w->source);

            transfer_book(condition, &transfer, replica->report->done_bytes);
            r->round.done_bytes += min_u64(replica->report->done_bytes, condition->bytes);
        }
        if (replica->move == MOVE_RUNNING) {
            planner_book_local(condition, replica);
            r->round.done_bytes += min_u64(replica->report->done_bytes, condition->bytes);
        }
        r->round.local_moves += replica->move == MOVE_RUNNING || replica_has_just_moved(replica);
        if (replica_serves(replica) && replica->report->corrupt > 0)
            count_corrupt(r, condition, replica);
        replica->node->repair_node->now.repaired += replica->report->repaired;
        repaired += replica->report->repaired;
    }
    if ((condition->traits & TRAIT(UNAVAILABLE)) != 0 && r->round.repair_stats.unavailable.count < STATS_EXAMPLES_MAX)
        say_unavailable(r, condition);
    say_doubled(r, condition);
    return repaired;
}

/* Returns whether the volume is fully replicated, and yet expects a replica back. */
static bool count_expected(struct stats_server *first, const struct condition *condition)
{
    bool any = false;

    FOREACH_REPLICA (replica, &condition->set_view) {
        if (replica->role != ROLE_EXPECTED || replica->heard || !condition->set_view.unverified ||
            condition->full < condition->set_view.wanted)
            continue;
        if (first->volumes == 0)
            snprintf(first->url, sizeof first->url, "%s", replica->url);
        first->volumes += strcmp(first->url, replica->url) == 0;
        any = true;
    }
    return any;
}

/* Whether the move is done, or the volume has changed so that it no longer makes sense. */
static bool move_is_over(const struct work_item *item, const struct condition *condition)
{
    const struct replica_view *from = set_view_replica(&condition->set_view, item->move.from_location);

    return from == NULL || !replica_serves(from) || (condition->traits & (TRAIT(UNDER_REPLICATED) | TRAIT(CORRUPT))) != 0 ||
           (item->asked == item->move.to && (condition->traits & OUT_OF_SHAPE) == 0);
}

/* Whether the set looks like that of a volume that was created on a majority of its placement.  Such a volume has never had its
 * other replicas, so there is none to wait for.  A replica outside the set does not count if it is mounted or being opened,
 * because it is here already.  It was left out of the first set, or has returned after it was given up. */
static bool may_be_created_degraded(const struct set_view *s)
{
    uint32_t count = 0;

    FOREACH_REPLICA (replica, s)
        count += replica->role != ROLE_OUTSIDE ||
                 (replica->replica == NULL && replica->report->state != DFS_PB__REPLICA_STATE__REPLICA_UNVERIFIED);
    return (s->set.flags & SET_MAY_DEGRADE) != 0 && s->required <= count && count < s->wanted;
}

/* For an under-replicated volume.  The rebuild of a replica that has left a drained disk has nothing to wait for, and neither has a
 * volume that the previous leader was still creating. */
static bool previous_leader_may_have_waited(const struct condition *condition)
{
    return !condition->set_view.being_made && !may_be_created_degraded(&condition->set_view) &&
           !condition_has_replica_in_the_way(condition);
}

static void note_progress(const struct repair *r, struct work_item *item, const struct condition *condition)
{
    uint64_t done_bytes = 0;

    FOREACH_REPLICA (replica, &condition->set_view)
        if (replica_is_backfilling(replica))
            done_bytes += replica->report->done_bytes;
    if (condition->backfilling == 0)
        item->progress_ms = 0;
    else if (item->progress_ms == 0 || done_bytes != item->done_bytes)
        item->progress_ms = planner_now_ms(r);
    item->done_bytes = done_bytes;
}

/* `weed shell` moves a volume by copying a replica, and then deleting another. */
static void pin_copied_replica(struct repair *r, struct work_item *w, const struct condition *condition)
{
    FOREACH_REPLICA (replica, &condition->set_view) {
        if (replica->brought && (replica->role == ROLE_BACKFILLING || (condition->traits & TRAIT(OVER_REPLICATED)) != 0)) {
            pins_add(r, w, replica->location);
            return;
        }
    }
}

/* Returns the volume's traits, with those that only the planner knows of. */
static unsigned update_work_item(struct repair *r, struct work_item *item, const struct condition *condition)
{
    unsigned traits = condition->traits;

    if (!item->move.is_named && (item->outcome & TRAIT(BLOCKED)) != 0) /* the balance must not wait for an operator */
        planner_move_failed(r, item, NULL);
    if (item->move.to != NULL && (!(item->move.is_named || balancer_keeps(r, &item->move)) || move_is_over(item, condition)))
        item->move = (struct planned_move){0};
    if (item->move.to != NULL) {
        traits |= TRAIT(MOVING);
        r->round.repair_stats.balance_moves += !item->move.is_named;
    }
    if (item->asked != NULL &&
        (unmanaged_repair_watch(r, condition) || (condition->set_view.changing && condition->backfilling == 0))) {
        transfer_book(condition, &(struct transfer){item->asked, item->asked_dir, item->source}, 0);
        traits |= TRAIT(BACKFILLING);
    }
    if ((traits & TRAIT(UNDER_REPLICATED)) == 0)
        item->under_replicated_ms = 0;
    else if (item->under_replicated_ms == 0)
        item->under_replicated_ms = planner_now_ms(r);
    if (!r->counted && (condition->brought || (item->under_replicated_ms != 0 && previous_leader_may_have_waited(condition))))
        item->held_ms = planner_now_ms(r);
    if ((traits & OUT_OF_SHAPE) == 0)
        item->held_ms = 0;
    item->is_blocked &= (traits & OUT_OF_SHAPE) != 0;
    if ((traits & TRAIT(BACKFILLING)) == 0 && !(condition->legacy && (traits & TRAIT(OVER_REPLICATED)) != 0))
        item->asked = NULL;
    if (item->asked == NULL)
        item->source = 0;
    if (item->touched || r->round.whole)
        item->rest_rounds = 0;
    item->touched = false;
    return traits;
}

static uint8_t urgency_of(const struct repair *r, const struct condition *condition, unsigned traits)
{
    if ((traits & TRAIT(CONVERTING)) != 0)
        return URGENCY_CONVERSION;
    if (condition->full < condition->set_view.wanted)
        return (uint8_t)min_u64(condition->full, URGENCY_LEAST - 1);
    return (traits & OUT_OF_SHAPE) != 0 || (condition->shares_host && r->round.many_hosts) ? URGENCY_LEAST : URGENCY_NONE;
}

void count_volume(struct repair *r, uint32_t volume_id)
{
    struct work_item *row = id_table_find(&r->work_items, volume_id), c = {.volume_id = volume_id};
    struct condition condition;

    if (planner_look(r, volume_id, &condition)) {
        c = row != NULL ? *row : c;
        c.in_sums = count_replicas(r, &c, &condition) > 0;
        c.in_sums |= count_expected(&r->round.repair_stats.expected, &condition);
        c.in_sums |= disk_drain_count(r, &c, &condition);
        note_progress(r, &c, &condition);
        pin_copied_replica(r, &c, &condition);
        c.traits = (uint16_t)update_work_item(r, &c, &condition);
        c.urgency = urgency_of(r, &condition, c.traits);
        conversion_count(r, &c, &condition);
        if ((c.traits & TRAIT(UNAVAILABLE)) != 0)
            unavailable_volumes_add(&r->round.unavailable, volume_id);
        count_traits(&r->round.repair_stats, c.traits);
        if (condition.set_view.volume != NULL)
            gauges_add(&r->round.gauges, condition.set_view.volume, c.traits);
    } else if (condition.set_view.set.generation != 0) {
        r->round.deleted++;
        c.in_sums = true;
    }
    if (c.traits == 0 && c.urgency == URGENCY_NONE && !c.in_sums) {
        if (row != NULL)
            id_table_remove(&r->work_items, volume_id);
    } else if ((row = id_table_get(&r->work_items, volume_id, sizeof *row)) != NULL) {
        *row = c;
    } else {
        r->whole_ms = 0;
    }
}

/* ---- the servers ---- */

static void list_server(struct stats_servers *list, const struct stats_server *server)
{
    if (list->count++ < STATS_SERVERS_MAX)
        list->first[list->count - 1] = *server;
}

/* A server that has added or released a directory stays up, but is not heard until it has reported its replicas again. */
static bool is_reporting_again(const struct repair *r, const struct repair_node *node)
{
    const uint64_t patience_ms = 2000;

    return repair_node_is_up(node) && planner_now_ms(r) - node->went_ms < patience_ms;
}

static void record_absence(struct repair *r, struct repair_node *node)
{
    if (node->now.absent > 0 && !node->now.heard && !node->told.away && !is_reporting_again(r, node)) {
        planner_note(r, (struct event){EVENT_DOWN, node->url, 0, node->now.absent, NULL});
        node->told.away = true;
        node->told.went_s = loop_wall_s(r->deps.loop) - (planner_now_ms(r) - node->went_ms) / 1000;
    } else if (node->now.heard && node->told.away) {
        planner_note(r, (struct event){EVENT_BACK, node->url, 0, 0, NULL});
        node->told.away = false;
    }
    if (node->now.lost > 0 && node->now.lost_location != node->told.lost_location) {
        const char *uuid = raft_cluster_fsm(r->deps.raft)->locations[node->now.lost_location - 1].uuid;

        planner_note(r, (struct event){EVENT_DIR_LOST, node->url, 0, node->now.lost, uuid});
        node->told.lost_location = node->now.lost_location;
    }
    if (node->now.under_replicated > 0 && node->told.away) {
        struct stats_server absent = {.volumes = node->now.under_replicated, .since_s = node->told.went_s};

        memcpy(absent.url, node->url, sizeof absent.url);
        list_server(&r->round.repair_stats.absent, &absent);
    }
}

/* A server may return without a directory after its replicas were rebuilt elsewhere.  No volume shows that loss any more. */
static void record_unused_losses(struct repair *r, struct repair_node *node)
{
    const struct fsm *fsm = raft_cluster_fsm(r->deps.raft);

    if (!node->now.heard || !controller_sees_live(node->node))
        return;
    for (uint32_t i = 0; i < node->dir_count; i++) {
        uint32_t before = node->dirs[i].location;
        bool exists = i < node->node->uuid_count && !node->node->uuids[i].placeholder;

        node->dirs[i].location = exists ? controller_location(r->deps.controller, node->node, i) : 0;
        if (before == 0 || before == node->dirs[i].location || before > fsm->location_count || node->now.lost > 0)
            continue;
        const struct fsm_location *l = &fsm->locations[before - 1];

        if (l->use == LOCATION_IN_USE && before != node->told.lost_location &&
            locations_is_lost(r->deps.locations, l))
            planner_note(r, (struct event){EVENT_UNUSED_DIR_LOST, node->url, 0, 0, l->uuid});
    }
}

/* A server's counts begin at its start, and a replica's counts disappear with the replica. */
static void record_corruption(struct repair *r, struct repair_node *node)
{
    if (!node->now.heard || !controller_sees_live(node->node))
        return;
    if (node->now.corrupt > node->told.corrupt)
        planner_note(r, (struct event){EVENT_CORRUPT, node->url, 0, node->now.corrupt - node->told.corrupt, NULL});
    if (node->now.repaired > node->told.repaired) {
        planner_note(r, (struct event){EVENT_REPAIRED, node->url, 0, node->now.repaired - node->told.repaired, NULL});
        r->repaired_records += node->now.repaired - node->told.repaired;
    }
    node->told.corrupt = node->now.corrupt;
    node->told.repaired = node->now.repaired;
}

static void record_drain(struct repair *r, struct repair_node *node)
{
    struct stats_server left;

    if (!node->now.draining) {
        node->told.drained = false;
        return;
    }
    left = drain_left(r, node);
    if (!stats_server_is_drained(&left) || repair_node_is_up(node))
        list_server(&r->round.repair_stats.drained, &left);
    if (stats_server_is_drained(&left) && !node->told.drained && r->counted)
        planner_note(r, (struct event){EVENT_DRAINED, node->url, 0, 0, NULL});
    node->told.drained = stats_server_is_drained(&left);
}

/* The drain of the whole server says all that matters about its disks. */
static void record_disk_drains(struct repair *r, struct repair_node *node)
{
    for (uint32_t i = 0; node->node != NULL && i < node->node->uuid_count; i++) {
        node->dirs[i].last = node->dirs[i].now;
        if (node->node->uuids[i].draining && !node->now.draining) {
            struct stats_server left = disk_drain_left(r, node, i);

            list_server(&r->round.repair_stats.drained, &left);
        }
    }
}

/* One more server that goes down later does not lift the mass-failure guard. */
static void update_mass_failure_guard(struct repair *r, uint64_t last_went_ms)
{
    uint64_t delay_ms = r->deps.self->options.repair_delay_ms;
    uint64_t window_ms = delay_ms > MASS_FAILURE_WINDOW_MS ? delay_ms : MASS_FAILURE_WINDOW_MS;
    uint32_t went = repair_nodes_mass_failure(&r->repair_nodes, last_went_ms, window_ms);

    if (went > 0)
        r->mass_failure_ms = last_went_ms;
    else
        went = repair_nodes_mass_failure(&r->repair_nodes, r->mass_failure_ms, window_ms);
    if (went == 0 || r->mass_failure_ms <= r->hurry_ms || r->mass_failure_ms + MASS_FAILURE_GUARD_MS <= planner_now_ms(r))
        r->mass_failure_ms = went = 0;
    r->round.repair_stats.mass_failure_servers = went;
}

void count_end(struct repair *r)
{
    uint32_t sets = raft_cluster_fsm(r->deps.raft)->sets.rows.count;
    uint64_t last_went_ms = 0;

    for (uint32_t i = 0; i < r->repair_nodes.count; i++) {
        struct repair_node *node = walk_to(&r->repair_nodes, i);

        if (node->now.in == 0 || node->now.in != node->last.in || node->now.done_bytes != node->last.done_bytes)
            node->progress_ms = planner_now_ms(r);
        node->last = node->now;
        record_absence(r, node);
        record_unused_losses(r, node);
        record_corruption(r, node);
        record_drain(r, node);
        record_disk_drains(r, node);
        if (node->went_ms > last_went_ms)
            last_went_ms = node->went_ms;
    }
    update_mass_failure_guard(r, last_went_ms);
    r->round.repair_stats.volumes = sets > r->round.deleted ? sets - r->round.deleted : 0;
    r->round.repair_stats.repaired_records = r->repaired_records;
    r->round.repair_stats.min_replicas = raft_cluster_fsm(r->deps.raft)->min_replicas;
}
