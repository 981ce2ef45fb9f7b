/* Verifies that a backup has every needle of a saved journal, without a cluster.  Blocks; main thread. */
#ifndef DFS_CLI_RESTORE_SAVED_CHECK_H
#define DFS_CLI_RESTORE_SAVED_CHECK_H

#include "cli/backup/pin_check.h"
#include "cli/journal/journal_tool.h"
#include "cli/restore/saved_map.h"

/* The `check` of struct saved_hooks.  It reads all metadata of the checkpoint, and looks blocks and content up in the indexes. */
int saved_check(struct restore_source *source, const struct journal_root *root);

/* Passes the content that a row of such a partition names to the visitor, and stops with its first error. */
int saved_row_visit_content(enum journal_kind kind, struct saved_row row, struct needle_visitor *visitor);
/* The same for all rows, so it also reads every table. */
int saved_map_visit_content(struct saved_map *map, enum journal_kind kind, struct needle_visitor *visitor);

#endif
