/* Parses and prints plans, numbers the periods of the calendar, and names the snapshots. */
#include "gateway/journal/snapshot_plan.h"

#include <inttypes.h>
#include <stdio.h>
#include <time.h>

#include "gateway/journal/pin_scope.h"
#include "needle/crc.h"
#include "net/text/ascii.h"

#define HOUR_S      3600u
#define DAY_S       86400u
#define EPOCH_DAY   3u /* 1 January 1970 was a Thursday */
#define NAME_PREFIX "auto-"

static const char *const period_words[PLAN_PERIODS] = {"hourly", "daily", "weekly", "monthly"};
static const uint32_t longest_s[PLAN_PERIODS] = {HOUR_S, DAY_S, 7 * DAY_S, 31 * DAY_S};

/* ---- the text ---- */

/* *seen has a bit for each word so far. */
static bool parse_item(struct bytes item, uint32_t *seen, struct snapshot_plan *out)
{
    struct bytes word;
    uint32_t period = 0;
    uint64_t count;

    if (!bytes_split(&item, '=', &word))
        return false;
    word = bytes_trim(word);
    item = bytes_trim(item);
    while (period < PLAN_PERIODS && !bytes_ieq(word, bytes_str(period_words[period])))
        period++;
    if ((*seen >> period & 1) != 0)
        return false;
    *seen |= 1u << period;
    if (period == PLAN_PERIODS) {
        out->drops_when_full = bytes_ieq(item, BYTES_LIT("drop"));
        return bytes_ieq(word, BYTES_LIT("whenFull")) && (out->drops_when_full || bytes_ieq(item, BYTES_LIT("keep")));
    }
    if (!bytes_u64(item, &count) || count > PLAN_KEEP_MAX)
        return false;
    out->keep[period] = (uint16_t)count;
    return true;
}

/* After a failure, *item is the one that is wrong. */
static bool parse(const char *text, struct snapshot_plan *out, struct bytes *item)
{
    struct bytes rest = bytes_str(text);
    uint32_t seen = 0;

    *out = (struct snapshot_plan){.scope = out->scope};
    if (strcmp(text, "none") == 0)
        return true;
    while (bytes_split(&rest, ',', item))
        if (!parse_item(*item, &seen, out))
            return false;
    *item = bytes_str(text);
    return plan_need(out) != 0;
}

bool plan_parse(const char *text, struct snapshot_plan *out)
{
    return parse(text, out, &(struct bytes){0});
}

struct bytes plan_find_mistake(const char *text)
{
    struct bytes item;

    return parse(text, &(struct snapshot_plan){0}, &item) ? bytes_str("") : bytes_trim(item);
}

struct plan_text plan_format(const struct snapshot_plan *plan)
{
    struct plan_text out = {"none"};
    size_t n = 0;

    if (plan_need(plan) == 0)
        return out;
    for (enum plan_period p = 0; p < PLAN_PERIODS; p++)
        if (plan->keep[p] != 0)
            n += (size_t)snprintf(out.text + n, sizeof out.text - n, "%s%s=%u", n != 0 ? "," : "", period_words[p], plan->keep[p]);
    if (plan->drops_when_full)
        snprintf(out.text + n, sizeof out.text - n, ",whenFull=drop");
    return out;
}

uint32_t plan_need(const struct snapshot_plan *plan)
{
    uint32_t sum = 0;

    for (enum plan_period p = 0; plan != NULL && p < PLAN_PERIODS; p++)
        sum += plan->keep[p];
    return sum != 0 ? sum + 1 : 0;
}

bool plan_shortens(const struct snapshot_plan *stored, const struct snapshot_plan *next)
{
    if (plan_need(stored) == 0 || plan_need(next) == 0)
        return false;
    for (enum plan_period p = 0; p < PLAN_PERIODS; p++)
        if (next->keep[p] < stored->keep[p])
            return true;
    return next->drops_when_full && !stored->drops_when_full;
}

/* ---- the calendar ---- */

static struct tm date_of(uint64_t time_s)
{
    struct tm date = {0};

    gmtime_r(&(time_t){(time_t)min_u64(time_s, UINT32_MAX)}, &date);
    return date;
}

uint64_t plan_period_number(enum plan_period period, uint64_t time_s)
{
    if (period != PLAN_MONTH)
        return (time_s + (period == PLAN_WEEK ? EPOCH_DAY * DAY_S : 0)) / longest_s[period];
    struct tm date = date_of(time_s);

    return (uint64_t)date.tm_year * 12 + (uint64_t)date.tm_mon;
}

uint64_t plan_period_start_s(enum plan_period period, uint64_t number)
{
    if (period == PLAN_MONTH)
        return (uint64_t)timegm(&(struct tm){.tm_year = (int)(number / 12), .tm_mon = (int)(number % 12), .tm_mday = 1});
    return number * longest_s[period] - (period == PLAN_WEEK && number != 0 ? EPOCH_DAY * DAY_S : 0);
}

uint64_t plan_span_s(enum plan_period period, uint32_t count)
{
    return (uint64_t)longest_s[period] * count;
}

/* ---- the snapshots ---- */

/* The masters store numbers below 2^62. */
static uint64_t tag_of(const char *name, uint32_t time_s)
{
    return (uint64_t)(crc32c(0, name, strlen(name)) >> 2) << 32 | time_s;
}

struct journal_request plan_snapshot_request(uint64_t scope, uint64_t time_s)
{
    struct journal_request request = {.kind = JOURNAL_REQUEST_PIN};
    struct tm date = date_of(time_s);
    size_t n = strftime(request.name, sizeof request.name, NAME_PREFIX "%Y%m%d-%H%M%S", &date);

    if (scope != 0)
        snprintf(request.name + n, sizeof request.name - n, "%c%" PRIu64, PIN_SCOPE_MARK, scope);
    request.value = tag_of(request.name, (uint32_t)min_u64(time_s, UINT32_MAX));
    return request;
}

uint64_t plan_snapshot_time_s(const char *name, uint64_t tag)
{
    return plan_may_own(name) && tag == tag_of(name, (uint32_t)tag) ? (uint32_t)tag : 0;
}

bool plan_may_own(const char *name)
{
    return strncmp(name, NAME_PREFIX, strlen(NAME_PREFIX)) == 0;
}
