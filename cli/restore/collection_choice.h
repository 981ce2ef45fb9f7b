/* Chooses the collection of a bucket, file system, subvolume or disk that a restore creates. */
#ifndef DFS_CLI_RESTORE_COLLECTION_CHOICE_H
#define DFS_CLI_RESTORE_COLLECTION_CHOICE_H

#include "cli/restore/run.h"
#include "net/cluster/derived_collection.h"

/* Sets *out to -collection if that is given, and otherwise to `saved`.  A saved one that the cluster does not accept
 * becomes "", with a warning.  *out is a derived collection, which points to one of the two, or "" for the base.  With
 * `saved` as "", it only checks -collection.  Blocks, and fails as run.h describes. */
int restore_choose_collection(struct worker *w, enum journal_kind kind, const char *saved, const char **out);

#endif
