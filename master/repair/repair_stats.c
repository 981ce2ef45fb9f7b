/* Describes the replication statistics in sentences. */
#include "master/repair/repair_stats.h"

#include <stdio.h>

bool repair_stats_settled(const struct repair_stats *c)
{
    for (unsigned t = 0; t < TRAITS; t++)
        if (t != TRAIT_CORRUPT && c->with[t] > 0)
            return false;
    return true;
}

bool repair_stats_needs_operator(const struct repair_stats *c)
{
    return c->with[TRAIT_UNAVAILABLE] > 0 || c->with[TRAIT_BLOCKED] > 0 || c->corrupt_records > 0 || c->doubled.count > 0 ||
           c->conversions.needs_operator || (c->mass_failure_servers > 0 && c->with[TRAIT_WAITING] > 0) ||
           (c->locked && c->with[TRAIT_UNDER_REPLICATED] > 0);
}

void repair_stats_keep_volume_example(void *volume_examples, const char *text)
{
    const struct volume_examples *v = volume_examples;
    struct stats_examples *e = v->examples;

    if (e->count == STATS_EXAMPLES_MAX)
        return;
    e->volume_ids[e->count] = v->volume_id;
    snprintf(e->first[e->count], STATS_EXAMPLE_BYTES, "%s", text);
    sentence_trim(e->first[e->count++], STATS_EXAMPLE_BYTES);
}

void repair_stats_keep_example(void *examples, const char *text)
{
    repair_stats_keep_volume_example(&(struct volume_examples){.examples = examples}, text);
}

void repair_stats_say_drain(const struct stats_server *server, const struct reporter *reporter)
{
    char disk[32] = "";

    if (server->is_disk)
        snprintf(disk, sizeof disk, "Disk %u of ", server->disk);
    if (server->is_unconfirmed)
        reportf(reporter, "%s%s gets no new data, and its replicas are being moved.", disk, server->url);
    else if (server->shards > 0)
        reportf(reporter, "%s%s is being drained: %s and %s are left.", disk, server->url,
                phrase_count(server->volumes, "replica", "replicas").text, phrase_count(server->shards, "shard", "shards").text);
    else if (server->volumes == 0 && server->is_journal_dir)
        reportf(reporter, "%s%s is drained, so -journalDir may be removed from its options.%s", disk, server->url,
                server->holds_master ? " Keep the device, which the master uses too." : "");
    else if (server->volumes == 0 && server->holds_master)
        reportf(reporter,
                "%s%s is drained. Its device also holds the master's state, and may be removed only after you have moved "
                "-master.dir.",
                disk, server->url);
    else if (server->volumes == 0 && server->is_needed)
        reportf(reporter, "%s is drained, but `dfs ok-to-stop` does not permit its stop now.", server->url);
    else if (server->volumes == 0)
        reportf(reporter, "%s%s is drained and may be %s.", disk, server->url, server->is_disk ? "removed" : "stopped");
    else
        reportf(reporter, "%s%s is being drained: %s left, %s.", disk, server->url,
                phrase_count(server->volumes, "replica is", "replicas are").text, phrase_bytes(server->bytes).text);
}

void repair_stats_describe(const struct repair_stats *c, bool has_loss, const struct reporter *reporter)
{
    if (c->volumes > 0 && repair_stats_settled(c))
        reportf(reporter, "%s fully replicated and correctly placed.", phrase_count(c->volumes, "volume is", "volumes are").text);
    if (!has_loss && c->volumes > 0 && c->with[TRAIT_UNAVAILABLE] == 0 && c->corrupt_records == 0)
        reportf(reporter, "No data is lost.");
}
