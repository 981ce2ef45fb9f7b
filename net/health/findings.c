/* Keeps findings sorted by severity, and describes capacity. */
#include "net/health/findings.h"

#include <math.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include "net/text/ascii.h"

#define FORECAST_DAYS_MAX 3650

const char *severity_name(enum severity severity)
{
    static const char *const names[] = {"fine", "at risk", "unreadable"};

    return names[severity];
}

const char *finding_kind_name(enum finding_kind kind)
{
#define NAME(id, name, words) name,
    static const char *const names[] = {FINDING_KINDS_EACH(NAME)};

    return names[kind];
}

/* ---- one finding ---- */

struct finding finding_of(enum finding_kind kind, enum severity severity, const char *server)
{
    struct finding f = {.kind = kind, .severity = severity};

    snprintf(f.server, sizeof f.server, "%s", server);
    return f;
}

static bool fits(const char *text, const char *sentence)
{
    return text[0] == '\0' || strlen(text) + 1 + strlen(sentence) < FINDING_TEXT_MAX - 1;
}

/* Replaces control characters: sentences contain paths and text from other servers, and are printed on terminals. */
static void append(void *arg, const char *sentence)
{
    char *text = arg;
    size_t n = strlen(text);

    if (!fits(text, sentence))
        return;
    if (n > 0) {
        text[n] = text[n - 1] == '.' ? ' ' : '\n';
        n++;
    }
    for (; *sentence != '\0' && n + 1 < FINDING_TEXT_MAX; sentence++)
        text[n++] = (char)(ascii_is_control(*sentence) ? '?' : *sentence);
    text[n] = '\0';
    sentence_trim(text, FINDING_TEXT_MAX);
}

void finding_say(char *text, const char *fmt, ...)
{
    char sentence[FINDING_TEXT_MAX];
    va_list ap;

    va_start(ap, fmt);
    vsnprintf(sentence, sizeof sentence, fmt, ap);
    va_end(ap);
    append(text, sentence);
}

void finding_advise(struct findings *all, struct finding *f, const char *sentence)
{
    struct finding rest = finding_of(f->kind, SEVERITY_FINE, f->server);

    if (fits(f->advice, sentence)) {
        append(f->advice, sentence);
        return;
    }
    finding_say(rest.what, "There is more advice for the finding '%s'.", finding_kind_name(f->kind));
    append(rest.advice, sentence);
    findings_add(all, &rest);
}

struct reporter finding_reporter(char *text, uint64_t now_s)
{
    return (struct reporter){now_s, append, text};
}

/* ---- the list ---- */

void findings_clear(struct findings *all, uint64_t now_s)
{
    memset(all, 0, offsetof(struct findings, list));
    all->made_s = now_s;
}

void findings_copy(struct findings *to, const struct findings *from)
{
    memcpy(to, from, offsetof(struct findings, list) + from->count * sizeof *from->list);
}

static bool comes_before(const struct finding *a, const struct finding *b)
{
    if (a->severity != b->severity)
        return a->severity > b->severity;
    if (a->affects_clients != b->affects_clients)
        return a->affects_clients;
    return a->is_faulty_node != b->is_faulty_node ? a->is_faulty_node : a->kind < b->kind;
}

/* The finding that a full list drops first: of the least severe ones, the last that repeats a kind, or else the last.  The many
 * servers of a lost site must not hide what their loss has stopped. */
static uint32_t least_needed(const struct findings *all)
{
    uint32_t last = all->count - 1;

    for (uint32_t i = last; i > 0 && all->list[i - 1].severity == all->list[last].severity; i--)
        if (all->list[i - 1].kind == all->list[i].kind)
            return i;
    return last;
}

/* Leaves out one finding of a full list.  Returns false if that is to be the new one. */
static bool make_room(struct findings *all, const struct finding *f)
{
    uint32_t at = least_needed(all);
    const struct finding *dropped = &all->list[at];
    bool is_repetition = at > 0 && !comes_before(dropped - 1, dropped);

    all->left_out++;
    if (f->severity < dropped->severity)
        return false;
    for (const struct finding *other = all->list; f->severity == dropped->severity && other < all->list + all->count; other++)
        if (other->severity == f->severity && other->kind == f->kind && other->is_faulty_node == f->is_faulty_node)
            return false;
    if (!is_repetition && !comes_before(f, dropped))
        return false;
    all->count--;
    memmove(all->list + at, all->list + at + 1, (all->count - at) * sizeof *f);
    return true;
}

