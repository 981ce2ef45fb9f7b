/* The report on one volume, as sentences and as JSON. */
#include "master/coding/volume_report.h"

#include <stdio.h>
#include <string.h>

#include "master/coding/coding_count.h"
#include "master/coding/transcode.h"
#include "needle/erasure/manifest.h"
#include "needle/needle.h"

static const char *const set_states[] = {
    [SHARD_SET_UNLISTED] = "unlisted", [SHARD_SET_NEXT] = "next",     [SHARD_SET_CURRENT] = "current",
    [SHARD_SET_OLD] = "old",           [SHARD_SET_CLOSED] = "closed",
};

static const char *shard_state(const struct shard_set_view *s, const struct holder_view *h)
{
    if (h->role == HOLDER_INCOMING)
        return "incoming";
    if (!h->heard)
        return h->dir_gone ? "missing" : "offline";
    if (h->state == DFS_PB__SHARD_STATE__SHARD_STATE_GONE)
        return s->state == SHARD_SET_NEXT ? "incoming" : "missing";
    return h->state == DFS_PB__SHARD_STATE__SHARD_STATE_INTACT ? "ok" : "corrupt";
}

static bool is_shown(const struct holder_view *h)
{
    return h->role == HOLDER_ADMITTED || h->role == HOLDER_INCOMING;
}

static const char *why_replicated(const struct coding *c, const struct coded_volume *v)
{
    const struct topo_volume *volume = v->replicas.set_view.volume;
    const char *why;

    if (!coded_volume_wants_code(v))
        return "its collection has no code";
    if (v->largest == NULL)
        return "no replica is online";
    if (transcode_due(c, v) == TRANSCODE_ENCODE)
        return "it waits for its turn to be encoded";
    if (!transcode_is_full(volume))
        return volume->version == NEEDLE_V3 ? "it is not full" : "its format is older than version 3";
    why = transcode_why_never(c, volume, v->policy);
    return why != NULL ? why : "the leader has yet to examine it";
}

static void describe_shard_set(const struct shard_set_view *s, const struct reporter *out)
{
    char id[SHARD_SET_ID_TEXT_MAX];

    reportf(out, "Shard set %s (%s, %s, %s each):", shard_set_id_format(s->record.id, id), set_states[s->state],
            code_name(s->record.data_shards, s->record.parity_shards).text, phrase_bytes(s->record.shard_bytes).text);
    for (uint32_t shard = 0; shard < shard_set_size(s); shard++) {
        FOREACH_HOLDER (h, s) {
            char disk[32] = "";

            if (h->node != NULL)
                snprintf(disk, sizeof disk, ", disk %u", h->dir);
            if (h->shard == shard && is_shown(h))
                reportf(out, "  %2u  %-8s  %s%s", shard, shard_state(s, h), h->url, disk);
        }
    }
}

/* The round keeps only its first few sentences, so there may be none about this volume.  Returns whether there is one. */
static bool repeat_examples(const struct stats_examples *e, uint32_t volume_id, const struct reporter *reporter)
{
    bool is_found = false;

    for (uint32_t i = 0; i < e->count; i++) {
        if (e->volume_ids[i] != volume_id)
            continue;
        reporter->say(reporter->arg, e->first[i]);
        is_found = true;
    }
    return is_found;
}

static void describe_stage(const struct coding *c, const struct coded_volume *v, const struct coding_counts *n,
                           const struct reporter *reporter)
{
    if (n->not_quiet > 0)
        reportf(reporter, "Volume %u is replicated: the policy's -quiet ends in %s.", v->id, phrase_span(n->quiet_left_s).text);
    else if (v->stage == STAGE_REPLICATED)
        reportf(reporter, "Volume %u is replicated: %s.", v->id, why_replicated(c, v));
    else if (v->stage == STAGE_CODED)
        coding_counts_say_volume(n, v->id, reporter);
    else
        reportf(reporter, "Volume %u is %s.", v->id, coding_stage_name(v->stage));
    if (n->unreadable > 0)
        reportf(reporter, "It has too few shards, so some of its blobs cannot be read: see `dfs status`.");
    else if (n->missing_shards > 0)
        reportf(reporter, "It lacks %s, and is read from the others: see `dfs status`.",
                phrase_count(n->missing_shards, "shard", "shards").text);
}

struct coding_counts volume_report_describe(const struct coding *c, const struct coded_volume *v, const struct reporter *reporter)
{
    struct stats_examples stuck = {.count = 0};
    struct reporter waits = coding_reporter(c, &stuck, v->id);
    bool is_stuck;
    struct coding_counts n = coding_count_of(c, v, &waits, &is_stuck);

    describe_stage(c, v, &n, reporter);
    if (v->stage != STAGE_REPLICATED)
        coding_counts_say_progress(&n, reporter);
    coding_counts_say_rebuilds(&n, reporter);
    if (!repeat_examples(is_stuck ? &stuck : &c->last.stats.waits, v->id, reporter) && n.waiting > 0 &&
        c->last.stats.waits.count > 0)
        reportf(reporter, "`dfs ec status` says what holds up the volumes before it.");
    (void)repeat_examples(&c->last.stats.blocked, v->id, reporter);
    FOREACH_SHARD_SET (set, v)
        describe_shard_set(set, reporter);
    return n;
}

static void put_shard_set(const struct shard_set_view *s, struct jsonw *w)
{
    char id[SHARD_SET_ID_TEXT_MAX];

    jsonw_object(w);
    jsonw_put_str(w, "Id", shard_set_id_format(s->record.id, id));
    jsonw_put_str(w, "State", set_states[s->state]);
    jsonw_put_str(w, "Code", code_name(s->record.data_shards, s->record.parity_shards).text);
    jsonw_put_u64(w, "ShardBytes", s->record.shard_bytes);
    jsonw_put_array(w, "Shards");
    FOREACH_HOLDER (h, s) {
        if (!is_shown(h))
            continue;
        jsonw_object(w);
        jsonw_put_u64(w, "Index", h->shard);
        jsonw_put_str(w, "Server", h->url);
        if (h->node != NULL)
            jsonw_put_u64(w, "Disk", h->dir);
        jsonw_put_str(w, "State", shard_state(s, h));
        jsonw_object_end(w);
    }
    jsonw_array_end(w);
    jsonw_object_end(w);
}

void volume_report_json(const struct coded_volume *v, bool is_done, struct jsonw *w)
{
    jsonw_put_object(w, "Volume");
    jsonw_put_u64(w, "Id", v->id);
    jsonw_put_str(w, "Stage", coding_stage_name(v->stage));
    jsonw_put_bool(w, "Done", is_done);
    jsonw_put_u64(w, "WantedReplicas", v->replicas.set_view.wanted);
    jsonw_put_array(w, "ShardSets");
    FOREACH_SHARD_SET (s, v)
        put_shard_set(s, w);
    jsonw_array_end(w);
    jsonw_object_end(w);
}
