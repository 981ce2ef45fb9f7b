/* The clock that gives each version of a file its timestamp, and the list of large writes that are in flight with one. Any thread.
 *
 * The clock follows the wall clock, but never falls behind a timestamp that it has issued or seen. While it is ahead, it runs 1/16
 * slow until the wall clock catches up. It does not stand still, because watermarks must keep advancing even if another server's
 * clock is an hour ahead. A *watermark* is a time as of which replicas are compared, and up to which they reject further writes. */
#ifndef DFS_VOLUME_BASE_STAMPS_H
#define DFS_VOLUME_BASE_STAMPS_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>

/* Later timestamps are invalid: SeaweedFS reads them as signed, and no write could follow them. */
#define STAMP_MAX_NS ((uint64_t)INT64_MAX / 2)
/* stamps_hold() registers only writes larger than this. A smaller write is simply retried if a watermark rejects it. */
#define STAMP_HOLD_BYTES (64u << 10)

/* The entry of one large write in the list of writes in flight. The write embeds it, and zeroes it before use. */
struct stamp_hold {
    struct stamp_hold *next, **link;
    uint32_t volume_id;
    uint64_t stamp_ns;
};

struct stamps {
    _Atomic uint64_t last_ns;
    _Atomic uint64_t base_ns; /* the time minus the slowed monotonic clock */
    pthread_mutex_t lock;     /* protects `holds` */
    struct stamp_hold *holds;
};
void stamps_init(struct stamps *s);
void stamps_release(struct stamps *s);

/* Whether a timestamp from a peer, a request or a record is at most a year ahead of the wall clock. A later one would spread
 * from server to server with the writes, and stay in the volumes. */
bool stamp_is_credible(uint64_t ns);
/* Returns a timestamp later than all that were issued, and than all credible ones that were seen. */
uint64_t stamps_next(struct stamps *s);
/* Advances the clock to a timestamp of a peer or a record, if that is credible. */
void stamps_seen(struct stamps *s, uint64_t ns);

/* stamps_hold() adds a write of `bytes` that is being received or sent to the list, so that watermarks stay below its timestamp.
 * stamps_let_go() removes the write, and does nothing if it is not in the list. */
void stamps_hold(struct stamps *s, struct stamp_hold *h, uint32_t volume_id, uint64_t stamp_ns, uint64_t bytes);
void stamps_let_go(struct stamps *s, struct stamp_hold *h);
/* Returns the earliest timestamp of the volume's writes in the list, or UINT64_MAX if it has none. A watermark must stay below the
 * result, or it would reject that write at every attempt. */
uint64_t stamps_oldest(struct stamps *s, uint32_t volume_id);

#endif
