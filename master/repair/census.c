#include "master/repair/census.h"

#include <stdio.h>

#include "net/health/advice.h"

bool census_settled(const struct census *c)
{
    for (unsigned t = 0; t < TRAITS; t++)
        if (t != TRAIT_CORRUPT && c->with[t] > 0)
            return false;
    return true;
}

bool census_needs_operator(const struct census *c)
{
    return c->with[TRAIT_UNAVAILABLE] > 0 || c->with[TRAIT_BLOCKED] > 0 || c->corrupt_records > 0 || c->doubled.count > 0 ||
           (c->braked_by > 0 && c->with[TRAIT_WAITING] > 0) || (c->locked && c->with[TRAIT_LACKING] > 0);
}

void census_keep_example(void *examples, const char *text)
{
    struct census_examples *e = examples;

    if (e->count < CENSUS_EXAMPLES_MAX)
        snprintf(e->first[e->count++], CENSUS_EXAMPLE_BYTES, "%s", text);
}

static void say_count(const struct reporter *s, uint64_t n, const char *one, const char *many, const char *rest)
{
    if (n > 0)
        reportf(s, "%s %s.", phrase_count(n, one, many).text, rest);
}

static void say_examples(const struct reporter *s, const struct census_examples *e)
{
    for (uint32_t i = 0; i < e->count; i++)
        s->say(s->arg, e->first[i]);
}

static void say_lacking(const struct census *c, const struct reporter *s)
{
    if (c->absent.count != 1 || c->absent.first[0].volumes != c->with[TRAIT_LACKING])
        say_count(s, c->with[TRAIT_LACKING], "volume has", "volumes have", "too few copies");
    for (uint32_t i = 0; i < c->absent.count && i < CENSUS_SERVERS_MAX; i++) {
        const struct census_server *a = &c->absent.first[i];

        reportf(s, "%s one copy less %s, when %s went.", phrase_count(a->volumes, "volume has", "volumes have").text,
                phrase_since(s, a->since_s).text, a->url);
    }
    if (c->absent.count > CENSUS_SERVERS_MAX)
        say_count(s, c->absent.count - CENSUS_SERVERS_MAX, "more server is", "more servers are", "away");
}

static void say_waiting(const struct census *c, const struct reporter *s)
{
    if (c->locked && !census_settled(c))
        reportf(s, "No copy is begun or set aside while %s has the lock of `weed shell`.", c->locked_by);
    if (c->with[TRAIT_WAITING] == 0)
        return;
    if (c->braked_by > 0)
        reportf(s, "%u servers went together, so for an hour only volumes that are down to one copy are repaired.", c->braked_by);
    reportf(s, "The repair of %s begins in %s if it is still needed and a server fits; to begin at once: %s",
            phrase_count(c->with[TRAIT_WAITING], "volume", "volumes").text,
            phrase_span(c->due_s > s->now_s ? c->due_s - s->now_s : 0).text,
            advice_command("dfs cluster repair -now -master %s", c->master).text);
}

static void say_progress(const struct census *c, const struct reporter *s)
{
    const char *what = c->with[TRAIT_LACKING] > 0 ? "made again" : "moved";

    if (c->with[TRAIT_FILLING] > 0 && c->bytes_per_s > 0)
        reportf(s, "Copies are being %s at %s/s, about %s left.", what, phrase_bytes(c->bytes_per_s).text,
                phrase_span(c->left_bytes / c->bytes_per_s + 1).text);
    else if (c->with[TRAIT_FILLING] > 0)
        reportf(s, "Copies are being %s, at most %s left.", what, phrase_bytes(c->left_bytes).text);
}

void census_say_drain(const struct census_server *server, const struct reporter *s)
{
    if (server->volumes == 0)
        reportf(s, "%s is drained and may be stopped.", server->url);
    else
        reportf(s, "%s is being drained: %s left, %s.", server->url, phrase_count(server->volumes, "copy is", "copies are").text,
                phrase_bytes(server->bytes).text);
}

void census_say_places(const struct census *c, const struct reporter *s)
{
    say_count(s, c->with[TRAIT_MISPLACED], "volume has", "volumes have", "a copy in the wrong place");
    say_count(s, c->with[TRAIT_SURPLUS], "volume has", "volumes have", "a copy too many");
    say_examples(s, &c->doubled);
}

void census_say_repair(const struct census *c, const struct reporter *s)
{
    say_waiting(c, s);
    say_progress(c, s);
}

void census_say_comparisons(const struct census *c, const struct reporter *s)
{
    say_count(s, c->with[TRAIT_DIFFERING], "volume has", "volumes have", "copies that differ and are being mended");
    say_count(s, c->with[TRAIT_UNCHECKED], "volume has", "volumes have", "a copy that is yet to be compared with the others");
}

void census_say_moves(const struct census *c, const struct reporter *s)
{
    say_count(s, c->balance_moves, "move is", "moves are", "left of the balance");
    for (uint32_t i = 0; i < c->drained.count && i < CENSUS_SERVERS_MAX; i++)
        census_say_drain(&c->drained.first[i], s);
}

static void say_awaited(const struct census *c, const struct reporter *s)
{
    const struct census_server *a = &c->awaited;

    if (a->volumes > 0)
        reportf(s, "%s tombstones and expired files until %s is back and compared. If it is gone for good: %s",
                phrase_count(a->volumes, "volume keeps", "volumes keep").text, a->url,
                advice_command("dfs volume drain %s -master %s", a->url, c->master).text);
}

void census_words(const struct census *c, bool has_loss, const struct reporter *s)
{
    say_count(s, c->with[TRAIT_UNAVAILABLE], "volume has", "volumes have", "no current copy on any server that is up");
    say_examples(s, &c->unavailable);
    say_count(s, c->corrupt_records, "record is", "records are", "corrupt and kept; no sound copy has been found so far");
    say_examples(s, &c->corrupt);
    say_lacking(c, s);
    census_say_places(c, s);
    census_say_repair(c, s);
    say_count(s, c->with[TRAIT_BLOCKED], "volume needs", "volumes need", "an operator");
    say_examples(s, &c->blocked);
    census_say_comparisons(c, s);
    census_say_moves(c, s);
    say_awaited(c, s);
    if (census_settled(c))
        say_count(s, c->volumes, "volume has all its", "volumes have all their", "copies, each in its place");
    if (!has_loss && c->volumes > 0 && c->with[TRAIT_UNAVAILABLE] == 0 && c->corrupt_records == 0)
        reportf(s, "Nothing is lost.");
}
