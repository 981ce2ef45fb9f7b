/* Finds the ids of the files that a bucket is to serve, and checks that they can be served.  It chooses the calls to the file
 * systems and judges their results, but sends none, so `dfs s3 bucket -fs` and provisioning share it.  Pure; any thread. */
#ifndef DFS_GATEWAY_S3_BASE_BINDING_SEARCH_H
#define DFS_GATEWAY_S3_BASE_BINDING_SEARCH_H

#include "gateway/fs/base/call.h"
#include "net/pb/s3.pb-c.h"

/* What to tell the user if a call fails with DFS_ENOTFOUND. */
#define BINDING_NEEDS_GATEWAY                                                                                                      \
    "a bucket needs a gateway for file systems to serve files, and this cluster has none: add -fs to the options of "              \
    "`dfs server`, or start `dfs fs`; then create the file system with `dfs fs create`"

#define BINDING_OBJECTION_MAX 320u

enum binding_step { BINDING_GET_ENTRY, BINDING_GET_FILE_SYSTEM, BINDING_GET_SUBVOLUME, BINDING_GET_CLONE_MARK, BINDING_FOUND };

struct binding_search {
    enum binding_step step;
    S3__Binding binding; /* complete with BINDING_FOUND.  Each call goes to its partition and file system, which are 0 at first */
    char objection[BINDING_OBJECTION_MAX];
    bool is_temporary; /* the objection may end by itself while gateways are starting */

    /* private */
    char file_system[FS_SYSTEM_NAME_MAX + 1];
    const char *subvolume; /* or NULL */
    Fs__Call call;
    union {
        Fs__GetEntry get_entry;
        Fs__GetFileSystem get_file_system;
        Fs__GetSubvolume get_subvolume;
        Fs__GetXattr get_xattr;
    };
};

/* `name` is a valid NAME or NAME/SUBVOLUME, which the binding borrows. */
void binding_search_begin(struct binding_search *s, const char *name);
/* The call of the present step, which is not BINDING_FOUND.  It is in *s, and valid until the next use of that. */
Fs__Call *binding_search_call(struct binding_search *s);
/* Takes the result of that call, with or without an error, and goes to the next step.  False: it has set the objection instead. */
bool binding_search_take(struct binding_search *s, const Fs__Result *result);

#endif
