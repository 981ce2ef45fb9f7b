/* How long a volume is left alone after a vacuum of it has failed.
 *
 * A vacuum that fails for want of room or because of a sick disk fails the next time too, and each try reads and writes for
 * nothing.  So each failure in a row doubles the pause, up to a day.  Only tries by the clock are held back: an operator who asks
 * for a vacuum gets one.  Masters and volume servers reckon and show it alike.  One thread at a time. */
#ifndef DFS_NET_CLUSTER_VACUUM_BACKOFF_H
#define DFS_NET_CLUSTER_VACUUM_BACKOFF_H

#include <stdint.h>

#include "net/text/jsonw.h"

#define VACUUM_BACKOFF_MAX_MS ((uint64_t)24 * 3600 * 1000)
#define VACUUM_WHY_BYTES 240u
/* A full disk lowers -garbageThreshold only up to its default, because a higher one is the operator's decision. */
#define VACUUM_LOWERED_THRESHOLD_MAX 0.3

struct vacuum_backoff {
    uint32_t failures; /* in a row */
    uint64_t until_ms; /* of the monotonic clock */
    uint64_t heard_ms; /* a master's: when the server that tries by itself last told of it; else 0 */
    char why[VACUUM_WHY_BYTES];
};

/* One more failure.  interval_ms: between two tries by the clock; the pause is twice that, then doubled.  Returns whether it is
 * news that belongs in the log: the first of a row, or another reason than the last.  *at is NULL before the first,
 * and stays so without memory. */
bool vacuum_backoff_failed(struct vacuum_backoff **at, uint64_t now_ms, uint64_t interval_ms, const char *why);
/* Whether a try by the clock has to wait.  b may be NULL. */
bool vacuum_backoff_waits(const struct vacuum_backoff *b, uint64_t now_ms);
uint32_t vacuum_backoff_left_s(const struct vacuum_backoff *b, uint64_t now_ms);
/* A JSON object for status documents. */
void vacuum_backoff_status(const struct vacuum_backoff *b, uint32_t volume_id, uint64_t now_ms, struct jsonw *w);
/* It was looked at and nothing failed: frees *at.  Returns whether that is news. */
bool vacuum_backoff_clear(struct vacuum_backoff **at);

#endif
