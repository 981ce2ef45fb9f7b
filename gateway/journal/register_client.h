/* Calls to the masters' journal registers.  A call is tried on each master, as an assign is, and then ends; its caller decides
 * whether to repeat it.  Every call may be repeated after an unknown outcome and then returns the result of the first.
 * net/cluster/journal_message.h lists the calls and their errors.  One loop, that of the object client. */
#ifndef DFS_GATEWAY_JOURNAL_REGISTER_CLIENT_H
#define DFS_GATEWAY_JOURNAL_REGISTER_CLIENT_H

#include <stdint.h>

#include "net/client/object_client.h"
#include "net/cluster/journal_message.h"

struct key_page {
    struct disk_key keys[REGISTER_KEYS_PAGE_MAX];
    uint32_t count;
    char nbd_gateways[REGISTER_GATEWAYS_MAX];
};

/* The caller owns it, zeroes it before each start, and sets the fields that its op reads. */
struct register_call {
    enum register_op op;
    struct journal_register reg; /* afterwards the current register, also with DFS_EBUSY, DFS_ESTALE and DFS_EEXIST */
    bool force, release, drop_name, keeps_rate, keeps_iops;
    bool is_poll; /* a GET or LIST that is repeated anyway: the response may be a second old, and costs no flush */
    enum attachment_event attachment;
    struct gateway_name gateway;
    uint64_t wanted_bytes;
    char collection[JOURNAL_NAME_MAX];
    struct journal_report report; /* REGISTER_GET returns the holder's last one */
    struct journal_request requests[JOURNAL_REQUESTS_MAX];
    uint32_t request_count;
    struct journal_register *page; /* REGISTER_PAGE_MAX entries of the caller */
    uint32_t page_count;
    struct named_rooms rooms; /* the names of collections whose room is wanted; a response replaces them */
    struct disk_key key;
    uint64_t keys_version; /* a response replaces it */
    struct key_page *key_page; /* of the caller, for REGISTER_LIST_KEYS */
    void *arg;
    void (*done)(struct register_call *call, int rc); /* once, never inside register_call_start(); may free or restart the call */

    struct journal_collections collections;
    struct journal_space space;
    uint64_t lease_left_ms; /* 0: nobody holds the journal, or the lease has ended */
    int status;             /* the HTTP status of the response; 0: there was none */
    char error[REGISTER_ERROR_MAX];
    char excluded_gateways[REGISTER_EXCLUDED_MAX];

    /* private */
    struct register_exchange *exchange;
};

/* Returns 0 if done() will be called; otherwise call->error says why not.  A successful REGISTER_TAKE or REGISTER_RENEW grants a
 * lease that counts from this function's call. */
[[nodiscard]] int register_call_start(const struct object_client *c, struct register_call *call);
/* Prepares the call that checks a collection which a user has named for a disk, a bucket (JOURNAL_KIND_MAP) or a file system.  It
 * ends with 0, or with a message for the user and DFS_ENOTFOUND (the name is not valid) or DFS_EUNSUPPORTED (the leader is too
 * old).  Replaces all of *call.  A value for which collection_is_none() holds needs no check. */
void register_call_choose(struct register_call *call, enum journal_kind kind, const char *collection);
/* These two copy the masters' keys into *copy, which is empty at first.  One prepares a call for the next page, and replaces all of
 * *call.  The other takes its successful response, and returns 0 if the copy is complete, DFS_EAGAIN if it needs another call, or
 * DFS_ENOMEM.  The copy starts again if the keys have changed meanwhile. */
void register_call_list_keys(struct register_call *call, const struct disk_keys *copy, struct key_page *page);
int register_call_take_keys(const struct register_call *call, struct disk_keys *copy);
/* Ends a call without done(); it may still take effect.  Does nothing if the call is not running. */
void register_call_cancel(struct register_call *call);
/* The waiting form (net/sys/await.h).  It sets `arg` and done(). */
[[nodiscard]] int register_call_await(const struct object_client *c, struct register_call *call);

#endif
