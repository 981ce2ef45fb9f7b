/* Adds up the dead runs that the pin keeps, by their volumes. */
#include "gateway/nbd/pinned_data.h"

#include <stdlib.h>

#include "needle/check.h"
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

static void on_list(struct fetch *f, int rc);

static void read_next_list(struct pinned_data *p, int rc)
{
    const struct dead_lists *lists = &p->read.root.lists;

    if (rc != 0 || p->lists_read == lists->count) {
        p->done(p, rc);
        return;
    }
    p->fetch.req = (struct fetch_request){.fid = lists->v[p->lists_read++].fid, .patience_ms = PATIENCE_MS, .done = on_list};
    journal_fetch_start(p->client, &p->fetch);
}

/* The needles of a list that is lost would stay behind. */
static void on_list(struct fetch *f, int rc)
{
    struct pinned_data *p = CONTAINER_OF(f, struct pinned_data, fetch);
    struct dead_runs runs = {0};

    if (rc == 0)
        rc = dead_list_decode(&p->read.root, f->needle, &runs);
    if (rc == 0)
        rc = add_runs(p, &runs);
    free(runs.v);
    journal_fetch_release(f);
    read_next_list(p, rc == DFS_ENOTFOUND || rc == DFS_ECORRUPT ? 0 : rc);
}

static void on_root(struct root_read *r, int rc)
{
    struct pinned_data *p = r->arg;

    if (rc == 0 && journal_pins_find(&r->root.pins, p->pin) == NULL)
        rc = DFS_ENOTFOUND;
    if (rc == 0)
        rc = add_runs(p, &r->root.dead);
    read_next_list(p, rc);
}

int pinned_data_start(const struct object_client *c, struct pinned_data *p)
{
    p->client = c;
    p->read = (struct root_read){.id = p->journal_id, .arg = p, .done = on_root};
    return root_read_start(c, &p->read);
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
    root_read_cancel(&p->read);
    root_read_release(&p->read);
    journal_fetch_release(&p->fetch);
    id_table_release(&p->volumes);
    *p = (struct pinned_data){0};
}
