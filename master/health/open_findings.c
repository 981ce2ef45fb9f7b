/* Words the cause and the remedy for journals that cannot be opened. */
#include "master/health/open_findings.h"

#include "master/health/absent_dirs.h"
#include "master/health/journal_dir_health.h"
#include "master/journals/open_failures.h"
#include "master/journals/root_watch.h"
#include "master/lookup/lookup.h"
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

/* A holder deletes a root only after it has committed the next one, so the masters' state is outdated.  That is usually on the same
 * SSDs as the journal directories, and a plain rebuild fails without the volumes that were there. */
static void advise_rebuild(const struct cluster_check *check, struct finding *f)
{
    if (journal_dirs_may_be_lost(check))
        finding_say(f->advice,
                    "If every -journalDir was rolled back with the masters' state, stop the guests and mounts, and find the newest "
                    "roots without those volumes: %s",
                    advice_command("dfs journal rebuild -force -master %s", check->monitor->self->address).text);
    else
        finding_say(f->advice, "If the masters' state is older than the volumes, as after a rollback, find the current roots: %s",
                    advice_command("dfs journal rebuild -master %s", check->monitor->self->address).text);
}

static void say_remedy(const struct cluster_check *check, const struct failed_journal *j, struct finding *f)
{
    const char *master = check->monitor->self->address;

    if (j->failure->cause == OPEN_FAILURE_OTHER) {
        finding_say(f->advice, "Fix that cause. The gateway is running, and keeps trying.");
        return;
    }
    finding_say(f->advice, "Start all volume servers with all their disks, because another replica may be intact.");
    if (!may_advise_giving_up(check, f))
        return;
    if (j->failure->cause == OPEN_FAILURE_NO_ROOT)
        advise_rebuild(check, f);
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

static void report_group(const struct cluster_check *check, const struct failure_group *g, enum finding_kind waiting_kind)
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
    if (reg->kind == JOURNAL_KIND_DISK && failure->cause != OPEN_FAILURE_NO_ROOT)
        finding_say(f.doing, "This finding ends when a guest has opened the disk.");
    say_remedy(check, &g->example, &f);
    findings_add(check->out, &f);
}

/* Nothing else shows a rollback of all SSDs, if the masters have had no election and no new volume since. */
static struct failure_group find_missing_roots(const struct cluster_check *check, enum journal_kind kind)
{
    static const struct open_failure no_root = {.cause = OPEN_FAILURE_NO_ROOT,
                                                .error = "the root that the masters know no longer exists"};
    const struct fsm_journals *all = &raft_cluster_fsm(check->monitor->raft)->journals;
    struct failure_group g = {.example.failure = &no_root};

    for (uint32_t i = 0; i < all->count; i++) {
        const struct journal_register *reg = &all->all[i].reg;

        if (reg->kind != kind || reg->name[0] == '\0' || root_watch_facts(check->monitor->journals, reg).state != ROOT_MISSING)
            continue;
        g.example.reg = reg;
        g.count++;
    }
    return g;
}

bool check_open_failures(const struct cluster_check *check, enum journal_kind kind, enum finding_kind waiting_kind)
{
    struct failure_group groups[OPEN_FAILURE_CAUSES] = {0};
    struct failed_journal j;
    bool with_own_reads = journal_dirs_may_be_lost(check);

    if (with_own_reads)
        groups[OPEN_FAILURE_NO_ROOT] = find_missing_roots(check, kind);
    bool has_any = groups[OPEN_FAILURE_NO_ROOT].count > 0;

    for (uint32_t cursor = 0; open_failures_next(check->monitor->journals, kind, &cursor, &j);) {
        has_any = true;
        if (lookup_is_gone(check->monitor->lookups, j.reg->root.volume_id)) /* check_vdisks() reports that, with another remedy */
            continue;
        if (with_own_reads && root_watch_facts(check->monitor->journals, j.reg).state == ROOT_MISSING) /* it is counted above */
            continue;
        groups[j.failure->cause].example = j;
        groups[j.failure->cause].count++;
    }
    for (const struct failure_group *g = groups; g < groups + OPEN_FAILURE_CAUSES; g++)
        if (g->count > 0)
            report_group(check, g, waiting_kind);
    return has_any;
}
