/* Warns when a bucket, file system, subvolume or disk is given a collection with a weaker replication.  Blocks; one thread. */
#ifndef DFS_CLI_ADMIN_COLLECTION_CHOICE_H
#define DFS_CLI_ADMIN_COLLECTION_CHOICE_H

/* Asks the leader, and prints its warning on standard error.  A name that is not derived means the base.  `replication` is
 * the one that the writer asks for, or NULL or "".  The warning is not worth failing the command, so errors are ignored. */
void collection_warn_if_weaker(const char *tool, const char *masters, const char *before, const char *after,
                               const char *replication);

#endif
