/* Findings on the copies of volumes, mostly in the words of the census. */
#include "master/health/cluster_findings.h"

#include "master/master.h"

static void say_examples(char *text, const struct stats_examples *examples)
{
    for (uint32_t i = 0; i < examples->count; i++)
        finding_say(text, "%s", examples->first[i]);
}

static void say_repair(const struct cluster_check *e, struct finding *f)
{
    struct reporter doing = finding_speaker(f->doing, e->now_s);

    repair_stats_say_repair(e->repair_stats, &doing);
    say_examples(f->advice, &e->repair_stats->blocked);
}

static void examine_unavailable(const struct cluster_check *e)
{
    struct finding f = finding_of(FINDING_UNREADABLE, SEVERITY_UNREADABLE, "");
    uint32_t volumes = e->repair_stats->with[TRAIT_UNAVAILABLE];

    if (volumes == 0)
        return;
    finding_say(f.what, "%s cannot be read: no server that is up has a current copy.",
                phrase_count(volumes, "volume", "volumes").text);
    say_examples(f.advice, &e->repair_stats->unavailable);
    findings_add(e->out, &f);
}

static void examine_lacking(const struct cluster_check *e)
{
    struct finding f = finding_of(FINDING_UNDER_REPLICATED, SEVERITY_AT_RISK, "");
    uint32_t volumes = e->repair_stats != NULL ? e->repair_stats->with[TRAIT_UNDER_REPLICATED] : e->files->lacking_volumes;

    if (volumes == 0)
        return;
    if (e->files->lacking > 0)
        finding_say(f.what, "%s with %s %s too few copies.", phrase_count(volumes, "volume", "volumes").text,
                    phrase_files(e->files->lacking).text, volumes == 1 ? "has" : "have");
    else
        finding_say(f.what, "%s too few copies.", phrase_count(volumes, "volume has", "volumes have").text);
    if (e->repair_stats != NULL)
        say_repair(e, &f);
    else
        finding_say(f.doing, "Copies are made once two volume servers are up, and the leader has counted them.");
    findings_add(e->out, &f);
}

static void examine_comparisons(const struct cluster_check *e)
{
    struct finding f =
        finding_of(FINDING_STALE, e->repair_stats->with[TRAIT_INCONSISTENT] > 0 ? SEVERITY_AT_RISK : SEVERITY_FINE, "");
    struct reporter what = finding_speaker(f.what, e->now_s);

    repair_stats_say_comparisons(e->repair_stats, &what);
    if (f.what[0] != '\0')
        findings_add(e->out, &f);
}

/* While copies lack, what the planner does and cannot do is told with those. */
static void examine_placement(const struct cluster_check *e)
{
    const struct repair_stats *c = e->repair_stats;
    bool lacking = c->with[TRAIT_UNDER_REPLICATED] > 0, blocked = !lacking && c->with[TRAIT_BLOCKED] > 0;
    bool wrong = blocked || c->with[TRAIT_MISPLACED] > 0 || c->doubled.count > 0;
    struct finding f = finding_of(FINDING_PLACEMENT, wrong ? SEVERITY_AT_RISK : SEVERITY_FINE, "");
    struct reporter what = finding_speaker(f.what, e->now_s);

    repair_stats_say_placement(c, &what);
    repair_stats_say_moves(c, &what);
    if (blocked)
        finding_say(f.what, "%s an operator.", phrase_count(c->with[TRAIT_BLOCKED], "volume needs", "volumes need").text);
    if (!lacking)
        say_repair(e, &f);
    if (f.what[0] != '\0')
        findings_add(e->out, &f);
}

void check_replicas(const struct cluster_check *e)
{
    if (master_leads(e->master)) /* servers of SeaweedFS report to no other */
        examine_lacking(e);
    if (e->repair_stats == NULL)
        return;
    examine_unavailable(e);
    examine_comparisons(e);
    examine_placement(e);
}
