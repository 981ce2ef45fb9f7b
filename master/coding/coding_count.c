/* Counts volumes into the statistics of a round, and books their running transfers against their servers. */
#include "master/coding/coding_count.h"

#include <stdio.h>
#include <string.h>

#include "master/coding/shard_repair.h"
#include "master/coding/space.h"
#include "master/coding/transcode.h"
#include "master/topology/disk_report.h"
#include "needle/array.h"
#include "needle/order.h"

/* A volume with missing shards has the number of its spare shards as its urgency. */
enum { URGENCY_OF_MOVES = FSM_SHARDS_MAX, URGENCY_OF_REQUESTS, URGENCY_OF_TRANSCODES, URGENCY_OF_BALANCE };

struct coding_counts coding_count_of(const struct coding *c, const struct coded_volume *v, const struct reporter *waits,
                                     bool *is_stuck)
{
    struct coding_counts n = coded_volume_count(v);
    enum shard_need need = shard_repair_need(c, v);
    bool is_running = n.encoding + n.decoding > 0;

    *is_stuck = is_running && transcode_progress(c, v, &n, waits);
    n.misplaced = need == SHARD_IS_MISPLACED;
    n.waiting = !is_running && transcode_due(c, v) != TRANSCODE_NOTHING;
    n.waiting_bytes = n.waiting && v->largest != NULL ? space_content(v->largest).bytes : 0;
    n.quiet_left_s = transcode_quiet_left_s(c, v);
    n.not_quiet = n.quiet_left_s > 0;
    n.unsettled = is_running || n.waiting || need != SHARD_NEEDS_NOTHING ||
                  n.moving_shards + n.rebuilding_shards + n.unreadable > 0 || !transcode_has_its_replicas(c, v) ||
                  coding_note_of(c, v->id).has_begun;
    return n;
}

/* ---- the round's tables ---- */

static void add_to_collection(struct coding_tally *t, uint64_t collection, const struct coding_counts *n)
{
    uint32_t at = lower_bound_u64(t->collections, sizeof *t->collections, t->collection_count, collection);

    coding_counts_add(&t->stats.all, n);
    if (at == t->collection_count || t->collections[at].collection != collection) {
        if (!ARRAY_RESERVE(t->collections, t->collection_cap, t->collection_count + 1))
            return;
        ARRAY_INSERT(t->collections, t->collection_count, at, (struct collection_counts){.collection = collection});
    }
    coding_counts_add(&t->collections[at].counts, n);
}

static void book_holder(struct coding *c, const struct coded_volume *v, const struct shard_set_view *s, const struct holder_view *h)
{
    bool is_leaving = h->role == HOLDER_FORMER || shard_set_view_holder(s, h->shard, HOLDER_INCOMING) != NULL;
    struct server_load *load;
    struct repair_node *node;

    if (h->node == NULL) {
        if (!h->dir_gone && (node = repair_nodes_at(&c->deps.repair->repair_nodes, h->url)) != NULL)
            node->offline_shards++;
    } else if (h->role == HOLDER_INCOMING) {
        coding_book_shard(c, h->node, h->dir, s->record.shard_bytes, true);
    } else if (s->record.shard_bytes == 0 && coded_volume_wants_code(v) && v->largest != NULL) {
        coding_book_shard(c, h->node, h->dir, space_shard_bytes(space_content(v->largest), v->code), false);
    } else if ((load = coding_load(c, h->node)) != NULL) {
        load->shards[h->dir]++;
        load->shard_bytes[h->dir] += is_leaving ? 0 : s->record.shard_bytes;
        load->largest_bytes[h->dir] = max_u64(load->largest_bytes[h->dir], is_leaving ? 0 : s->record.shard_bytes);
    }
}

/* A server keeps a working directory while that has a shard, so a drain waits for the removal of a released one. */
static void book_released(struct coding *c, const struct holder_view *h)
{
    if (h->node == NULL || !h->heard || !holder_view_is_usable(h))
        return;
    const struct disk_report *disk = data_node_disk_by_uuid(h->node, h->node->uuids[h->dir].text);
    struct server_load *load = coding_load(c, h->node);

    if (load != NULL && disk != NULL && (disk->state == DISK_REPORT_OK || disk->state == DISK_REPORT_FULL))
        load->shards[h->dir]++;
}

static void book(struct coding *c, const struct coded_volume *v, bool is_transcoding)
{
    FOREACH_SHARD_SET (s, v) {
        FOREACH_HOLDER (h, s) {
            if (h->role == HOLDER_RELEASED)
                book_released(c, h);
            else if (h->role != HOLDER_OUTSIDE && (h->node != NULL || coded_volume_needs(v, s)))
                book_holder(c, v, s, h);
        }
    }
    if (is_transcoding)
        coding_book_transcode(c, v, v->stage == STAGE_ENCODING || v->stage == STAGE_VERIFYING || v->stage == STAGE_CODED);
    FOREACH_REPLICA (r, &v->replicas.set_view)
        if (v->stage == STAGE_DECODING && replica_serves(r) && r->replica->coded_kib != 0)
            coding_book_bytes(c, r->node, r->dir, space_content(r->replica).bytes);
}

