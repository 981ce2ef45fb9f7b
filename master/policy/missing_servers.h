/* The volume servers that the masters expect back, for up to MASTER_FORGET_SERVERS_MS.  Runs on the master's loop. */
#ifndef DFS_MASTER_POLICY_MISSING_SERVERS_H
#define DFS_MASTER_POLICY_MISSING_SERVERS_H

struct policies;

/* Whether servers were lost recently, so that slots and volumes may return. */
bool missing_servers_were_lost(const struct policies *policies);
/* Whether volume servers are missing that should soon be back, so that a lack of space or slots may pass.  Only those
 * count that could store the collection, unless it is NULL. */
bool missing_servers_are_expected(const struct policies *policies, const char *collection);

#endif
