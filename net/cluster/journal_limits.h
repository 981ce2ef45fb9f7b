/* The limits of a journal that its holder enforces, and about which the masters warn. */
#ifndef DFS_NET_CLUSTER_JOURNAL_LIMITS_H
#define DFS_NET_CLUSTER_JOURNAL_LIMITS_H

#define JOURNAL_PINS_MAX 4096u

#endif
