/* All that a node sends only because the previous release reads it, and would otherwise take the node for an older one.
 *
 * This release reads none of it.  The next release deletes every definition below PREVIOUS_RELEASE, each of its uses, and the
 * fields of the messages that they set.  Any thread. */
#ifndef DFS_NET_PREVIOUS_RELEASE_H
#define DFS_NET_PREVIOUS_RELEASE_H

/* The oldest release whose programs may run in one cluster with this one. */
#define PREVIOUS_RELEASE "0.8.0"

/* ---- masters and volume servers ---- */

/* ---- gateways and mounts ---- */

/* Each `all_*` in the result of CheckGateways, a call that only the previous release makes. */
#define PREVIOUS_ALL_GATEWAYS_CAN true

#endif
