/* Proposes the records of emptied volumes, and withdraws those that the topology contradicts. */
#include "master/base/emptied_volumes.h"

#include <string.h>

#include "master/base/master_node.h"
#include "master/topology/volume_layout.h"
#include "needle/err.h"
#include "net/text/jsonw.h"

/* For so long a recorded volume may remain in the topology, until its servers have reported the removal. */
#define REMOVAL_MS            15000u
#define WITHDRAWALS_PER_SWEEP 64u
/* From this serial on, an odd one marks a volume that was dropped with live files.  Release 0.9.0 has stored only lower ones. */
#define MARKING_SERIAL        (UINT32_C(1) << 31)

/* A row of emptied_volumes.removals. */
struct removal {
    uint32_t volume_id;
    uint64_t until_ms;
};

static int propose_record(struct raft_cluster *raft, uint32_t volume_id, bool has_files, raft_done_fn *done, void *arg)
{
    uint32_t serial = (raft_cluster_fsm(raft)->emptied_serial | MARKING_SERIAL | 1) + 1 + has_files;

    return raft_cluster_propose(raft, &ENTRY_EMPTIED(volume_id, serial), done, arg);
}

bool emptied_volumes_was_empty(const struct fsm *state, uint32_t volume_id)
{
    const struct fsm_emptied *e = id_table_find(&state->emptied, volume_id);

    return e != NULL && (e->serial < MARKING_SERIAL || e->serial % 2 == 0);
}

int emptied_volumes_record(struct emptied_volumes *emptied, uint32_t volume_id, bool has_files, raft_done_fn *done, void *arg)
{
    struct removal *r = id_table_get(&emptied->removals, volume_id, sizeof *r);

    if (r == NULL)
        return DFS_ENOMEM;
    r->until_ms = loop_now_ms(emptied->loop) + REMOVAL_MS;
    return propose_record(emptied->raft, volume_id, has_files, done, arg);
}

void emptied_volumes_end_removal(struct emptied_volumes *emptied, uint32_t volume_id)
{
    if (id_table_find(&emptied->removals, volume_id) != NULL)
        id_table_remove(&emptied->removals, volume_id);
}

/* A replica that is out of sync, or whose files have not been counted yet, may only look empty. */
static bool is_emptied(const struct topo_volume *v)
{
    for (const struct replica *r = v->replicas; r < v->replicas + v->replica_count; r++) {
        bool has_had_files = r->file_count > 0 || r->compact_revision > 0;

        if (r->outside || r->outdated || !has_had_files || replica_live_files(r) != 0)
            return false;
    }
    return volume_layout_role(v->layout) == COLLECTION_USER;
}

static bool is_dropped(const struct emptied_volumes *emptied, uint32_t volume_id)
{
    struct set_record set;

    return fsm_sets_find(&raft_cluster_fsm(emptied->raft)->sets, volume_id, &set) && (set.flags & SET_IS_DROPPED);
}

void emptied_volumes_note_deletion(struct emptied_volumes *emptied, const struct data_node *n, uint32_t volume_id)
{
    const struct topo_volume *v = topology_find(emptied->topology, volume_id);
    bool is_last_replica = v != NULL && v->replica_count == 1 && v->replicas[0].node == n;

    if (!is_last_replica || !master_leads(emptied->self))
        return;
    if (id_table_find(&emptied->removals, volume_id) == NULL && (is_emptied(v) || is_dropped(emptied, volume_id)))
        (void)propose_record(emptied->raft, volume_id, !is_emptied(v), NULL, NULL);
    emptied_volumes_end_removal(emptied, volume_id);
}

/* A volume that is offline may be lost, and then no undo brings it back.  So it is recorded only when its server returns, and
 * reports the removal. */
void emptied_volumes_note_drop(struct emptied_volumes *emptied, const char *collection)
{
    TOPOLOGY_FOREACH_NODE (n, emptied->topology) {
        for (uint32_t i = 0; i < n->volume_count; i++) {
            const struct topo_volume *v = n->volumes[i];

            if (v->replicas[0].node == n && strcmp(v->layout->collection, collection) == 0)
                (void)emptied_volumes_record(emptied, v->id, !is_emptied(v), NULL, NULL);
        }
    }
}

static void end_removals(struct emptied_volumes *emptied)
{
    const struct removal *r = id_table_next(&emptied->removals, 0);

    while (r != NULL) {
        uint32_t id = r->volume_id;

        if (loop_now_ms(emptied->loop) >= r->until_ms || topology_find(emptied->topology, id) == NULL)
            id_table_remove(&emptied->removals, id);
        r = id_table_next(&emptied->removals, id);
    }
}

void emptied_volumes_sweep(struct emptied_volumes *emptied)
{
    const struct id_table *records = &raft_cluster_fsm(emptied->raft)->emptied;
    uint32_t withdrawn = 0;

    end_removals(emptied);
    if (!master_leads(emptied->self))
        return;
    for (const struct fsm_emptied *e = id_table_next(records, 0); e != NULL; e = id_table_next(records, e->volume_id)) {
        if (topology_find(emptied->topology, e->volume_id) == NULL || id_table_find(&emptied->removals, e->volume_id) != NULL)
            continue;
        if (is_dropped(emptied, e->volume_id))
            continue; /* a server that was offline has yet to remove its replica */
        (void)raft_cluster_propose(emptied->raft, &ENTRY_EMPTIED(e->volume_id, 0), NULL, NULL);
        if (++withdrawn == WITHDRAWALS_PER_SWEEP)
            return;
    }
}

void emptied_volumes_json(struct emptied_volumes *emptied, struct jsonw *w)
{
    const struct id_table *records = &raft_cluster_fsm(emptied->raft)->emptied;

    jsonw_put_array(w, "Volumes");
    for (const struct fsm_emptied *e = id_table_next(records, 0); e != NULL; e = id_table_next(records, e->volume_id))
        if (topology_find(emptied->topology, e->volume_id) == NULL)
            jsonw_u64(w, e->volume_id);
    jsonw_array_end(w);
}
