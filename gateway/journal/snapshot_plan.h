/* A snapshot plan says how many hourly, daily, weekly and monthly snapshots to keep.  This file has its text, its calendar, which
 * is UTC with weeks that begin on Monday, and the names of its snapshots.  PLANS.md has the rules.  Pure; any thread. */
#ifndef DFS_GATEWAY_JOURNAL_SNAPSHOT_PLAN_H
#define DFS_GATEWAY_JOURNAL_SNAPSHOT_PLAN_H

#include "net/cluster/journal_register.h"

#define PLAN_KEEP_MAX 9999u
/* A format for the length and the bytes of plan_find_mistake(). */
#define PLAN_SYNTAX                                                                                                                \
    "'%.*s' is wrong: a plan is written like hourly=24,daily=7,weekly=4,monthly=12, with each word at most once, and optionally "  \
    "with whenFull=drop, or is none"
/* The scope of the plan for every subvolume that has none of its own.  No subvolume has so high an id. */
#define PLAN_EACH_SCOPE ((UINT64_C(1) << 62) - 1)

/* From the shortest to the longest.  The order is stored. */
enum plan_period { PLAN_HOUR, PLAN_DAY, PLAN_WEEK, PLAN_MONTH, PLAN_PERIODS };

/* One that keeps nothing is "none". */
struct snapshot_plan {
    uint64_t scope; /* as in pin_scope.h, or PLAN_EACH_SCOPE */
    uint16_t keep[PLAN_PERIODS];
    bool drops_when_full; /* it gives up its oldest snapshots while space is short */
};

struct plan_text {
    char text[PLAN_TEXT_MAX];
};

/* Accepts any text, and sets all but the scope.  Returns false if it does not follow PLAN_SYNTAX. */
bool plan_parse(const char *text, struct snapshot_plan *out);
/* The part of an invalid text that is wrong: one item, or all of it if it keeps nothing. */
struct bytes plan_find_mistake(const char *text);
/* The reverse of plan_parse().  Two plans have the same text if they differ only in their scope.  NULL is "none". */
struct plan_text plan_format(const struct snapshot_plan *plan);
/* How many snapshots it has at most, including a new one just before the oldest goes.  0 for "none" and NULL. */
uint32_t plan_need(const struct snapshot_plan *plan);
/* Whether `next` may remove a snapshot that `stored` keeps.  "none" removes nothing. */
bool plan_shortens(const struct snapshot_plan *stored, const struct snapshot_plan *next);

/* The number of the period that contains a Unix time.  Consecutive periods have consecutive numbers. */
uint64_t plan_period_number(enum plan_period period, uint64_t time_s);
/* The Unix time at which the period with that number begins. */
uint64_t plan_period_start_s(enum plan_period period, uint64_t number);
/* The longest time that so many periods can take. */
uint64_t plan_span_s(enum plan_period period, uint32_t count);

/* The request that takes a plan's snapshot of that scope.  Its tag has the time, and a checksum of the name that no other
 * snapshot's random tag has. */
struct journal_request plan_snapshot_request(uint64_t scope, uint64_t time_s);
/* The Unix time at which a plan has requested the pin, or 0 if no plan has. */
uint64_t plan_snapshot_time_s(const char *name, uint64_t tag);
/* Whether a plan may have taken a snapshot with that name. */
bool plan_may_own(const char *name);

#endif
