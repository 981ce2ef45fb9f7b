/* The volume servers of a store and what they keep, as undo and purge see them (net/pb/attic.proto).  One thread; calls block. */
#ifndef DFS_CLI_UNDO_TRASH_CLIENT_H
#define DFS_CLI_UNDO_TRASH_CLIENT_H

#include <jansson.h>

#include "cli/admin/tool_run.h"
#include "net/cluster/file_version.h"
#include "net/grpc/grpc_caller.h"
#include "net/pb/attic.pb-c.h"

struct trash_server {
    char url[ADDR_TEXT_MAX];
    struct addr addr;
    struct trash_server *next;
};

/* What one server has of one volume: AtticVolume. */
struct holding {
    const struct trash_server *server;
    uint32_t volume_id;
    bool chosen; /* it is of -collection, or none was named */
    bool served, member;
    bool legacy; /* served by a program that has no attic */
    uint64_t dropped_ns, newest_ns, digest, files;
    struct version_list versions; /* of the last trash_list_versions(), sorted */
};

/* All of one volume; none if first == end. */
struct holdings {
    struct holding *first, *end;
};
#define HOLDINGS_EACH(h, of) for (struct holding *h = (of).first; h != (of).end; h++) /* NOLINT(bugprone-macro-parentheses) */

/* Its owner frees v. */
struct fids {
    struct fid *v;
    size_t count;
};

struct trash_client {
    const char *tool;
    const struct tool_options *o;
    struct fids named; /* on the command line */
    int status;        /* to exit with */
    char why[ADDR_TEXT_MAX + GRPC_WHY_MAX + 2]; /* of the last call that failed */

    /* private */
    struct grpc_caller *caller;
    struct sync_client *client;
    struct addr master;
    struct trash_server *servers;
    struct holding *v;
    size_t count, cap;
};
#define TRASH_FAIL(a, ...) ((void)((a)->status = tool_complain((a)->tool, __VA_ARGS__)))

/* Reads the file ids and asks all servers.  False: a line has said why not.  trash_client_close() follows in any case, and returns
 * the exit status.  needs_all: a server or folder that is away is a failure. */
bool trash_client_open(struct trash_client *a, int argc, char **argv, bool needs_all);
int trash_client_close(struct trash_client *a);

/* Calls fn for each volume of -collection, or for all.  False: there is none. */
bool trash_each_chosen(struct trash_client *a, void (*fn)(struct trash_client *a, struct holdings volume));
/* Calls fn for each volume of the files, with their keys and cookies as a sorted list; for very many files several times. */
void trash_each_volume_of(struct trash_client *a, struct fids files,
                          void (*fn)(struct trash_client *a, struct holdings volume, const struct version_list *files));

/* A call about that holding; rows and take may be NULL.  Errors of grpc_caller.h, worded in a->why. */
int trash_call(struct trash_client *a, const struct holding *h, const char *path, DfsPb__AtticRequest q,
               const struct version_list *rows, int (*take)(void *arg, const ProtobufCMessage *answer), void *arg);
/* Asks the members, and adds what they say to `all`, sorted.  False: one has failed or there is none, which has been said. */
bool trash_list_versions(struct trash_client *a, struct holdings volume, DfsPb__AtticRequest q, const struct version_list *keys,
                         struct version_list *all);
/* A call about a dead version of the last list, to one member after the other that has it.  chunks may be NULL; it is added to. */
int trash_call_version(struct trash_client *a, struct holdings volume, const char *path, DfsPb__AtticRequest q,
                       const struct file_version *p, struct fids *chunks);
/* /vol/sets of one volume, to be freed; NULL where the master keeps no sets. */
json_t *trash_replica_set(struct trash_client *a, uint32_t volume_id);
/* Whether that server is not up, and drained by what trash_replica_set() said. */
bool trash_server_is_retired(const struct trash_client *a, const json_t *set, const char *url);

struct fid_text {
    char text[FID_TEXT_MAX];
};
/* The file id of a version in that volume. */
struct fid_text trash_fid(struct holdings volume, const struct file_version *p);

#endif
