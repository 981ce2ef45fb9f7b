/* Reports joins and stalled rotations. */
#include "master/health/machine_health.h"

#include "master/machines/machines.h"
#include "net/health/advice.h"

#define JOIN_SHOWN_S 86400u
#define JOINS_NAMED  8u
#define STALLED_MS   30000u

/* A stolen token would show here. */
static void report_joins(const struct cluster_check *e)
{
    const struct fsm_machines *list = machines_list(e->monitor->machines);
    struct finding f = finding_of(FINDING_SECURITY, SEVERITY_FINE, "");
    uint32_t count = 0;

    for (const struct fsm_machine *m = list->all; m < list->all + list->count; m++)
        if (m->joined_s != 0 && m->removed_s == 0 && e->now_s < m->joined_s + JOIN_SHOWN_S && count++ < JOINS_NAMED)
            finding_say(f.what, "%.100s joined as %s at %s.", m->name, machine_role_name(m->role), phrase_time(m->joined_s).text);
    if (count > JOINS_NAMED) {
        finding_say(f.what, "%u more machines have joined within a day.", count - JOINS_NAMED);
        finding_say(f.advice, "List them: %s", advice_command("dfs key status -master %s", e->monitor->self->address).text);
    }
    if (count > 0)
        findings_add(e->out, &f);
}

static void add_sentence(void *text, const char *sentence)
{
    finding_say(text, "%s", sentence);
}

static void report_stall(const struct cluster_check *e)
{
    struct finding f = finding_of(FINDING_SECURITY, SEVERITY_AT_RISK, "");

    finding_say(f.what, "A change of the cluster's keys waits for running daemons.");
    finding_say(f.advice, "Fix or stop them. A stopped machine gets the keys when it returns.");
    if (machines_count_lagging(e->monitor->machines, &(struct reporter){e->now_s, add_sentence, f.what}) > 0)
        findings_add(e->out, &f);
}

void check_machines(const struct cluster_check *e)
{
    const struct vault *v = machines_vault(e->monitor->machines);

    report_joins(e);
    if (v != NULL && vault_is_rotating(v) && machines_generation_age_ms(e->monitor->machines) >= STALLED_MS)
        report_stall(e);
}
