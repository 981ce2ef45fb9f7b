/* Notes that a part of the masters' state, or the number of a journal's pins, is near its limit.  Pure; any thread. */
#ifndef DFS_MASTER_HEALTH_STATE_LIMITS_H
#define DFS_MASTER_HEALTH_STATE_LIMITS_H

#include "master/raft/fsm.h"
#include "net/health/findings.h"

/* Adds at most one note for each limit. */
void check_state_limits(const struct fsm *state, struct findings *out);

#endif
