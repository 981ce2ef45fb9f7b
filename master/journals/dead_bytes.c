/* Compares what the holders of journals report with what their collections store. */
#include "master/journals/dead_bytes.h"

#include <math.h>

#include "master/journals/journals.h"
#include "master/topology/collection_totals.h"

/* Cleaners leave about this share of the live bytes dead, even while a drain waits for them. */
#define LEFT_SHARE 0.05

/* All count one replica. */
struct tally {
    double disk_dead_bytes, s3_trash_bytes;
    double fs_live_bytes; /* infinite if it is unknown; holders do not count the overwritten bytes of files */
};

static void count_journal(struct tally *t, const struct journal_view *view)
{
    const struct journal_usage *usage = &view->reg.usage;

    if (view->reg.kind == JOURNAL_KIND_FS) {
        bool is_known = view->report.fs.is_counted && usage->pins == 0;

        t->fs_live_bytes += is_known ? (double)view->report.fs.bytes : (double)INFINITY;
    } else if (usage->pins == 0 && view->reg.kind == JOURNAL_KIND_MAP) {
        t->s3_trash_bytes += (double)view->report.s3.totals.trash_bytes;
    } else if (usage->pins == 0) {
        t->disk_dead_bytes += fmax(0, (double)usage->stored_bytes - (1 + LEFT_SHARE) * (double)usage->live_bytes);
    }
}

/* Only the bytes, of the base and of the collections that are derived from it. */
static struct topo_usage usage_of(const struct topology *t, const char *base)
{
    struct topo_usage sum = {0};

    for (uint32_t i = 0; i < t->collection_count; i++) {
        const struct collection_totals *totals = t->collections[i];

        if (!collection_has_base(totals->name, base))
            continue;
        sum.bytes += totals->usage.bytes;
        sum.all_bytes += totals->usage.all_bytes;
    }
    return sum;
}

static double in_all_replicas(struct topo_usage usage, double dead_bytes)
{
    double share = fmax(0, dead_bytes) / ((double)usage.bytes + 1);

    return fmin(share, 1) * (double)usage.all_bytes;
}

double journals_dead_share(struct journals *journals)
{
    const struct fsm_journals *registers = &raft_cluster_fsm(journals->raft)->journals;
    struct topo_usage fs = usage_of(journals->topology, registers->fs_collection);
    struct tally t = {0};
    struct journal_view view;

    for (uint32_t i = 0; i < registers->count; i++) {
        registry_view(journals, &registers->all[i].reg, &view);
        count_journal(&t, &view);
    }
    double bytes = in_all_replicas(usage_of(journals->topology, registers->data_collection), t.disk_dead_bytes);

    bytes += in_all_replicas(usage_of(journals->topology, registers->s3_collection), t.s3_trash_bytes);
    bytes += in_all_replicas(fs, (double)fs.bytes - (1 + LEFT_SHARE) * t.fs_live_bytes);
    return fmin(bytes / ((double)topology_usage(journals->topology, NULL).all_bytes + 1), 1);
}
