/* The findings about gateways that are too old, and about gateways and mounts that report no release.  The holders of partitions
 * report for themselves, for the gateways that hold nothing, and for the mounts.  NBD gateways announce themselves. */
#include <stdio.h>

#include "master/health/cluster_findings.h"
#include "master/journals/journals.h"
#include "master/journals/partitions.h"
#include "net/cluster/node_version.h"
#include "net/previous_release.h"
#include "net/sys/clock.h"

#define NAMES_MAX 10u

struct program_name {
    char text[ADDR_TEXT_MAX + JOURNAL_NAME_MAX];
};

/* Each name once. */
struct programs {
    struct program_name names[NAMES_MAX];
    uint32_t count;
    bool has_more;
};

struct survey {
    struct programs too_old, unreported;
    const char *service; /* whose gateways are being added */
    bool omits_mounts;
};

static void add(struct programs *all, const struct program_name *name)
{
    for (uint32_t i = 0; i < all->count; i++)
        if (strcmp(all->names[i].text, name->text) == 0)
            return;
    if (all->count == NAMES_MAX)
        all->has_more = true;
    else
        all->names[all->count++] = *name;
}

static struct program_name name_gateway(const struct survey *s, struct bytes address)
{
    struct program_name name;

    snprintf(name.text, sizeof name.text, "the %s gateway %.*s", s->service, (int)address.n, address.p);
    return name;
}

static int add_too_old(struct bytes address, void *survey)
{
    struct survey *s = survey;
    struct program_name name = name_gateway(s, address);

    add(&s->too_old, &name);
    return 0;
}

static int add_unreported(struct bytes address, void *survey)
{
    struct survey *s = survey;
    struct program_name name = name_gateway(s, address);

    add(&s->unreported, &name);
    return 0;
}

static void add_gateway(struct survey *s, const char *address, const char *release)
{
    struct node_version version = node_version_reported(release, "");

    if (release[0] == '\0')
        add_unreported(bytes_str(address), s);
    else if (node_version_is_too_old(&version))
        add_too_old(bytes_str(address), s);
}

static void add_mounts(struct survey *s, const struct fs_report *fs)
{
    struct program_name name;

    snprintf(name.text, sizeof name.text, "%s of '%s'", phrase_count(fs->unreported_mounts, "mount", "mounts").text, fs->name);
    if (fs->unreported_mounts != 0 && !s->omits_mounts)
        add(&s->unreported, &name);
}

static void add_partitions(struct survey *s, const struct journals *journals, enum journal_kind kind, const char *service)
{
    struct partition_status p;

    s->service = service;
    for (uint32_t cursor = 0; partition_status_next(journals, kind, &cursor, &p);) {
        const struct journal_report *report = &p.view.report;

        if (!p.is_held || report->common.gateways == 0) /* its holder has not reported yet */
            continue;
        add_gateway(s, p.view.reg.address, report->release);
        addr_list_each(bytes_str(report->common.too_old_gateways), add_too_old, s);
        addr_list_each(bytes_str(report->common.unreported_gateways), add_unreported, s);
        add_mounts(s, &report->fs);
    }
}

static void add_nbd_gateways(struct survey *s, const struct gateway_list *all)
{
    s->service = "NBD";
    for (const struct listed_gateway *g = all->v; g < all->v + all->count; g++) {
        if (!listed_gateway_is_running(g, clock_mono_ms()))
            continue;
        if (g->predates_previous_release)
            add_too_old(bytes_str(g->name.text), s);
        else
            add_gateway(s, g->name.text, g->release);
    }
}

static void say_names(struct finding *f, const char *introduction, const struct programs *all)
{
    char list[FINDING_TEXT_MAX] = "";

    for (uint32_t i = 0; i < all->count; i++) {
        size_t n = strlen(list);

        snprintf(list + n, sizeof list - n, "%s%s", i != 0 ? ", " : "", all->names[i].text);
    }
    finding_say(f->what, "%s: %s%s.", introduction, list, all->has_more ? ", and more" : "");
}

static void report_too_old(const struct programs *all, struct findings *out)
{
    struct finding f = finding_of(FINDING_OLD_GATEWAY, SEVERITY_AT_RISK, "");

    say_names(&f, "These gateways are older than dfs " PREVIOUS_RELEASE, all);
    finding_say(f.doing, "They may ignore restrictions and other settings, or be unable to serve their data.");
    finding_say(f.advice, "Stop them, install the new release, and start them again.");
    findings_add(out, &f);
}

static void report_unreported(const struct programs *all, struct findings *out)
{
    struct finding f = finding_of(FINDING_NO_RELEASE, SEVERITY_FINE, "");

    say_names(&f, "These programs report no release, so they run dfs " PREVIOUS_RELEASE " or an earlier one", all);
    finding_say(f.doing, "Those of " PREVIOUS_RELEASE " work with this release, but will not with the next.");
    finding_say(f.advice, "Upgrade the gateways, and mount again with the new release. `dfs fs clients` lists the mounts.");
    findings_add(out, &f);
}

static void add_all(struct survey *s, const struct journals *journals)
{
    add_partitions(s, journals, JOURNAL_KIND_MAP, "S3");
    add_partitions(s, journals, JOURNAL_KIND_FS, "file system");
    add_nbd_gateways(s, &journals->registry.gateways);
}

bool gateways_are_upgraded(const struct monitor *monitor)
{
    struct survey s = {.omits_mounts = true};

    add_all(&s, monitor->journals);
    return s.too_old.count == 0 && s.unreported.count == 0;
}

void check_gateway_releases(const struct cluster_check *e)
{
    struct survey s = {0};

    add_all(&s, e->monitor->journals);
    if (s.too_old.count != 0)
        report_too_old(&s.too_old, e->out);
    if (s.unreported.count != 0)
        report_unreported(&s.unreported, e->out);
}