static const char *fate_of(const struct holder_view *h)
{
    if (h->dir_gone)
        return "lost with its directory";
    if (!h->heard)
        return "offline";
    return h->state == DFS_PB__SHARD_STATE__SHARD_STATE_GONE ? "missing" : "unusable";
}

static void say_missing(const struct coded_volume *v, const struct reporter *out)
{
    FOREACH_SHARD_SET (s, v) {
        char shards[STATS_EXAMPLE_BYTES / 2] = "";
        size_t n = 0;

        FOREACH_HOLDER (h, s)
            if (h->role == HOLDER_ADMITTED && (s->usable >> h->shard & 1) == 0 && n < sizeof shards)
                n += (size_t)snprintf(shards + n, sizeof shards - n, "%s shard %u on %s is %s", n == 0 ? ":" : ",", h->shard,
                                      h->url, fate_of(h));
        if (coded_volume_needs(v, s) && s->record.data_shards == 0)
            reportf(out, "No server has reported a shard of volume %u.", v->id);
        else if (coded_volume_needs(v, s) && (uint32_t)__builtin_popcount(s->usable) < shard_set_size(s))
            reportf(out, "Volume %u has %d of %u shards, and needs %u%s.", v->id, __builtin_popcount(s->usable), shard_set_size(s),
                    s->record.data_shards, shards);
    }
}

static int32_t urgency_of(const struct coding *c, const struct coded_volume *v, const struct coding_counts *n)
{
    int32_t urgency = n->unsettled ? URGENCY_OF_TRANSCODES : URGENCY_OF_BALANCE;

    if (coding_note_of(c, v->id).is_requested)
        urgency = URGENCY_OF_REQUESTS;
    if (n->unsettled && shard_repair_need(c, v) != SHARD_NEEDS_NOTHING)
        urgency = URGENCY_OF_MOVES;
    FOREACH_SHARD_SET (s, v)
        if (n->missing_shards > 0 && coded_volume_needs(v, s) && shard_set_view_spare(s) < urgency)
            urgency = shard_set_view_spare(s);
    return urgency;
}

/* A cheap test, which spares the view for most volumes that are not coded. */
static bool is_of_interest(const struct coding *c, uint32_t volume_id)
{
    const struct fsm *state = raft_cluster_fsm(c->deps.raft);
    const struct topo_volume *volume;
    struct set_record set;

    if (id_table_find(&state->sets.codings, volume_id) != NULL || id_table_find(&c->notes, volume_id) != NULL)
        return true;
    if (!fsm_sets_find(&state->sets, volume_id, &set) ||
        !policy_sets(fsm_policies_find(&state->policies, set.collection), POLICY_CODE))
        return false;
    volume = topology_find(c->deps.topology, volume_id);
    return volume != NULL && transcode_is_full(volume);
}

/* The log shows an encode or a decode only some commits after the round that began it. */
static bool is_beginning(const struct coding *c, const struct coded_volume *v, const struct coding_counts *n)
{
    return n->waiting > 0 && (v->replicas.set_view.changing || coding_note_of(c, v->id).has_begun);
}

void coding_count_volume(struct coding *c, uint32_t volume_id)
{
    struct coding_stats *stats = &c->now.stats;
    struct reporter waits = coding_reporter(c, &stats->waits, volume_id);
    struct coded_volume v;
    bool is_stuck;

    if (!is_of_interest(c, volume_id) || !coded_volume_get(c, volume_id, &v))
        return;
    transcode_observe(c, &v);

    struct coding_counts n = coding_count_of(c, &v, &waits, &is_stuck);
    struct reporter missing = coding_reporter(c, n.unreadable ? &stats->unreadable : &stats->missing, volume_id);

    add_to_collection(&c->now, v.replicas.set_view.collection, &n);
    book(c, &v, (n.encoding + n.decoding > 0 && !is_stuck) || is_beginning(c, &v, &n));
    if (n.missing_shards + n.unreadable > 0)
        say_missing(&v, &missing);
    if (n.unsettled && id_table_find(&c->notes, volume_id) != NULL)
        (void)coding_note(c, volume_id);
    if ((n.unsettled || (c->balances && n.volumes > 0)) && ARRAY_RESERVE(c->tasks, c->task_cap, c->task_count + 1))
        c->tasks[c->task_count++] = (struct coding_task){urgency_of(c, &v, &n), (float)transcode_urgent_garbage(c, &v), volume_id};
}

void coding_count_drains(struct coding *c)
{
    struct repair *r = c->deps.repair;

    for (uint32_t i = 0; i < r->repair_nodes.count; i++) {
        struct repair_node *node = r->repair_nodes.all[i];

        node->shards = node->offline_shards;
        node->offline_shards = 0;
        for (uint32_t dir = 0; node->node != NULL && dir < node->node->uuid_count; dir++) {
            node->dirs[dir].shards = coding_load_of(c, node->node)->shards[dir];
            node->shards += node->dirs[dir].shards;
        }
    }
    r->shards_counted = true;
}
