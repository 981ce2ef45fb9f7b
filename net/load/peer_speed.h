/* The one rule by which a peer counts as slow: it takes more than 100 ms for a MiB, and several times as long as another peer.
 * A comparison blames nobody while all are busy.  A slow peer is avoided only for a pause, because nothing but a request can show
 * that it has recovered.  Pure; any thread. */
#ifndef DFS_NET_LOAD_PEER_SPEED_H
#define DFS_NET_LOAD_PEER_SPEED_H

#include <stdint.h>

#define PEER_SPEED_SAMPLES_MAX 4u

struct slow_rule {
    uint32_t samples;           /* so many requests in a row must be slow, so that one outlier changes nothing */
    uint32_t confirm_ms;        /* the least time from the first sample to the last */
    uint32_t factor, margin_ms; /* a slow peer takes that multiple of the other's time, and the margin in addition */
    uint32_t pause_min_ms, pause_max_ms;
    uint32_t kept_ms;   /* the samples are forgotten when none has followed for so long */
    bool trusts_others; /* another peer is taken at its best, and without samples as quick; otherwise at its worst, and as slow */
};

/* For peers that should be equally quick, but whose loads differ. */
extern const struct slow_rule slow_among_equals;
/* For a near peer against a far one.  The factor is smaller, because the time of the far one already includes its distance. */
extern const struct slow_rule slow_against_far;
/* For the puts of a volume server.  It is slower to judge, because all writers of the cluster follow it. */
extern const struct slow_rule slow_among_servers;

/* The times of a peer's latest requests.  It begins zeroed, and is always used with the same rule.  Private. */
struct peer_speed {
    uint32_t ms_per_mib[PEER_SPEED_SAMPLES_MAX]; /* the latest first */
    uint32_t count;
    uint64_t first_ms, kept_until_ms;
    uint64_t used_ms;  /* when a request last began or ended */
    uint32_t pause_ms; /* from then on, if it is slow */
};

/* Notes that a request begins whose time will be noted.  So a slow peer gets only one after each pause. */
void peer_speed_note_start(struct peer_speed *s, uint64_t now_ms);
/* Notes that so many bytes have taken so long.  Less than a MiB counts as one. */
void peer_speed_note(struct peer_speed *s, const struct slow_rule *rule, uint64_t bytes, uint64_t took_ms, uint64_t now_ms);
/* In place of that, for a request that can be compared only with one other, or with none if other_ms is NULL.  Both times are for
 * a MiB.  Only slow requests are kept, so `others` is NULL in the calls below. */
void peer_speed_note_beside(struct peer_speed *s, const struct slow_rule *rule, uint32_t took_ms, const uint32_t *other_ms,
                            uint64_t now_ms);
/* Whether the peer is slow beside at least half of those given, so that one quick peer does not attract all requests.  One quick
 * response ends that.  A NULL among the others stands for a peer that cannot be used. */
bool peer_speed_is_slow(const struct peer_speed *s, const struct slow_rule *rule, const struct peer_speed *const *others,
                        uint32_t count, uint64_t now_ms);
/* Whether it is slow, and its pause still lasts. */
bool peer_speed_is_avoided(const struct peer_speed *s, const struct slow_rule *rule, const struct peer_speed *const *others,
                           uint32_t count, uint64_t now_ms);
/* When the samples will be forgotten, or 0 if there have been none. */
uint64_t peer_speed_kept_until_ms(const struct peer_speed *s);

#endif
