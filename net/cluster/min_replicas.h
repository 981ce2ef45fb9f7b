/* The cluster setting -minReplicas: how many replicas of a volume must be in sync for the volume to accept writes.  A write still
 * goes to every replica that is in sync.  Pure; any thread. */
#ifndef DFS_NET_CLUSTER_MIN_REPLICAS_H
#define DFS_NET_CLUSTER_MIN_REPLICAS_H

#include <stdint.h>

/* The values are stored in the Raft log. */
enum min_replicas { MIN_REPLICAS_ALL = 0, MIN_REPLICAS_MAJORITY, MIN_REPLICAS_ONE };

/* The option of one master is MIN_REPLICAS_AUTO, or MIN_REPLICAS_OPTION() of a value.  The masters exchange these numbers. */
#define MIN_REPLICAS_AUTO          0
#define MIN_REPLICAS_OPTION(value) ((int)(value) + 1)
#define MIN_REPLICAS_OPTION_LAST   MIN_REPLICAS_OPTION(MIN_REPLICAS_ONE)

/* The number of replicas that a write needs, if the volume's placement asks for `replicas`.  A majority of 2 is 2, of 3 is 2, and
 * of 4 is 3.  An unknown setting counts as MIN_REPLICAS_ALL. */
static inline uint32_t min_replicas_required(enum min_replicas setting, uint32_t replicas)
{
    if (replicas <= 1)
        return replicas;
    return setting == MIN_REPLICAS_ONE ? 1 : setting == MIN_REPLICAS_MAJORITY ? replicas / 2 + 1 : replicas;
}

/* The value as the option spells it; a static string. */
static inline const char *min_replicas_name(enum min_replicas setting)
{
    return setting == MIN_REPLICAS_ONE ? "1" : setting == MIN_REPLICAS_MAJORITY ? "majority" : "all";
}

/* The same for a master's option. */
static inline const char *min_replicas_option_name(int option)
{
    return option == MIN_REPLICAS_AUTO ? "auto" : min_replicas_name((enum min_replicas)(option - 1));
}

#endif
