/* `dfs upload`, `dfs download`, `dfs cluster` and similar commands: clients of a running cluster.  Used by cli only. */
#ifndef DFS_CLI_ADMIN_TOOL_H
#define DFS_CLI_ADMIN_TOOL_H

#include "conf/tool_options.h"

/* Each blocks, prints JSON or names on standard output and one line on standard error for each failure, and returns the exit
 * status.  argv: files (upload) or file ids (download, delete). */
int tool_upload(const struct tool_options *o, int argc, char **argv);
int tool_download(const struct tool_options *o, int argc, char **argv);
int tool_delete(const struct tool_options *o, int argc, char **argv);
/* The same three under their newer names. */
int tool_put(const struct tool_options *o, int argc, char **argv);
int tool_get(const struct tool_options *o, int argc, char **argv);
int tool_rm(const struct tool_options *o, int argc, char **argv);
/* Lists files, and takes no arguments.  Returns 1 if the list may lack a file. */
int tool_ls(const struct tool_options *o, int argc, char **argv);
/* Returns 0 if the cluster is healthy, 1 if data is at risk, and 2 if some data is unreadable. */
int tool_status(const struct tool_options *o);
/* On a terminal, and without -json, it returns only after an error. */
int tool_top(const struct tool_options *o);
/* The lists.  argv: nothing (node); at most one server (disk); volume ids; at most one name (collection). */
int tool_node_ls(const struct tool_options *o, int argc, char **argv);
int tool_disk_ls(const struct tool_options *o, int argc, char **argv);
int tool_volume_ls(const struct tool_options *o, int argc, char **argv);
int tool_collection_ls(const struct tool_options *o, int argc, char **argv);
/* argv: "status", "repair", or "remove", "add" or "transfer" and a master.  The status of a cluster that works but needs an
 * operator is 3. */
int tool_cluster(const struct tool_options *o, int argc, char **argv);
/* Admin requests about replicas; they print the leader's response.  argv: a server (drain); a volume and a server (accept). */
int tool_balance(const struct tool_options *o);
int tool_repair(const struct tool_options *o);
/* dfs cluster scrub SERVER ID, and dfs disk clear|replace SERVER DIR; argv holds those two words.  They return the exit status. */
int tool_cluster_scrub(const struct tool_options *o, int argc, char **argv);
int tool_disk_clear(const struct tool_options *o, int argc, char **argv);
int tool_disk_replace(const struct tool_options *o, int argc, char **argv);
/* argv: a collection. */
int tool_collection_set(const struct tool_options *o, int argc, char **argv);
/* argv: nothing (policy); at most one volume (status); a volume (encode); a server (discard). */
int tool_ec_policy(const struct tool_options *o, int argc, char **argv);
int tool_ec_status(const struct tool_options *o, int argc, char **argv);
int tool_ec_encode(const struct tool_options *o, int argc, char **argv);
int tool_ec_adopt(const struct tool_options *o, int argc, char **argv);
int tool_ec_discard(const struct tool_options *o, int argc, char **argv);
int tool_drain(const struct tool_options *o, int argc, char **argv);
/* argv: nodes.  Returns 0 if they may be stopped now, and 1 if they may not or if that is unknown. */
int tool_ok_to_stop(const struct tool_options *o, int argc, char **argv);
/* argv: a server and a directory; a volume, an optional source, and a target. */
int tool_disk_drain(const struct tool_options *o, int argc, char **argv);
int tool_move(const struct tool_options *o, int argc, char **argv);
int tool_accept(const struct tool_options *o, int argc, char **argv);
/* argv: volume ids, or none for -collection or for all volumes.  They fail if errors or corrupt records remain. */
int tool_scrub(const struct tool_options *o, int argc, char **argv);
int tool_vacuum(const struct tool_options *o, int argc, char **argv);
/* argv: volume ids.  They fail if a replica is offline, after changing the others. */
int tool_seal(const struct tool_options *o, int argc, char **argv);
int tool_unseal(const struct tool_options *o, int argc, char **argv);
/* argv: the name of a collection. */
int tool_collection_rm(const struct tool_options *o, int argc, char **argv);

#endif
