/* Adds up the counts of coded volumes, and words them. */
#include "master/coding/coding_stats.h"

#include <stdio.h>

#include "needle/check.h"

static void add_tolerance(struct coding_counts *sum, const struct coding_counts *more)
{
    if (sum->volumes == 0 || more->spare_domains < sum->spare_domains) {
        sum->spare_domains = more->spare_domains;
        sum->domain = more->domain;
    }
    if (sum->volumes == 0) {
        sum->k = more->k;
        sum->m = more->m;
    } else if (sum->k != more->k || sum->m != more->m) {
        sum->k = sum->m = 0;
    }
}

void coding_counts_add(struct coding_counts *sum, const struct coding_counts *more)
{
    if (more->volumes > 0)
        add_tolerance(sum, more);
    if (more->not_quiet > 0 && (sum->not_quiet == 0 || more->quiet_left_s < sum->quiet_left_s))
        sum->quiet_left_s = more->quiet_left_s;
    sum->not_quiet += more->not_quiet;
    sum->volumes += more->volumes;
    sum->encoding += more->encoding;
    sum->decoding += more->decoding;
    sum->waiting += more->waiting;
    sum->degraded += more->degraded;
    sum->unreadable += more->unreadable;
    sum->misplaced += more->misplaced;
    sum->corrupt += more->corrupt;
    sum->unsettled += more->unsettled;
    sum->missing_shards += more->missing_shards;
    sum->rebuilding_shards += more->rebuilding_shards;
    sum->moving_shards += more->moving_shards;
    sum->shard_bytes += more->shard_bytes;
    sum->garbage_bytes += more->garbage_bytes;
    sum->saved_bytes = (int64_t)((uint64_t)sum->saved_bytes + (uint64_t)more->saved_bytes); /* servers report the terms */
    sum->waiting_bytes += more->waiting_bytes;
    sum->done_bytes += more->done_bytes;
    sum->total_bytes += more->total_bytes;
    sum->rebuild_done_bytes += more->rebuild_done_bytes;
    sum->rebuild_total_bytes += more->rebuild_total_bytes;
}

static struct phrase phrase_tolerance(const struct coding_counts *n)
{
    static const char *const words[] = {"no", "one", "two", "three", "four"};
    struct phrase out = {""};
    uint32_t spare = (uint32_t)n->spare_domains;

    if (n->spare_domains >= 0)
        snprintf(out.text, sizeof out.text, "; %.10s more %s may fail",
                 spare < ARRAY_LEN(words) ? words[spare] : phrase_number(spare).text, failure_domain_noun(n->domain, spare));
    return out;
}

static void say_coded(const struct coding_counts *n, const char *subject, const struct reporter *reporter)
{
    char code[16] = "", space[128] = "";

    if (n->k != 0)
        snprintf(code, sizeof code, " %s", code_name(n->k, n->m).text);
    if (n->saved_bytes > 0)
        snprintf(space, sizeof space, ", which saves %s", phrase_bytes((uint64_t)n->saved_bytes).text);
    else if (n->saved_bytes < 0 && n->encoding == 0)
        snprintf(space, sizeof space, ", which takes %s more than the replication", phrase_bytes(-(uint64_t)n->saved_bytes).text);
    reportf(reporter, "%s coded%s%s%s.", subject, code, space, phrase_tolerance(n).text);
}

void coding_counts_say_summary(const struct coding_counts *n, const struct reporter *reporter)
{
    if (n->volumes > 0)
        say_coded(n, phrase_count(n->volumes, "volume is", "volumes are").text, reporter);
}

void coding_counts_say_volume(const struct coding_counts *n, uint32_t volume_id, const struct reporter *reporter)
{
    char subject[32];

    snprintf(subject, sizeof subject, "Volume %u is", volume_id);
    say_coded(n, subject, reporter);
}

void coding_counts_say_not_quiet(const struct coding_counts *n, const struct reporter *reporter)
{
    if (n->not_quiet > 0)
        reportf(reporter, "%s for the policy's -quiet; %s is due in %s. `dfs ec encode ID` encodes a volume at once.",
                phrase_count(n->not_quiet, "full volume waits", "full volumes wait").text, n->not_quiet > 1 ? "the first" : "it",
                phrase_span(n->quiet_left_s).text);
}

static struct phrase phrase_percent(uint64_t done, uint64_t total)
{
    struct phrase out = {""};

    if (total > 0)
        snprintf(out.text, sizeof out.text, " (%.0f %% done)", 100 * (double)min_u64(done, total) / (double)total);
    return out;
}

void coding_counts_say_progress(const struct coding_counts *n, const struct reporter *reporter)
{
    struct phrase percent = phrase_percent(n->done_bytes, n->total_bytes);

    if (n->encoding > 0 && n->decoding > 0)
        reportf(reporter, "%s being encoded, and %u decoded%s.", phrase_count(n->encoding, "volume is", "volumes are").text,
                n->decoding, percent.text);
    else if (n->encoding + n->decoding > 0)
        reportf(reporter, "%s being %s%s.", phrase_count(n->encoding + n->decoding, "volume is", "volumes are").text,
                n->encoding > 0 ? "encoded" : "decoded", percent.text);
    if (n->waiting > 0)
        reportf(reporter, "%s with %s %s waiting to be encoded or decoded.", phrase_count(n->waiting, "volume", "volumes").text,
                phrase_bytes(n->waiting_bytes).text, n->waiting == 1 ? "is" : "are");
}

void coding_counts_say_rebuilds(const struct coding_counts *n, const struct reporter *reporter)
{
    uint32_t shards = n->rebuilding_shards + n->moving_shards;
    const char *verb = n->moving_shards == 0 ? "rebuilt" : n->rebuilding_shards == 0 ? "moved" : "rebuilt or moved";

    if (shards > 0)
        reportf(reporter, "%s being %s%s.", phrase_count(shards, "shard is", "shards are").text, verb,
                phrase_percent(n->rebuild_done_bytes, n->rebuild_total_bytes).text);
}

void coding_counts_json(const struct coding_counts *n, struct jsonw *w)
{
    jsonw_put_object(w, "Coding");
    jsonw_put_u64(w, "Volumes", n->volumes);
    jsonw_put_u64(w, "Encoding", n->encoding);
    jsonw_put_u64(w, "Decoding", n->decoding);
    jsonw_put_u64(w, "Waiting", n->waiting);
    jsonw_put_u64(w, "NotQuiet", n->not_quiet);
    jsonw_put_u64(w, "Degraded", n->degraded);
    jsonw_put_u64(w, "Unreadable", n->unreadable);
    jsonw_put_u64(w, "Misplaced", n->misplaced);
    jsonw_put_u64(w, "Corrupt", n->corrupt);
    jsonw_put_u64(w, "MissingShards", n->missing_shards);
    jsonw_put_u64(w, "Rebuilding", n->rebuilding_shards);
    jsonw_put_u64(w, "Moving", n->moving_shards);
    jsonw_put_u64(w, "ShardBytes", n->shard_bytes);
    jsonw_put_i64(w, "SavedBytes", n->saved_bytes);
    if (n->volumes > 0) {
        jsonw_put_i64(w, "SpareDomains", n->spare_domains);
        jsonw_put_str(w, "Domain", failure_domain_name(n->domain));
    }
    jsonw_object_end(w);
}
