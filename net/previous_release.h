/* All that a node does only because the previous release needs it.
 *
 * The next release deletes every definition below PREVIOUS_RELEASE, and each of its uses.  So nothing belongs here that this
 * release needs from its own nodes.  Any thread. */
#ifndef DFS_NET_PREVIOUS_RELEASE_H
#define DFS_NET_PREVIOUS_RELEASE_H

/* The oldest release whose programs may run in one cluster with this one. */
#define PREVIOUS_RELEASE "0.9.0"

/* `enforces_acls` in a mount's Register.  Without it, its holders reject the mount once the file system has ACLs. */
#define PREVIOUS_RELEASE_ENFORCES_ACLS  true
/* `knows_removals` in a result of the trash.  Without it, its S3 gateways reject the parameter removals-since. */
#define PREVIOUS_RELEASE_KNOWS_REMOVALS true
/* Its commands and gateways send REGISTER_PLAN before the first snapshot plan of a journal. */
#define PREVIOUS_RELEASE_REGISTER_PLAN  REGISTER_PLAN

#endif
