/* The parts of /dir/assign with which a gateway or mount spreads one stream over the cluster.  A stripe is the list of
 * volumes that such a writer uses in turn (master/assign/DESIGN.md). */
#ifndef DFS_NET_STRIPE_H
#define DFS_NET_STRIPE_H

#include <stdint.h>

#define STRIPE_WIDTH_MAX 12u
#define STRIPE_ASK_MS    2000u /* a stream asks for its plan so often */

#define STRIPE_PARAMETER         "stripe"        /* the writer's other volumes, with commas between them */
#define STRIPE_PLAN_PARAMETER    "stripePlan"    /* true: the response has the three members below */
#define STREAM_NODE_PARAMETER    "streamNode"    /* with that: the volume server in the writer's process */
#define PREFERRED_NODE_PARAMETER "preferredNode" /* "host:port", or only the host */

#define STRIPE_WIDTH_MEMBER   "stripeWidth"
#define STRIPE_VERSION_MEMBER "stripeVersion"
#define STRIPE_LOCAL_MEMBER   "stripeLocal"

/* If this parameter is true, the member of that name lists the servers that may take turns as the volume's primary. */
#define PRIMARIES_PARAMETER "primaries"
#define PRIMARIES_TEXT_MAX  400u
/* With that parameter, if the volume's servers have little room: after so many bytes the writer should assign again. */
#define MAX_BYTES_MEMBER    "maxBytes"

struct stripe_volumes {
    uint32_t count;
    uint32_t ids[STRIPE_WIDTH_MAX];
};

struct stripe_plan {
    uint32_t width;   /* so many volumes use the disks evenly; 0: all volumes have the same disks */
    uint32_t version; /* when it changes, the writer replaces its volumes; 0 if the width is 0 */
    bool is_local;    /* the writer should prefer its own node */
};

/* Does nothing if the list is full. */
static inline void stripe_volumes_add(struct stripe_volumes *s, uint32_t volume_id)
{
    if (s->count < STRIPE_WIDTH_MAX)
        s->ids[s->count++] = volume_id;
}

#endif
