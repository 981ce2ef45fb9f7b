/* Why this process cannot work, as far as it can tell itself: a thread has stopped (roll_call.h), or it has had no descriptors or
 * no memory for as long, or one of its daemons has found a fault.  A volume server tells the leader, which excludes the node. */
#ifndef DFS_NET_SYS_OWN_FAULT_H
#define DFS_NET_SYS_OWN_FAULT_H

#include <stdint.h>

#define OWN_FAULT_TEXT_MAX 128u
/* A volume server reports this in place of such a fault.  It can still work over the connections that it has. */
#define OWN_FAULT_EXPIRED  "its certificate has expired"

/* Tries to get descriptors and memory, and updates the fault.  stopped_thread is a name, or "".  passed_ms is the interval that was
 * planned since the last tick.  Returns whether something is amiss, even if it is no fault yet.  One thread only. */
bool own_fault_tick(const char *stopped_thread, uint32_t passed_ms);
/* Sets the fault that a daemon has found, as a clause that is copied, or ends it with "".  It counts from the next tick.  Any
 * thread. */
void own_fault_set(const char *text);
/* Returns whether there is a fault, and writes it as a clause that can follow "because", or else "".  Any thread. */
bool own_fault_get(char text[OWN_FAULT_TEXT_MAX]);

#endif
