/* The client side of the trash, for `dfs undo`, `dfs purge` and `dfs restore`: which volume servers there are, and which versions
 * and dropped volumes they keep (net/pb/trash.proto).  One thread; all calls block. */
#ifndef DFS_CLI_UNDO_TRASH_CLIENT_H
#define DFS_CLI_UNDO_TRASH_CLIENT_H

#include <jansson.h>

#include "cli/admin/tool_run.h"
#include "gateway/tools/journal/needles.h"
#include "needle/collection.h"
#include "net/client/master_survey.h"
#include "net/cluster/file_version.h"
#include "net/pb/trash.pb-c.h"

struct trash_server {
    char url[ADDR_TEXT_MAX];
    struct addr addr;
    bool has_trash; /* it has responded, and runs a program that has one */
    struct trash_server *next;
};

/* What one server has of one volume: TrashVolume. */
struct holding {
    uint32_t volume_id; /* it is first, for lower_bound_u32() */
    const struct trash_server *server;
    char collection[COLLECTION_NAME_MAX + 1];
    bool chosen; /* it belongs to -collection, or no collection was named */
    bool served, member, is_clean;
    bool is_s3;  /* its collection holds the content of S3 objects */
    bool legacy; /* served by a program without a trash */
    uint64_t dropped_ns, newest_ns, digest, files, deletion_time_ns, quiet_s;
    struct version_list versions; /* of the last trash_list_versions(), sorted */
};

/* The holdings of one volume; empty if first == end. */
struct holdings {
    struct holding *first, *end;
};
#define HOLDINGS_EACH(h, of) for (struct holding *h = (of).first; h != (of).end; h++) /* NOLINT(bugprone-macro-parentheses) */

struct trash_client {
    const char *tool;
    const struct tool_options *o;
    struct fid_list named; /* on the command line */
    int status;        /* the exit status */
    char why[ADDR_TEXT_MAX + GRPC_WHY_MAX + 2]; /* of the last call that failed */
    struct sync_client *client;
    struct found_master master;
    struct trash_server *servers; /* the online ones */
    bool misses_servers;          /* trash_client_open() has reported a server or a directory as missing */
    struct grpc_caller *caller;

    /* private */
    struct holding *v;
    size_t count, cap;
};
#define TRASH_FAIL(a, ...) ((void)((a)->status = tool_complain((a)->tool, __VA_ARGS__)))

/* Parses the file ids and queries all servers.  Returns false after an error message.  Call trash_client_close() in any case; it
 * returns the exit status.  needs_all: an offline server or a missing directory is a failure. */
bool trash_client_open(struct trash_client *client, int argc, char **argv, bool needs_all);
int trash_client_close(struct trash_client *client);

/* Calls fn for each volume of -collection, or for every volume.  Returns false if there is none. */
bool trash_each_chosen(struct trash_client *client, void (*fn)(struct trash_client *client, struct holdings volume));
/* Calls fn for each volume of the files, with their keys and cookies as a sorted list; repeatedly if there are very many. */
void trash_each_volume_of(struct trash_client *client, struct fid_list files,
                          void (*fn)(struct trash_client *client, struct holdings volume, const struct version_list *files));

/* Calls the server of that holding; rows and take may be NULL.  Returns the errors of grpc_caller.h, described in client->why. */
int trash_call(struct trash_client *client, const struct holding *h, const char *path, DfsPb__TrashRequest q,
               const struct version_list *rows, int (*take)(void *arg, const ProtobufCMessage *response), void *arg);
/* Adds the versions that the in-sync replicas have to `all`, sorted.  Returns false after an error message if one of them fails
 * or there is none. */
bool trash_list_versions(struct trash_client *client, struct holdings volume, DfsPb__TrashRequest q,
                         const struct version_list *keys, struct version_list *all);
/* Makes a call about a version from the last list, trying each replica that has it.  Adds the chunk ids of the response to
 * `chunks` unless that is NULL. */
int trash_call_version(struct trash_client *client, struct holdings volume, const char *path, DfsPb__TrashRequest q,
                       const struct file_version *file, struct fid_list *chunks);
/* Returns /vol/sets for one volume, which the caller releases; NULL if the master keeps no replica sets. */
json_t *trash_replica_set(struct trash_client *client, uint32_t volume_id);
/* Whether the server is offline and, according to that result of trash_replica_set(), drained. */
bool trash_server_is_retired(const struct trash_client *client, const json_t *set, const char *url);

struct fid_text {
    char text[FID_TEXT_MAX];
};
/* The file id of a version in that volume. */
struct fid_text trash_fid(struct holdings volume, const struct file_version *file);

#endif
