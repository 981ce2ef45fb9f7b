/* What every part of the program calls itself: one place to change at a release. */
#ifndef DFS_NET_VERSION_H
#define DFS_NET_VERSION_H

#define DFS_VERSION "0.10.0"
/* As Server headers and status documents say it. */
#define DFS_NAME_AND_VERSION "dfs " DFS_VERSION
/* As a request says it. */
#define DFS_USER_AGENT "dfs/" DFS_VERSION
#define DFS_USER_AGENT_LINE "User-Agent: " DFS_USER_AGENT "\r\n"

/* One word, which conf/package/commit.sh describes.  The Makefile generates its definition, so that a new commit recompiles only
 * that file. */
extern const char version_commit[];

#endif
