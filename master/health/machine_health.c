/* Reports joins, copies of a dfs.key, replaced machines and stalled rotations. */
#include "master/health/machine_health.h"

#include <inttypes.h>
#include <stdio.h>

#include "master/machines/machines.h"
#include "master/topology/topology.h"
#include "net/grpc/grpc.h"
#include "net/health/advice.h"

#define JOIN_SHOWN_S 86400u
#define JOINS_NAMED  8u
#define STALLED_MS   30000u

/* A stolen token would show here. */
static void report_joins(const struct cluster_check *check)
{
    const struct fsm_machines *list = machines_list(check->monitor->machines);
    struct finding f = finding_of(FINDING_SECURITY, SEVERITY_FINE, "");
    uint32_t count = 0;

    f.since_s = check->now_s;
    for (const struct fsm_machine *m = list->all; m < list->all + list->count; m++) {
        if (m->joined_s == 0 || m->removed_s != 0 || check->now_s >= m->joined_s + JOIN_SHOWN_S)
            continue;
        f.since_s = min_u64(f.since_s, m->joined_s);
        if (count++ < JOINS_NAMED)
            finding_say(f.what, "%.100s joined as %s at %s.", m->name, machine_role_name(m->role), phrase_time(m->joined_s).text);
    }
    if (count > JOINS_NAMED) {
        finding_say(f.what, "%u more machines have joined within a day.", count - JOINS_NAMED);
        finding_say(f.advice, "List them: %s", advice_command("dfs key status -master %s", check->monitor->self->address).text);
    }
    if (count > 0)
        findings_add(check->out, &f);
}

/* The daemons of one machine may share a key pair and have several addresses.  But they all call from the same one. */
static bool are_on_two_hosts(const struct data_node *a, const struct data_node *b)
{
    return a != NULL && b != NULL && a->stream != NULL && b->stream != NULL && !is_same_host(a->url, b->url) &&
           !is_same_host(grpc_call_peer(a->stream), grpc_call_peer(b->stream));
}

static void report_clone(const struct cluster_check *check, const struct machine_process *p)
{
    const struct machines *m = check->monitor->machines;
    const struct fsm_machine *record = machines_record_of(m, p);

    if (record == NULL || record->removed_s != 0 || strcmp(record->name, p->name) == 0 ||
        !are_on_two_hosts(topology_node_at(m->topology, bytes_str(p->name)),
                          topology_node_at(m->topology, bytes_str(record->name))) ||
        machine_at(m, record->name) != record || machine_at(m, p->name) != record)
        return;
    struct finding f = finding_of(FINDING_SECURITY, SEVERITY_AT_RISK, p->name);

    finding_say(f.what, "%s has a copy of the dfs.key of %s, so neither can lose the cluster key alone.", p->name, record->name);
    finding_say(f.advice, "Stop the copy, delete dfs.key from each of its directories, and start it with -join and a token from "
                          "`dfs token new`. It keeps its data.");
    findings_add(check->out, &f);
}

static void report_predecessor(const struct cluster_check *check)
{
    const struct fsm_machine *old =
        fsm_machines_find(machines_list(check->monitor->machines), check->monitor->machines->predecessor);
    struct finding f = finding_of(FINDING_SECURITY, SEVERITY_FINE, "");
    char id[sizeof "5be10a77"];

    if (old == NULL || old->removed_s != 0)
        return;
    snprintf(id, sizeof id, "%08" PRIx32, machine_id(old->public_key));
    finding_say(f.what, "Another machine runs at %s, but the dfs.key of the earlier one there, %s, is still valid.", old->name, id);
    finding_say(f.advice, "Unless that one will return, remove it, which also ends all tokens: %s",
                advice_command("dfs node rm -force -master %s %s", check->monitor->self->address, id).text);
    findings_add(check->out, &f);
}

static void add_sentence(void *text, const char *sentence)
{
    finding_say(text, "%s", sentence);
}

static void report_stall(const struct cluster_check *check)
{
    struct finding f = finding_of(FINDING_SECURITY, SEVERITY_AT_RISK, "");

    finding_say(f.what, "A change of the cluster's keys waits for running daemons.");
    finding_say(f.advice, "Fix or stop them. A stopped machine gets the keys when it returns.");
    if (machines_count_lagging(check->monitor->machines, &(struct reporter){check->now_s, add_sentence, f.what}) > 0)
        findings_add(check->out, &f);
}

void check_machines(const struct cluster_check *check)
{
    const struct vault *v = machines_vault(check->monitor->machines);

    report_joins(check);
    report_predecessor(check);
    for (uint32_t i = 0; i < check->monitor->machines->process_count; i++)
        report_clone(check, &check->monitor->machines->processes[i]);
    if (v != NULL && vault_is_rotating(v) && machines_generation_age_ms(check->monitor->machines) >= STALLED_MS)
        report_stall(check);
}
