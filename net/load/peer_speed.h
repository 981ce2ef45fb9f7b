/* The one rule by which a peer counts as slow: it takes more than 100 ms for a MiB, and several times as long as another peer.
 * A comparison blames nobody while all are busy.  A slow peer is avoided only for a pause, because nothing but a request can show
 * that it has recovered.  Pure; any thread. */
#ifndef DFS_NET_LOAD_PEER_SPEED_H
#define DFS_NET_LOAD_PEER_SPEED_H

#include <stdbool.h>
#include <stdint.h>

#define PEER_SPEED_SAMPLES_MAX 3u

struct slow_rule {
    uint32_t samples;           /* so many requests in a row must be slow, so that one outlier changes nothing */
    uint32_t factor, margin_ms; /* a slow peer takes that multiple of the other's time, and the margin in addition */
    uint32_t pause_max_ms;
};

/* For peers that should be equally quick, but whose loads differ. */
extern const struct slow_rule slow_among_equals;
/* For a near peer against a far one.  The factor is smaller, because the time of the far one already includes its distance. */
extern const struct slow_rule slow_against_far;

/* The times of a peer's latest requests.  It begins zeroed. */
struct peer_speed {
    uint32_t ms_per_mib[PEER_SPEED_SAMPLES_MAX]; /* the latest first */
    uint32_t count;
};

/* Notes that so many bytes have taken so long.  Less than a MiB counts as one. */
void peer_speed_note(struct peer_speed *s, uint64_t bytes, uint64_t took_ms);
/* The shortest time for a MiB among the samples of the rule, or 0 if there are too few. */
uint64_t peer_speed_best_ms(const struct peer_speed *s, const struct slow_rule *rule);
/* The longest of them, or UINT64_MAX if there are too few. */
uint64_t peer_speed_worst_ms(const struct peer_speed *s, const struct slow_rule *rule);

/* Whether a peer that takes took_ms for a MiB is slow beside one that takes other_ms. */
bool slow_rule_applies(const struct slow_rule *rule, uint64_t took_ms, uint64_t other_ms);
/* For how long a slow peer is avoided after a request that has taken so long. */
uint64_t slow_rule_pause_ms(const struct slow_rule *rule, uint64_t took_ms);

#endif
