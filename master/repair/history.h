/* The replica events that this master has seen as the leader, for an operator who looks later.  Similar events share a line.
 * When it is full, routine events are dropped before losses.  In memory; used by one thread. */
#ifndef DFS_MASTER_REPAIR_HISTORY_H
#define DFS_MASTER_REPAIR_HISTORY_H

#include "net/text/reporter.h"

#define HISTORY_LINES_MAX 64u

enum event_kind {
    EVENT_DOWN,
    EVENT_BACK,
    EVENT_CAUGHT_UP,
    EVENT_DIR_LOST,
    EVENT_UNUSED_DIR_LOST,
    EVENT_STEPPED_DOWN,
    EVENT_CORRUPT,
    EVENT_REPAIRED,
    EVENT_MADE,
    EVENT_MOVED,
    EVENT_CONVERTED,
    EVENT_STUCK,
    EVENT_QUARANTINED,
    EVENT_DRAINED,
    EVENT_ACCEPTED,
    EVENT_WRITTEN_OFF,
    EVENT_TAILS_WRITTEN_OFF,
};

struct event {
    enum event_kind kind;
    const char *server;
    uint32_t volume_id; /* 0 = not about a single volume */
    uint64_t count;     /* volumes or records; with a volume it is 1 */
    const char *why;    /* or NULL */
};

/* Zeroed, it is empty. */
struct history {
    struct history_line {
        enum event_kind kind;
        uint32_t volume_id;
        uint64_t count, first_s, last_s;
        char server[100], why[160];
    } lines[HISTORY_LINES_MAX];
    uint32_t count;
};

/* Strings are copied.  An event that starts a new line is also logged. */
void history_note(struct history *h, uint64_t now_s, const struct event *e);
/* The oldest first; each sentence begins with its time. */
void history_describe(const struct history *h, const struct reporter *reporter);

#endif
