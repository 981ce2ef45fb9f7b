/* Adds up the dead runs that the pin keeps, by their volumes. */
#include "gateway/nbd/pinned_data.h"

#include <stdlib.h>

#include "gateway/journal/fetch.h"
#include "needle/err.h"

#define PATIENCE_MS    10000u
/* Every checkpoint has a manifest in the present collection, and may have parts of its block map in earlier ones.  Those
 * are not worth an undo, so a collection must have this much of the pin's data, or half of it. */
#define DATA_BYTES_MIN (1u << 20)

struct pinned_volume {
    uint32_t id;
    uint64_t bytes;
};

/* The snapshots of a removed disk go with the undo pin of its removal. */
static bool is_kept(const struct pinned_data *p, const struct dead_run *run)
{
    const struct journal_root *root = &p->read.root;
    const struct journal_pin *pin = journal_pins_find(&root->pins, p->pin);

    if (pin == journal_removal_pin(root, &root->pins))
        return journal_pins_keep(&root->pins, run);
    return run->born <= pin->checkpoint && pin->checkpoint < run->died;
}

static int add_runs(struct pinned_data *p, const struct dead_runs *runs)
{
    for (const struct dead_run *run = runs->v; run < runs->v + runs->count; run++) {
        if (run->first.volume_id == 0 || !is_kept(p, run))
            continue;
        struct pinned_volume *v = id_table_get(&p->volumes, run->first.volume_id, sizeof *v);

        if (v == NULL)
            return DFS_ENOMEM;
        v->bytes += run->bytes;
        p->total_bytes += run->bytes;
    }
    return 0;
}

/* The needles of a list that is lost would stay behind. */
static int add_list(const struct object_client *c, struct pinned_data *p, struct fid fid)
{
    struct fetch fetch = {.req = {.fid = fid, .patience_ms = PATIENCE_MS}};
    struct dead_runs runs = {0};
    int rc = journal_fetch_await(c, &fetch);

    if (rc == 0)
        rc = dead_list_decode(&p->read.root, fetch.needle, &runs);
    if (rc == 0)
        rc = add_runs(p, &runs);
    free(runs.v);
    journal_fetch_release(&fetch);
    return rc == DFS_ENOTFOUND || rc == DFS_ECORRUPT ? 0 : rc;
}

int pinned_data_read(const struct object_client *c, struct pinned_data *p)
{
    const struct journal_root *root = &p->read.root;

    p->read = (struct root_read){.id = p->journal_id};
    int rc = root_read_await(c, &p->read);

    if (rc == 0 && journal_pins_find(&root->pins, p->pin) == NULL)
        rc = DFS_ENOTFOUND;
    if (rc == 0)
        rc = add_runs(p, &root->dead);
    for (uint32_t i = 0; rc == 0 && i < root->lists.count; i++)
        rc = add_list(c, p, root->lists.v[i].fid);
    return rc;
}

enum membership pinned_data_test(const struct pinned_data *p, struct collection_volumes *collection)
{
    uint64_t inside_bytes = 0;
    bool is_complete = true;

    for (const struct pinned_volume *v = id_table_next(&p->volumes, 0); v != NULL; v = id_table_next(&p->volumes, v->id)) {
        enum membership membership = collection_volumes_test(collection, v->id);

        is_complete &= membership != MEMBERSHIP_UNKNOWN;
        if (membership == MEMBERSHIP_INSIDE)
            inside_bytes += v->bytes;
    }
    if (inside_bytes > 0 && inside_bytes >= min_u64(DATA_BYTES_MIN, p->total_bytes / 2))
        return MEMBERSHIP_INSIDE;
    return is_complete ? MEMBERSHIP_OUTSIDE : MEMBERSHIP_UNKNOWN;
}

void pinned_data_release(struct pinned_data *p)
{
    root_read_release(&p->read);
    id_table_release(&p->volumes);
    *p = (struct pinned_data){0};
}
