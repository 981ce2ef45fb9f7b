/* The finding about gateways that are too old.  The holders of partitions report for themselves, and for the gateways that hold
 * nothing.  NBD gateways announce themselves. */
#include <stdio.h>

#include "master/health/cluster_findings.h"
#include "master/journals/journals.h"
#include "master/journals/partitions.h"
#include "net/cluster/release.h"
#include "net/sys/clock.h"

#define NAMES_MAX  10u
#define NAME_BYTES (ADDR_TEXT_MAX + JOURNAL_NAME_MAX)

/* Each name once. */
struct old_gateways {
    char names[NAMES_MAX][NAME_BYTES];
    uint32_t count;
    bool has_more;
    const char *service; /* whose gateways are being added */
};

static int add(struct bytes address, void *arg)
{
    struct old_gateways *all = arg;
    char name[NAME_BYTES];

    snprintf(name, sizeof name, "the %s gateway %.*s", all->service, (int)address.n, address.p);
    for (uint32_t i = 0; i < all->count; i++)
        if (strcmp(all->names[i], name) == 0)
            return 0;
    if (all->count == NAMES_MAX)
        all->has_more = true;
    else
        memcpy(all->names[all->count++], name, sizeof name);
    return 0;
}

static void add_partitions(struct old_gateways *all, const struct journals *journals, enum journal_kind kind, const char *service)
{
    struct partition_status p;

    all->service = service;
    for (uint32_t cursor = 0; partition_status_next(journals, kind, &cursor, &p);) {
        const struct journal_report *report = &p.view.report;

        if (!p.is_held || report->common.gateways == 0) /* its holder has not reported yet */
            continue;
        if (release_is_too_old(report->release))
            add(bytes_str(p.view.reg.address), all);
        addr_list_each(bytes_str(report->common.too_old_gateways), add, all);
    }
}

static void add_nbd_gateways(struct old_gateways *all, const struct gateway_list *list)
{
    all->service = "NBD";
    for (const struct listed_gateway *g = list->v; g < list->v + list->count; g++)
        if (listed_gateway_is_running(g, clock_mono_ms()) && release_is_too_old(g->release))
            add(bytes_str(g->name.text), all);
}

void check_gateway_releases(const struct cluster_check *check)
{
    struct finding f = finding_of(FINDING_OLD_GATEWAY, SEVERITY_AT_RISK, "");
    struct old_gateways all = {0};
    char list[FINDING_TEXT_MAX] = "";

    add_partitions(&all, check->monitor->journals, JOURNAL_KIND_MAP, "S3");
    add_partitions(&all, check->monitor->journals, JOURNAL_KIND_FS, "file system");
    add_nbd_gateways(&all, &check->monitor->journals->registry.gateways);
    if (all.count == 0)
        return;
    for (uint32_t i = 0; i < all.count; i++) {
        size_t n = strlen(list);

        snprintf(list + n, sizeof list - n, "%s%s", i != 0 ? ", " : "", all.names[i]);
    }
    finding_say(f.what, "These gateways are older than dfs " PREVIOUS_RELEASE ": %s%s.", list, all.has_more ? ", and more" : "");
    finding_say(f.doing, "They may ignore restrictions and other settings, or be unable to serve their data.");
    finding_say(f.advice, "Stop them, install the new release, and start them again.");
    findings_add(check->out, &f);
}
