/* The current addresses for each list of masters that this process was given.  Whatever follows the cluster publishes them here
 * (master_map.h), and master_client.h and master_survey.h use them in place of the given list.  Any thread. */
#ifndef DFS_NET_CLIENT_MASTER_LISTS_H
#define DFS_NET_CLIENT_MASTER_LISTS_H

#include "net/addr.h"

#define MASTER_LIST_ADDRESSES_MAX 16u
#define MASTER_LIST_MAX           ((size_t)MASTER_LIST_ADDRESSES_MAX * ADDR_TEXT_MAX)

/* Copies both comma-separated lists.  Returns whether the current one has changed; without memory it does not. */
bool master_list_publish(const char *given, const char *current);
/* Returns the current list in `out`, or `given` itself if no other one is published. */
const char *master_list_current(const char *given, char out[MASTER_LIST_MAX]);
/* A number that grows with each change of any list.  It is 0 before the first. */
uint32_t master_lists_version(void);

/* Copies the place where the operator has set the list, such as "/etc/dfs/dfs.ini:7".  Before other threads use the list. */
void master_list_set_origin(const char *given, const char *origin);
/* Returns that place, or "the command line".  The text lives as long as the process. */
const char *master_list_origin(const char *given);

#endif
