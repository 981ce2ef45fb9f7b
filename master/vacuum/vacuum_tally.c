/* Keeps the tallies of the latest requested vacuum runs, and describes them. */
#include "master/vacuum/vacuum_tally.h"

#include <stdio.h>

#include "net/text/jsonw.h"
#include "net/text/reporter.h"

struct vacuum_tally *vacuum_tally_find(struct vacuum_tallies *t, uint64_t id)
{
    for (uint32_t i = 0; i < VACUUM_TALLIES_KEPT; i++)
        if (t->all[i].id == id)
            return &t->all[i];
    return NULL;
}

struct vacuum_tally *vacuum_tally_new(struct vacuum_tallies *t, uint64_t id)
{
    struct vacuum_tally *oldest = NULL;

    for (struct vacuum_tally *e = t->all; e < t->all + VACUUM_TALLIES_KEPT; e++)
        if ((e->id == 0 || e->is_done) && (oldest == NULL || e->sequence < oldest->sequence))
            oldest = e;
    if (oldest != NULL)
        *oldest = (struct vacuum_tally){.id = id, .sequence = ++t->sequence};
    return oldest;
}

void vacuum_tally_failure(struct vacuum_tally *t, uint32_t volume_id, const char *why)
{
    if (t->failed++ > 0)
        return;
    t->failed_id = volume_id;
    (void)snprintf(t->why, sizeof t->why, "%s", why);
}

static void describe_result(const struct vacuum_tally *t, const struct reporter *reporter)
{
    struct phrase checked = phrase_count(t->checked, "volume", "volumes"), garbage = phrase_bytes(t->garbage_bytes);

    if (t->vacuumed > 0 && t->is_dry_run)
        reportf(reporter, "Would vacuum %s of %s, and remove about %s of garbage from their replicas.",
                phrase_number(t->vacuumed).text, checked.text, garbage.text);
    else if (t->vacuumed > 0)
        reportf(reporter,
                "Vacuumed %s of %s, and removed %s of garbage from their replicas. Files that can still be undone stay in the "
                "trash until they expire or are purged.",
                phrase_number(t->vacuumed).text, checked.text, garbage.text);
    else if (t->skipped + t->coded > 0) /* those may have garbage */
        reportf(reporter, "%s no volume.", t->is_dry_run ? "Would vacuum" : "Vacuumed");
    else if (t->failed == 0 && t->threshold > 0)
        reportf(reporter, "Checked %s: none has %.3g%% of garbage or more; -garbageThreshold lowers that limit.", checked.text,
                100 * t->threshold);
    else if (t->failed == 0)
        reportf(reporter, "Checked %s: none has garbage.", checked.text);
    if (t->skipped > 0)
        reportf(reporter, "Skipped %s under-replicated, stale or busy with another job.",
                phrase_count(t->skipped, "volume that is", "volumes that are").text);
    if (t->coded > 0)
        reportf(reporter, "%s garbage that only `dfs ec encode ID` removes at once.",
                phrase_count(t->coded, "erasure-coded volume has", "erasure-coded volumes have").text);
    if (t->failed > 0)
        reportf(reporter, "The vacuum failed for %s. Volume %u: %s.", phrase_count(t->failed, "volume", "volumes").text,
                t->failed_id, t->why);
}

void vacuum_tally_json(const struct vacuum_tally *t, struct jsonw *w)
{
    struct reporter reporter = {0, report_to_json, w};

    jsonw_put_array(w, "Story");
    if (t->is_done)
        describe_result(t, &reporter);
    else if (!t->has_started)
        reportf(&reporter, "Waiting for another vacuum to end.");
    else
        reportf(&reporter, "Checked %s of %s; %s of garbage so far.", phrase_number(t->checked).text,
                phrase_count(t->volumes, "volume", "volumes").text, phrase_bytes(t->garbage_bytes).text);
    jsonw_array_end(w);
    jsonw_put_bool(w, "Done", t->is_done);
    jsonw_put_bool(w, "Failed", t->is_done && t->failed > 0);
    jsonw_put_u64(w, "Volumes", t->volumes);
    jsonw_put_u64(w, "Checked", t->checked);
    jsonw_put_u64(w, "Vacuumed", t->vacuumed);
    jsonw_put_u64(w, "Skipped", t->skipped);
    jsonw_put_u64(w, "Failures", t->failed);
    jsonw_put_u64(w, "GarbageBytes", t->garbage_bytes);
}
