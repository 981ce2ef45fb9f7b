#include "master/repair/repair_stats.h"

#include <stdio.h>

#include "net/health/advice.h"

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
           (c->mass_failure_servers > 0 && c->with[TRAIT_WAITING] > 0) || (c->locked && c->with[TRAIT_UNDER_REPLICATED] > 0);
}

void repair_stats_keep_example(void *examples, const char *text)
{
    struct stats_examples *e = examples;

    if (e->count < STATS_EXAMPLES_MAX)
        snprintf(e->first[e->count++], STATS_EXAMPLE_BYTES, "%s", text);
}

static void say_count(const struct reporter *s, uint64_t n, const char *one, const char *many, const char *rest)
{
    if (n > 0)
        reportf(s, "%s %s.", phrase_count(n, one, many).text, rest);
}

static void say_examples(const struct reporter *s, const struct stats_examples *e)
{
    for (uint32_t i = 0; i < e->count; i++)
        s->say(s->arg, e->first[i]);
}

static void say_under_replicated(const struct repair_stats *c, const struct reporter *s)
{
    if (c->absent.count != 1 || c->absent.first[0].volumes != c->with[TRAIT_UNDER_REPLICATED])
        say_count(s, c->with[TRAIT_UNDER_REPLICATED], "volume is", "volumes are", "under-replicated");
    for (uint32_t i = 0; i < c->absent.count && i < STATS_SERVERS_MAX; i++) {
        const struct stats_server *a = &c->absent.first[i];

        reportf(s, "%s been missing a replica %s, when %s went down.", phrase_count(a->volumes, "volume has", "volumes have").text,
                phrase_since(s, a->since_s).text, a->url);
    }
    if (c->absent.count > STATS_SERVERS_MAX)
        say_count(s, c->absent.count - STATS_SERVERS_MAX, "more server is", "more servers are", "offline");
}

static void say_waiting(const struct repair_stats *c, const struct reporter *s)
{
    if (c->locked && !repair_stats_settled(c))
        reportf(s, "No replica is created or quarantined while %s holds the lock of `weed shell`.", c->locked_by);
    if (c->with[TRAIT_WAITING] == 0)
        return;
    if (c->mass_failure_servers > 0)
        reportf(s, "%u servers went down together, so for an hour only volumes with a single replica left are repaired.",
                c->mass_failure_servers);
    reportf(s, "The repair of %s starts in %s if it is still needed and a suitable server exists; to start it now: %s",
            phrase_count(c->with[TRAIT_WAITING], "volume", "volumes").text,
            phrase_span(c->due_s > s->now_s ? c->due_s - s->now_s : 0).text,
            advice_command("dfs cluster repair -now -master %s", c->master).text);
}

static void say_progress(const struct repair_stats *c, const struct reporter *s)
{
    const char *what = c->with[TRAIT_UNDER_REPLICATED] > 0 ? "rebuilt" : "moved";

    if (c->with[TRAIT_BACKFILLING] > 0 && c->bytes_per_s > 0)
        reportf(s, "Replicas are being %s at %s/s, about %s left.", what, phrase_bytes(c->bytes_per_s).text,
                phrase_span(c->left_bytes / c->bytes_per_s + 1).text);
    else if (c->with[TRAIT_BACKFILLING] > 0)
        reportf(s, "Replicas are being %s, at most %s left.", what, phrase_bytes(c->left_bytes).text);
}

void repair_stats_say_drain(const struct stats_server *server, const struct reporter *s)
{
    if (server->volumes == 0)
        reportf(s, "%s is drained and may be stopped.", server->url);
    else
        reportf(s, "%s is being drained: %s left, %s.", server->url,
                phrase_count(server->volumes, "replica is", "replicas are").text, phrase_bytes(server->bytes).text);
}

void repair_stats_say_placement(const struct repair_stats *c, const struct reporter *s)
{
    say_count(s, c->with[TRAIT_MISPLACED], "volume has", "volumes have", "a misplaced replica");
    say_count(s, c->with[TRAIT_OVER_REPLICATED], "volume is", "volumes are", "over-replicated");
    say_examples(s, &c->doubled);
}

void repair_stats_say_repair(const struct repair_stats *c, const struct reporter *s)
{
    say_waiting(c, s);
    say_progress(c, s);
}

void repair_stats_say_comparisons(const struct repair_stats *c, const struct reporter *s)
{
    say_count(s, c->with[TRAIT_INCONSISTENT], "volume has", "volumes have", "inconsistent replicas that are being repaired");
    say_count(s, c->with[TRAIT_UNVERIFIED], "volume has", "volumes have",
              "a replica that has not been compared with the others yet");
}

void repair_stats_say_moves(const struct repair_stats *c, const struct reporter *s)
{
    say_count(s, c->balance_moves, "move is", "moves are", "left in the balance");
    for (uint32_t i = 0; i < c->drained.count && i < STATS_SERVERS_MAX; i++)
        repair_stats_say_drain(&c->drained.first[i], s);
}

static void say_expected(const struct repair_stats *c, const struct reporter *s)
{
    const struct stats_server *a = &c->expected;

    if (a->volumes > 0)
        reportf(s, "%s tombstones and expired files until %s is back and compared. If it is permanently lost: %s",
                phrase_count(a->volumes, "volume keeps", "volumes keep").text, a->url,
                advice_command("dfs volume drain %s -master %s", a->url, c->master).text);
}

void repair_stats_describe(const struct repair_stats *c, bool has_loss, const struct reporter *s)
{
    say_count(s, c->with[TRAIT_UNAVAILABLE], "volume has", "volumes have", "no up-to-date replica on any server that is up");
    say_examples(s, &c->unavailable);
    say_count(s, c->corrupt_records, "record is", "records are", "corrupt and kept; no intact replica has been found so far");
    say_examples(s, &c->corrupt);
    say_under_replicated(c, s);
    repair_stats_say_placement(c, s);
    repair_stats_say_repair(c, s);
    say_count(s, c->with[TRAIT_BLOCKED], "volume needs", "volumes need", "an operator");
    say_examples(s, &c->blocked);
    repair_stats_say_comparisons(c, s);
    repair_stats_say_moves(c, s);
    say_expected(c, s);
    if (repair_stats_settled(c))
        say_count(s, c->volumes, "volume has all its", "volumes have all their", "replicas, correctly placed");
    if (!has_loss && c->volumes > 0 && c->with[TRAIT_UNAVAILABLE] == 0 && c->corrupt_records == 0)
        reportf(s, "Nothing is lost.");
}
