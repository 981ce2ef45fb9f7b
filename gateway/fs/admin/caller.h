/* The calls of net/pb/fs.proto as straight code, for commands and for the fibers of gateways (net/sys/await.h).  The functions of
 * this directory return 0, a negative DFS_E* code, or the positive errno of a result; after either, `error` has one line. */
#ifndef DFS_GATEWAY_FS_ADMIN_CALLER_H
#define DFS_GATEWAY_FS_ADMIN_CALLER_H

#include "gateway/fs/base/call.h"
#include "gateway/map/partitions/partitions.h"
#include "gateway/service/arena.h"
#include "net/text/error_line.h"

/* How a process reaches the holders.  It borrows everything, and is passed by value. */
struct fs_caller {
    /* Waits for the response, which is valid until the next call.  Returns 0, or a DFS_E* code with its line. */
    int (*send)(struct fs_caller c, const struct partition_call *call, struct bytes *response);
    void *arg;
    struct loop *loop;
    struct arena *arena; /* gets the results */
    char *error;         /* ERROR_LINE_MAX bytes */
    uint32_t timeout_ms; /* of each call */
    bool keeps_list;     /* it never corrects the list of file systems */
};

/* The send() of a gateway, whose `arg` is the struct partitions of the file systems. */
int fs_caller_send_to_partitions(struct fs_caller c, const struct partition_call *call, struct bytes *response);

/* entry: the file system that is called, or NULL for the list of them.  `out` may be NULL, and is set also after a positive error.
 * Every entry and file system in it is complete, and the result has the one that the call is documented to return.  FS_OCCUPIED:
 * the list was outdated, and this call has corrected it. */
int fs_caller_call(struct fs_caller c, const Fs__Entry *entry, Fs__Call *call, Fs__Result **out);

#endif
