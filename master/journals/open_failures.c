/* Stores the report of a failed opening beside the journal's lease, and decides how long it holds. */
#include "master/journals/open_failures.h"

#include "master/base/registers.h"
#include "master/journals/journals.h"
#include "net/sys/clock.h"

/* Longer than an attempt of a gateway, which waits for an unavailable volume. */
#define UNREPEATED_MS 90000u

void open_failures_note(struct journals *journals, const struct journal_message *report, uint64_t cause)
{
    const struct journal_register *reg = fsm_journals_find(registers_of(journals->raft), report->reg.id);

    if (!master_leads(journals->self) || reg == NULL || !register_has_root(reg, &report->reg.root))
        return;
    struct lease *lease = registry_lease(journals, reg);

    if (lease == NULL)
        return;
    struct open_failure *f = &lease->failure;

    f->cause = cause < OPEN_FAILURE_CAUSES ? (enum open_failure_cause)cause : OPEN_FAILURE_OTHER;
    f->root = reg->root;
    f->epoch = report->reg.epoch;
    f->reported_ms = clock_mono_ms();
    memcpy(f->address, report->reg.address, sizeof f->address);
    memcpy(f->error, report->report.waiting, sizeof f->error);
}

static bool still_holds(const struct lease *lease, const struct journal_register *reg)
{
    const struct open_failure *f = &lease->failure;
    uint64_t now_ms = clock_mono_ms();
    bool is_held = lease_left_ms(lease, reg, now_ms) != 0;
    bool is_recent = now_ms < f->reported_ms + UNREPEATED_MS;

    if (!register_has_root(reg, &f->root))
        return false;
    if (f->cause != OPEN_FAILURE_OTHER) /* an idle holder commits no new root, even after the damaged one has been repaired */
        return is_recent || !is_held;
    return f->epoch == reg->epoch && !is_held && is_recent;
}

bool open_failures_next(const struct journals *journals, enum journal_kind kind, uint32_t *cursor, struct failed_journal *out)
{
    while (*cursor < journals->registry.lease_count) {
        const struct lease *lease = &journals->registry.leases[*cursor];

        ++*cursor;
        if (lease->failure.cause == OPEN_FAILURE_NONE)
            continue;
        const struct journal_register *reg = fsm_journals_find(registers_of(journals->raft), lease->journal_id);

        if (reg != NULL && reg->kind == kind && reg->name[0] != '\0' && still_holds(lease, reg)) {
            *out = (struct failed_journal){reg, &lease->failure};
            return true;
        }
    }
    return false;
}
