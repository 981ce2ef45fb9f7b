/* These findings are notes, because reaching either limit only prevents creating more. */
#include "master/health/journal_counts.h"

#include "net/cluster/journal_limits.h"

#define NEARLY_FULL_PERCENT 80u

static bool is_near(uint64_t count, uint64_t limit)
{
    return 100 * count >= NEARLY_FULL_PERCENT * limit;
}

static void check_journals(const struct fsm_journals *journals, struct findings *out)
{
    if (!is_near(journals->count, FSM_JOURNALS_MAX))
        return;
    struct finding f = finding_of(FINDING_OTHER, SEVERITY_FINE, "");

    finding_say(f.what, "The cluster has %u virtual disks and partitions, and the limit is %u.", journals->count, FSM_JOURNALS_MAX);
    finding_say(f.doing, "At the limit, creating another fails. Those that exist go on working.");
    finding_say(f.advice, "Remove disks with `dfs nbd rm`, and then from the trash with `dfs purge`.");
    findings_add(out, &f);
}

static void check_pins(const struct fsm_journals *journals, struct findings *out)
{
    const struct journal_register *most = NULL;

    for (uint32_t i = 0; i < journals->count; i++) {
        const struct journal_register *reg = &journals->all[i].reg;

        if (reg->name[0] != '\0' && (most == NULL || reg->usage.pins > most->usage.pins))
            most = reg;
    }
    if (most == NULL || !is_near(most->usage.pins, JOURNAL_PINS_MAX))
        return;
    struct finding f = finding_of(FINDING_OTHER, SEVERITY_FINE, "");

    finding_say(f.what, "'%s' has %u snapshots, clones and backups, and the limit is %u.", most->name, most->usage.pins,
                JOURNAL_PINS_MAX);
    finding_say(f.doing, "At the limit, creating another fails, and so does a backup. Reads and writes go on.");
    finding_say(f.advice, "Remove snapshots or clones that are no longer needed.");
    findings_add(out, &f);
}

void check_journal_counts(const struct fsm_journals *journals, struct findings *out)
{
    check_journals(journals, out);
    check_pins(journals, out);
}
