/* The times of versions: the clock that gives them, and the long writes that are still on their way with one.  Any thread.
 *
 * The clock is the wall clock, but never behind a time that it has given or seen.  From such a time it runs on a sixteenth too slow
 * until the wall clock has caught up: cuts must keep coming when a sister's clock is an hour ahead. */
#ifndef DFS_VOLUME_BASE_STAMPS_H
#define DFS_VOLUME_BASE_STAMPS_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

/* Later times are none: SeaweedFS reads them as signed, and nothing could be written behind them. */
#define STAMP_MAX_NS ((uint64_t)INT64_MAX / 2)
/* A smaller write is simply sent again when a cut has overtaken it. */
#define STAMP_HOLD_BYTES (1u << 20)

/* Embedded in its write, zeroed before use. */
struct stamp_hold {
    struct stamp_hold *next, **link;
    uint32_t volume_id;
    uint64_t stamp_ns;
};

struct stamps {
    _Atomic uint64_t last_ns;
    _Atomic uint64_t base_ns; /* the time less the slowed monotonic clock */
    pthread_mutex_t lock;     /* holds */
    struct stamp_hold *holds;
};
void stamps_init(struct stamps *s);
void stamps_release(struct stamps *s);

/* Whether a time from a sister, a request or a record can be one: at most a year ahead of the wall clock.  A later one would pass
 * from server to server with the writes, and stay in the volumes. */
bool stamp_is_credible(uint64_t ns);
/* A time above all that were given, and all credible ones that were seen. */
uint64_t stamps_next(struct stamps *s);
void stamps_seen(struct stamps *s, uint64_t ns);

/* A write of so many bytes is on its way, in or out, until it lets go; it may do so without holding. */
void stamps_hold(struct stamps *s, struct stamp_hold *h, uint32_t volume_id, uint64_t stamp_ns, uint64_t bytes);
void stamps_let_go(struct stamps *s, struct stamp_hold *h);
/* The earliest time that is held; UINT64_MAX = none.  A cut from there on would refuse that write at its end, each time. */
uint64_t stamps_oldest(struct stamps *s, uint32_t volume_id);

#endif