void findings_add(struct findings *all, const struct finding *f)
{
    all->of_kind[f->kind] += f->severity != SEVERITY_FINE;
    all->faulty_nodes += f->is_faulty_node;
    if (all->count == FINDINGS_MAX && !make_room(all, f))
        return;
    uint32_t at = all->count;

    while (at > 0 && comes_before(f, &all->list[at - 1]))
        at--;
    memmove(all->list + at + 1, all->list + at, (all->count - at) * sizeof *f);
    all->list[at] = *f;
    all->count++;
    all->verdict = all->list[0].severity;
}

const struct finding *findings_find(const struct findings *all, enum finding_kind kind, const char *server)
{
    for (const struct finding *f = all->list; f < all->list + all->count; f++)
        if (f->kind == kind && strcmp(f->server, server) == 0)
            return f;
    return NULL;
}

/* The kind of a verdict depends on whether the node is heard, which changes all the time on a link that flaps. */
static bool continues(const struct finding *f, const struct finding *was)
{
    bool is_same_problem = (was->kind == f->kind && was->severity == f->severity) || (was->is_faulty_node && f->is_faulty_node);
    bool has_same_expiry = ((was->faults ^ f->faults) & FAULT_EXPIRED) == 0; /* an expiry is younger than the warning of it */

    return is_same_problem && has_same_expiry && strcmp(was->server, f->server) == 0;
}

static bool goes_on_unchanged(const struct findings *all, const struct finding *was)
{
    for (const struct finding *f = all->list; f < all->list + all->count; f++)
        if (continues(f, was) && strcmp(f->what, was->what) == 0)
            return true;
    return false;
}

/* Several findings may have the same kind and server, so one whose text has not changed keeps its date to itself. */
void findings_date(struct findings *all, const struct findings *before, uint64_t now_s)
{
    for (struct finding *f = all->list; f < all->list + all->count; f++) {
        if (f->since_s != 0)
            continue;
        f->since_s = now_s;
        for (const struct finding *was = before->list; was < before->list + before->count; was++) {
            if (!continues(f, was))
                continue;
            bool is_unchanged = strcmp(f->what, was->what) == 0;

            if (is_unchanged || !goes_on_unchanged(all, was))
                f->since_s = was->since_s;
            if (is_unchanged)
                break;
        }
    }
}

void findings_summarize(struct findings *all, const char *overview)
{
    char worst[FINDING_TEXT_MAX] = "";
    uint32_t first = 0;

    while (first + 1 < all->count && all->list[first].is_consequence)
        first++;
    if (all->verdict != SEVERITY_FINE || (all->count > 0 && all->list[first].affects_clients))
        append(worst, all->list[first].what);
    snprintf(all->summary, sizeof all->summary, "%s%s%s", worst, worst[0] != '\0' && overview[0] != '\0' ? " " : "", overview);
}

static void report_lines(const char *text, const struct reporter *reporter)
{
    for (size_t n; *text != '\0'; text += n + (text[n] != '\0')) {
        n = strcspn(text, "\n");
        reportf(reporter, "%.*s", (int)n, text);
    }
}

void findings_report(const struct findings *all, const struct reporter *reporter)
{
    for (const struct finding *f = all->list; f < all->list + all->count; f++) {
        report_lines(f->what, reporter);
        report_lines(f->doing, reporter);
        report_lines(f->advice, reporter);
    }
}

bool findings_differ(const struct findings *a, const struct findings *b)
{
    return a->count != b->count || a->verdict != b->verdict || memcmp(a->of_kind, b->of_kind, sizeof a->of_kind) != 0;
}

void findings_init(struct findings *all, const char *server, uint64_t now_s)
{
    struct finding f = finding_of(FINDING_UNKNOWN, SEVERITY_AT_RISK, server);

    f.since_s = now_s;
    finding_say(f.what, "%s has just started.", server);
    findings_clear(all, now_s);
    findings_add(all, &f);
    findings_summarize(all, "");
}

