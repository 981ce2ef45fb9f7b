/* The label of a service, with its secrets, and the steps by which those are rotated.  DESIGN.md has the format and the rules.
 * Pure, except for the randomness of a new secret; any thread. */
#ifndef DFS_GATEWAY_MAP_PEER_SECRETS_H
#define DFS_GATEWAY_MAP_PEER_SECRETS_H

#include "gateway/map/peer/peer_message.h"

#define LABEL_BYTES_MAX (16u + 2u * PEER_SECRET_BYTES)

/* Processes that are one step apart accept each other's messages. */
enum secret_phase {
    SECRET_SINGLE,
    SECRET_STAGED,   /* the other secret is the next one */
    SECRET_SWITCHED, /* it is the previous one */
    SECRET_PHASES,
};

struct peer_secrets {
    uint32_t step;                      /* counts the phases since the service was created */
    uint64_t changed_s;                 /* the Unix time of that step, or 0 */
    uint8_t current[PEER_SECRET_BYTES]; /* seals */
    uint8_t other[PEER_SECRET_BYTES];   /* is accepted too; in SECRET_SINGLE it equals `current` */
};

/* The request of a PARTITION_ROTATION. */
struct rotation_request {
    uint8_t step[4];   /* that is wanted, big-endian */
    uint8_t is_forced; /* 1: although the previous secret is in use */
};

static inline enum secret_phase secrets_phase(const struct peer_secrets *s)
{
    return (enum secret_phase)(s->step % SECRET_PHASES);
}

/* Sets step 0, with this secret, or with a random one if it is NULL. */
void secrets_init(struct peer_secrets *s, const uint8_t *secret);
/* Takes one step. */
void secrets_advance(struct peer_secrets *s, uint64_t now_s);
/* Whether the secret is one of the two. */
bool secrets_accept(const struct peer_secrets *s, const uint8_t secret[PEER_SECRET_BYTES]);

/* Returns the label of a service with `count` partitions, as a view of `out`. */
struct bytes secrets_to_label(const struct peer_secrets *s, uint32_t count, uint8_t out[LABEL_BYTES_MAX]);
/* The reverse.  DFS_ECORRUPT, DFS_EVERSION. */
int secrets_from_label(struct bytes label, struct peer_secrets *s, uint32_t *count);

#endif
