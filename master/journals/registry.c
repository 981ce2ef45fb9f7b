/* Keeps the table of leases, and records that the registers are outdated. */
#include "master/journals/registry.h"

#include <stdio.h>

#include "master/base/registers.h"
#include "master/journals/journals.h"
#include "master/journals/lease.h"
#include "master/policy/collection_names.h"
#include "needle/array.h"
#include "needle/order.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"

void registry_lead(struct journals *journals)
{
    journals->registry.inherited_ms = clock_mono_ms() + RAFT_CONFIRMED_MS;
}

void registry_release(struct journal_registry *r)
{
    for (uint32_t i = 0; i < r->lease_count; i++)
        lease_release(&r->leases[i]);
    free(r->leases);
    free(r->gateways.v);
    *r = (struct journal_registry){.marking = r->marking, .were_enabled = r->were_enabled};
}

/* ---- outdated registers ---- */

static void on_marked(void *arg, int rc, const char *why)
{
    struct journal_registry *r = arg;

    (void)why; /* the Raft view reports a log that cannot be written */
    r->marking = false;
    r->doubted &= rc != 0;
}

void registry_sweep(struct journals *journals)
{
    struct journal_registry *r = &journals->registry;
    struct entry mark = {.op = ENTRY_JOURNAL_CHANGE, .journal_change.action = JOURNAL_MARK_STALE};

    if (r->doubted && !r->marking)
        r->marking = raft_cluster_propose(journals->raft, &mark, on_marked, r) == 0;
}

void registry_doubt(struct journals *journals, const char *evidence)
{
    const struct fsm_journals *j = registers_of(journals->raft);
    bool has_state = fsm_journals_enabled(j) || j->searched || j->rebuilding;

    if (!has_state || journals->registry.doubted)
        return;
    if (fsm_journals_enabled(j))
        log_warning("%s, so the masters' state is outdated: the gateways wait until `dfs journal rebuild` has run", evidence);
    snprintf(journals->registry.evidence, sizeof journals->registry.evidence, "%s", evidence);
    journals->registry.doubted = true;
    registry_sweep(journals);
}

bool registry_needs_rebuild(struct journals *journals)
{
    const struct fsm *state = raft_cluster_fsm(journals->raft);
    struct journal_collections found;

    if (fsm_journals_enabled(&state->journals))
        return journals->registry.doubted || fsm_journals_need_rebuild(&state->journals);
    /* A log that has seen the whole life of its cluster knows that such a collection is a user's. */
    return sequencer_is_unconfirmed(journals->sequencer) && !state->journals.searched &&
           (journals->registry.were_enabled || collection_names_find(journals->policies, &found));
}

/* ---- leases ---- */

static uint32_t lease_position(const struct journal_registry *r, uint64_t journal_id)
{
    return lower_bound_u64(r->leases, sizeof *r->leases, r->lease_count, journal_id);
}

static struct lease *find_lease(const struct journal_registry *r, uint64_t journal_id)
{
    uint32_t at = lease_position(r, journal_id);

    return at < r->lease_count && r->leases[at].journal_id == journal_id ? &r->leases[at] : NULL;
}

static void drop_leases_of_removed_journals(struct journals *journals)
{
    struct journal_registry *r = &journals->registry;
    uint32_t kept = 0;

    for (uint32_t i = 0; i < r->lease_count; i++) {
        if (fsm_journals_find(registers_of(journals->raft), r->leases[i].journal_id) != NULL)
            r->leases[kept++] = r->leases[i];
        else
            lease_release(&r->leases[i]);
    }
    r->lease_count = kept;
}

struct lease *registry_lease(struct journals *journals, const struct journal_register *reg)
{
    struct journal_registry *r = &journals->registry;
    struct lease *l = find_lease(r, reg->id);

    if (l != NULL && l->epoch == reg->epoch)
        return l;
    if (l == NULL) {
        if (r->lease_count >= registers_of(journals->raft)->count)
            drop_leases_of_removed_journals(journals);
        if (!ARRAY_RESERVE(r->leases, r->lease_cap, r->lease_count + 1))
            return NULL;
        uint32_t at = lease_position(r, reg->id);

        ARRAY_INSERT(r->leases, r->lease_count, at, (struct lease){0});
        l = &r->leases[at];
    }
    lease_reset(l, reg, r->inherited_ms);
    return l;
}

/* The holder that a relay has left may be unable to report that the disk is stalled. */
static void report_move(const struct lease_move *m, struct journal_report *report)
{
    uint64_t now_ms = clock_mono_ms();

    if (now_ms >= m->until_ms || report->waiting_ms >= JOURNAL_WAIT_SHOWN_MS)
        return;
    report->waiting_ms = now_ms - m->since_ms;
    snprintf(report->waiting, sizeof report->waiting, "its relay has left that gateway, and another one waits for the lease");
}

void registry_view(const struct journals *journals, const struct journal_register *reg, struct journal_view *out)
{
    const struct lease *l = find_lease(&journals->registry, reg->id);
    struct lease inherited = {0};

    if (l == NULL || l->epoch != reg->epoch) {
        lease_reset(&inherited, reg, journals->registry.inherited_ms);
        l = &inherited;
    }
    *out = (struct journal_view){.reg = *reg, .lease_left_ms = lease_left_ms(l, reg, clock_mono_ms())};
    out->has_report = l->report_ms != 0 && out->lease_left_ms != 0;
    if (out->has_report)
        out->report = l->report;
    if (out->lease_left_ms != 0)
        report_move(&l->move, &out->report);
    if (l->report_ms == 0 || reg->holder == 0)
        return;
    out->was_unused = l->report.clients == 0;
    if (l->report_version == reg->version && l->report.usage.size_bytes != 0) /* a holder that is opening does not know it yet */
        out->reg.usage = l->report.usage;
}

uint64_t registry_longest_lease_ms(const struct journals *journals, bool trust_registers)
{
    const struct fsm *state = raft_cluster_fsm(journals->raft);
    const struct fsm_journals *j = &state->journals;
    uint64_t now_ms = clock_mono_ms(), longest_ms = 0;
    uint64_t unknown_until_ms = max_u64(journals->registry.inherited_ms, journals->registry.renewed_ms) + JOURNAL_LEASE_MAX_MS;
    bool never_had_journals = j->tentative && !state->ids.unconfirmed;

    if (j->stale && !never_had_journals && !trust_registers && now_ms < unknown_until_ms)
        longest_ms = unknown_until_ms - now_ms;
    for (uint32_t i = 0; i < j->count; i++) {
        struct journal_view view;

        registry_view(journals, &j->all[i].reg, &view);
        longest_ms = max_u64(longest_ms, view.lease_left_ms);
    }
    return longest_ms;
}
