/* These findings are notes, because reaching a limit only prevents creating more. */
#include "master/health/state_limits.h"

#include "master/raft/fsm_room.h"
#include "net/cluster/journal_limits.h"

#define NEARLY_FULL_PERCENT 80u

static bool is_near(uint64_t count, uint64_t limit)
{
    return 100 * count >= NEARLY_FULL_PERCENT * limit;
}

static void check_count(uint32_t count, uint32_t limit, const char *things, const char *advice, struct findings *out)
{
    if (!is_near(count, limit))
        return;
    struct finding f = finding_of(FINDING_OTHER, SEVERITY_FINE, "");

    finding_say(f.what, "The cluster has %u %s, and the limit is %u.", count, things, limit);
    finding_say(f.doing, "At the limit, creating another fails. Those that exist go on working.");
    finding_say(f.advice, "%s", advice);
    findings_add(out, &f);
}

static void check_volumes(uint64_t bytes, uint64_t limit_bytes, const char *volumes, struct findings *out)
{
    if (!is_near(bytes, limit_bytes))
        return;
    struct finding f = finding_of(FINDING_OTHER, SEVERITY_FINE, "");
    uint32_t percent = (uint32_t)(100 * bytes / limit_bytes);

    finding_say(f.what, "The masters' list of %s has used %u %% of its capacity.", volumes, percent);
    finding_say(f.doing, "At 100 %%, creating another fails. Those that exist go on working, and are repaired.");
    finding_say(f.advice, "Raise -volumeSizeLimitMB, or remove collections that are no longer needed.");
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

void check_state_limits(const struct fsm *state, struct findings *out)
{
    check_count(state->journals.count, FSM_JOURNALS_MAX, "virtual disks and partitions",
                "Remove disks with `dfs nbd rm`, and then from the trash with `dfs purge`.", out);
    check_count(state->policies.count, FSM_POLICIES_MAX, "policies", "Remove those that are no longer needed.", out);
    check_count(state->location_count, FSM_LOCATIONS_MAX, "present and former data directories",
                "Restore a backup into a new cluster before then.", out);
    check_volumes(state->sets.bytes, FSM_NEW_SETS_BYTES_MAX, "volumes", out);
    check_volumes(state->shards.bytes, FSM_NEW_SHARDS_BYTES_MAX, "coded volumes", out);
    check_pins(&state->journals, out);
}