uint64_t findings_age_s(const struct findings *all, uint64_t now_s)
{
    return now_s - min_u64(now_s, all->made_s);
}

/* ---- capacity ---- */

uint64_t space_available(uint64_t free_bytes, uint64_t trash_bytes, uint64_t reserve_bytes, bool is_full)
{
    return is_full ? 0 : free_bytes + trash_bytes - min_u64(free_bytes + trash_bytes, reserve_bytes);
}

void capacity_add(struct capacity *sum, const struct capacity *c)
{
    sum->total_bytes += c->total_bytes;
    sum->available_bytes += c->available_bytes;
    sum->bytes_per_day += c->bytes_per_day;
    sum->free_bytes += c->free_bytes;
    sum->unwritten_bytes += c->unwritten_bytes;
    sum->reserved_bytes += c->reserved_bytes;
    sum->trash_bytes += c->trash_bytes;
    sum->garbage_bytes += c->garbage_bytes;
}

double capacity_days_left(const struct capacity *c)
{
    if (c->total_bytes > 0 && c->available_bytes == 0)
        return 0;
    if (c->bytes_per_day == 0)
        return INFINITY;
    return ((double)c->available_bytes + (double)c->garbage_bytes) / (double)c->bytes_per_day;
}

/* A term that is 0 is left out: deleted blobs reach the trash only with a vacuum, so "0 bytes" would deny those before it. */
static void say_available(const struct capacity *c, char *out)
{
    char trash[128] = "";

    if (c->trash_bytes > 0)
        snprintf(trash, sizeof trash, " plus %s in the trash of blobs,", phrase_bytes(c->trash_bytes).text);
    if (c->available_bytes + c->reserved_bytes == c->free_bytes + c->trash_bytes)
        finding_say(out, "%s of %s are available for new data: %s are free,%s minus %s reserved.",
                    phrase_bytes(c->available_bytes).text, phrase_bytes(c->total_bytes).text, phrase_bytes(c->free_bytes).text,
                    trash, phrase_bytes(c->reserved_bytes).text);
    else /* the details do not add up */
        finding_say(out, "%s of %s are available for new data.", phrase_bytes(c->available_bytes).text,
                    phrase_bytes(c->total_bytes).text);
    if (c->unwritten_bytes > 0)
        finding_say(out, "The free space includes %s that are preallocated for volumes.", phrase_bytes(c->unwritten_bytes).text);
    if (c->garbage_bytes >= CAPACITY_GARBAGE_MIN_BYTES)
        finding_say(out, "Deleted blobs take %s in the volumes until a vacuum.", phrase_bytes(c->garbage_bytes).text);
}

const char *capacity_describe(const struct capacity *c, uint64_t now_s, char out[FINDING_TEXT_MAX])
{
    double days = capacity_days_left(c);
    uint64_t left_s = days < FORECAST_DAYS_MAX ? (uint64_t)(days * 86400) : 0;

    out[0] = '\0';
    if (c->total_bytes == 0) {
        finding_say(out, "No disk has been reported.");
        return out;
    }
    say_available(c, out);
    if (c->replicas > 1 && c->available_bytes > 0)
        finding_say(out, "With the default of %u replicas, there is room for up to %s of data.", c->replicas,
                    phrase_bytes(c->room_bytes).text);
    for (const struct type_capacity *type = c->types; type < c->types + c->type_count; type++)
        finding_say(out, "Disk type '%s' has %s of %s available.", type->name, phrase_bytes(type->available_bytes).text,
                    phrase_bytes(type->capacity_bytes).text);
    if (left_s > 0)
        finding_say(out, "At %s a day, the space lasts for %s, until %.10s.", phrase_bytes(c->bytes_per_day).text,
                    phrase_span(left_s).text, phrase_time(now_s + left_s).text);
    else if (c->bytes_per_day > 0 && days >= FORECAST_DAYS_MAX)
        finding_say(out, "At the current rate, the space lasts for more than ten years.");
    return out;
}
