/* The tables that the coding planner's files share: the load of each server, and the notes on volumes. */
#include "master/coding/coding_state.h"

#include <string.h>

#include "master/repair/transfers.h"
#include "master/topology/disk_report.h"
#include "needle/array.h"

struct server_load *coding_load(struct coding *c, const struct data_node *n)
{
    if (n->number > c->load_count) {
        if (!ARRAY_RESERVE(c->loads, c->load_cap, n->number) || c->loads == NULL)
            return NULL;
        memset(c->loads + c->load_count, 0, (n->number - c->load_count) * sizeof *c->loads);
        c->load_count = n->number;
    }
    return &c->loads[n->number - 1];
}

const struct server_load *coding_load_of(const struct coding *c, const struct data_node *n)
{
    static const struct server_load idle;

    return n->number <= c->load_count ? &c->loads[n->number - 1] : &idle;
}

bool coding_may_enter(const struct coding *c, const struct data_node *n, uint32_t dir)
{
    const struct server_load *load = coding_load_of(c, n);
    const struct repair_node *node = n->repair_node;
    uint32_t to_server = load->incoming + (node != NULL ? node->now.in : 0);
    uint32_t to_disk = node != NULL ? repair_node_load(node, dir).in : 0;

    for (uint32_t i = 0; i < n->uuid_count && load->incoming > 0; i++)
        if (load->incoming_to[i] > 0 && data_node_same_device(n, i, dir))
            to_disk += load->incoming_to[i];
    return to_server < transfers_server_limit(n) && to_disk < DISK_TRANSFERS_MAX;
}

void coding_book_bytes(struct coding *c, const struct data_node *n, uint32_t dir, uint64_t bytes)
{
    struct server_load *load = coding_load(c, n);

    if (load != NULL)
        load->promised_bytes[dir] += bytes;
}

void coding_book_shard(struct coding *c, const struct data_node *n, uint32_t dir, uint64_t bytes, bool is_incoming)
{
    struct server_load *load = coding_load(c, n);

    if (load == NULL)
        return;
    load->incoming += is_incoming;
    load->incoming_to[dir] += is_incoming;
    load->promised_bytes[dir] += bytes;
    load->shards[dir]++;
}

void coding_book_transcode(struct coding *c, const struct coded_volume *v, bool writes_shards)
{
    FOREACH_REPLICA (r, &v->replicas.set_view) {
        struct server_load *load = r->role <= ROLE_BACKFILLING && r->node != NULL ? coding_load(c, r->node) : NULL;

        if (load == NULL)
            continue;
        load->transcodes++;
        load->encodes += writes_shards;
    }
}

struct coding_note *coding_note(struct coding *c, uint32_t volume_id)
{
    struct coding_note *note = id_table_get(&c->notes, volume_id, sizeof *note);

    if (note != NULL)
        note->round = c->round;
    return note;
}

struct coding_note coding_note_of(const struct coding *c, uint32_t volume_id)
{
    const struct coding_note *note = id_table_find(&c->notes, volume_id);

    return note != NULL ? *note : (struct coding_note){.volume_id = volume_id};
}

struct reporter coding_reporter_for(const struct coding *c, struct volume_examples *e)
{
    return (struct reporter){loop_wall_s(c->deps.loop), repair_stats_keep_volume_example, e};
}
