/* What a vacuum owes the volume's ledger (copy/ledger.h).  Writer thread.
 *
 * INVARIANT: no tombstone and no expired needle leaves the files unless its time is up to ledger_keep_after() and up to forgot_ns,
 * and in a strict set both are on the disk before that. */
#include "needle/err.h"
#include "volume/engine/copy/ledger.h"
#include "volume/engine/mistakes.h"
#include "volume/engine/vacuum/vacuum_run.h"

int vacuum_ledger_start(struct vacuum *r)
{
    struct ledger *l = r->volume->ledger;

    if (ledger_bars_vacuum(l))
        return DFS_EBUSY;
    r->reader.gen = r->gen;
    r->inherited_ns = l->kept.inherited_ns;
    r->keep_after_ns = ledger_keep_after(l);
    ledger_marks(l, &r->marks);
    return 0;
}

int vacuum_ledger_save(struct vacuum *r)
{
    struct volume *v = r->volume;
    struct ledger *l = v->ledger;
    struct ledger_heir heir = {.named = true, .idx_bytes = r->idx_bytes, .idx_crc = r->idx_crc};

    if (ledger_guard(l).filling || r->forgot_ns > ledger_keep_after(l))
        return DFS_EBUSY; /* its set has changed meanwhile */
    if (mistake_for_tests != MISTAKE_VACUUM_DROPS_TOMBSTONES)
        l->kept.forgot_ns = max_u64(l->kept.forgot_ns, r->forgot_ns);
    ledger_show(l);
    return ledger_guard(l).generation != 0 ? volume_index_save_ledger(v, &heir) : 0;
}

void vacuum_ledger_publish(const struct vacuum *r)
{
    struct ledger *l = r->volume->ledger;
    uint64_t before = l->digest;

    for (uint32_t i = 0; i < COPY_BUCKETS; i++)
        ledger_adjust(l, i, -r->expired[i]);
    if (l->digest != before) {
        l->kept.summed &= r->inherited_ns == l->kept.inherited_ns;
        l->changes++;
        l->steps_from_ns = max_u64(l->steps_from_ns, r->forgot_ns);
    }
    ledger_drop_recent(l, r->forgot_ns); /* a tombstone that no sister can be given must not beat her record */
    l->kept.marks = r->marks;
    l->rows = vacuum_copy_rows(r);
    l->kept.labels = (struct labels){.rows = l->rows, .gap_to = l->rows};
    ledger_show(l);
}
