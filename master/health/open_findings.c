/* Words the cause and the remedy for journals that cannot be opened. */
#include "master/health/open_findings.h"

#include "master/journals/open_failures.h"
#include "master/lookup.h"
#include "master/master.h"
#include "net/health/advice.h"

/* The journals with one cause. */
struct failure_group {
    struct failed_journal example;
    uint32_t count;
};

static const char *noun_of(enum journal_kind kind)
{
    if (kind == JOURNAL_KIND_DISK)
        return "virtual disk";
    return kind == JOURNAL_KIND_FS ? "file system partition" : "S3 partition";
}

static void say_remedy(const struct cluster_check *e, const struct failed_journal *j, struct finding *f)
{
    const char *master = e->master->self;

    if (j->failure->cause == OPEN_FAILURE_OTHER) {
        finding_say(f->advice, "Fix that cause. The gateway is running, and keeps trying.");
        return;
    }
    finding_say(f->advice, "Start all volume servers with all their disks, because another replica may be intact.");
    if (j->failure->cause == OPEN_FAILURE_NO_ROOT)
        finding_say(f->advice, "If the masters' state is older than the volumes, as after a rollback, find the current roots: %s",
                    advice_command("dfs journal rebuild -master %s", master).text);
    else if (j->failure->cause == OPEN_FAILURE_RECORD)
        finding_say(f->advice, "If there is none, give up that record and all later writes: %s",
                    advice_command("dfs journal accept -force -master %s %s", master, j->reg->name).text);
    else
        finding_say(f->advice, "If there is none, restore a backup (docs/backup.md).");
}

/* `dfs journal rebuild` and `dfs backup` take an unreadable finding of any other kind for a sign that volumes are missing. */
static struct finding finding_for(enum open_failure_cause cause, enum finding_kind waiting_kind)
{
    if (cause == OPEN_FAILURE_OTHER)
        return finding_of(waiting_kind, SEVERITY_AT_RISK, "");
    if (cause == OPEN_FAILURE_NO_ROOT)
        return finding_of(FINDING_VDISK_REBUILD, SEVERITY_UNREADABLE, "");
    return finding_of(FINDING_CORRUPT, SEVERITY_UNREADABLE, "");
}

static void report_group(const struct cluster_check *e, const struct failure_group *g, enum finding_kind waiting_kind)
{
    const struct journal_register *reg = g->example.reg;
    const struct open_failure *failure = g->example.failure;
    struct finding f = finding_for(failure->cause, waiting_kind);

    if (failure->cause == OPEN_FAILURE_OTHER)
        finding_say(f.what, "The gateway %.100s cannot open the %s '%s': %s.", failure->address, noun_of(reg->kind), reg->name,
                    failure->error);
    else
        finding_say(f.what, "The %s '%s' cannot be opened: %s.", noun_of(reg->kind), reg->name, failure->error);
    if (g->count > 1)
        finding_say(f.what, "The same is true of %s.", phrase_count(g->count - 1, "other", "others").text);
    if (reg->kind == JOURNAL_KIND_DISK)
        finding_say(f.doing, "This finding ends when a guest has opened the disk.");
    say_remedy(e, &g->example, &f);
    findings_add(e->out, &f);
}

bool check_open_failures(const struct cluster_check *e, enum journal_kind kind, enum finding_kind waiting_kind)
{
    struct failure_group groups[OPEN_FAILURE_CAUSES] = {0};
    struct failed_journal j;
    bool has_any = false;

    for (uint32_t cursor = 0; open_failures_next(e->master, kind, &cursor, &j);) {
        has_any = true;
        if (lookup_is_gone(e->master, j.reg->root.volume_id)) /* check_vdisks() reports that, with another remedy */
            continue;
        groups[j.failure->cause].example = j;
        groups[j.failure->cause].count++;
    }
    for (const struct failure_group *g = groups; g < groups + OPEN_FAILURE_CAUSES; g++)
        if (g->count > 0)
            report_group(e, g, waiting_kind);
    return has_any;
}
