/* The blocking client of holders, for workers: conversion, encoding, verification and rebuild.
 *
 * The calls run on the client's own event loop, whose thread starts with the first call, and share its connections. Event loops use
 * shard_reader.h instead. Any thread but a loop's, and any number at once. */
#ifndef DFS_VOLUME_SHARDS_SHARD_CLIENT_H
#define DFS_VOLUME_SHARDS_SHARD_CLIENT_H

#include "volume/shards/shard_reader.h"

struct shard_client;

/* The arguments are borrowed until shard_client_free(). DFS_ENOMEM. */
int shard_client_new(struct cluster_key *cluster_key, struct shard_read_stats *stats, struct shard_client **out);
/* Ends all calls with DFS_ECANCELLED, and refuses new ones. NULL is allowed. */
void shard_client_stop(struct shard_client *c);
/* After all callers have returned. NULL is allowed. */
void shard_client_free(struct shard_client *c);

/* Reads a range of any length into buf. range.shard may be SHARD_CONTENT. The flags and errors are those of `struct shard_read`. */
int shard_client_read(struct shard_client *c, const struct shard_layout *layout, struct shard_range range, unsigned flags,
                      void *buf);

enum shard_call_kind {
    SHARD_CALL_READ,     /* `bytes` at `offset` into buf, with `flags`; at most SHARD_READ_MAX */
    SHARD_CALL_MANIFEST, /* the stored manifest into buf, which has room for `bytes`; sets `bytes` to its length */
    SHARD_CALL_CONFIRM,  /* succeeds if the holder has an intact shard */
    SHARD_CALL_WRITE,    /* `bytes` from buf to `offset` of the shard's file in the directory `dir` */
    SHARD_CALL_COMMIT,   /* the file in `dir` is complete with `bytes`: the holder flushes, verifies and renames it */
};

/* One request to the holder of a shard. The caller zeroes it and fills in the first part. */
struct shard_call {
    enum shard_call_kind kind;
    uint32_t shard; /* a read may name SHARD_CONTENT */
    uint64_t offset, bytes;
    void *buf;
    unsigned flags;
    const char *dir; /* the uuid of a data directory */
    uint32_t volume_id; /* of a write: the volume that is being encoded, as in store_shard_write() */

    /* out. A read has the errors of `struct shard_read`. The others have DFS_ENOTFOUND (no such shard), DFS_ECORRUPT, DFS_ENOSPC,
     * DFS_EDENIED, DFS_ETOOBIG (buf is too small), DFS_EPROTO, DFS_EUNAVAILABLE, DFS_ENOMEM and DFS_ECANCELLED. */
    int rc;
};

struct shard_batch;

/* Runs `count` calls at once, and returns the first error among them, or 0. */
int shard_client_run(struct shard_client *c, const struct shard_layout *layout, struct shard_call *calls, uint32_t count);
/* The same in two steps, so that the caller can work meanwhile. The layout is copied; the calls and their buffers are borrowed
 * until shard_batch_wait(), which must follow a successful start, and frees the batch. */
int shard_batch_start(struct shard_client *c, const struct shard_layout *layout, struct shard_call *calls, uint32_t count,
                      struct shard_batch **out);
int shard_batch_wait(struct shard_batch *b);
/* The same, but it calls check() a few times a second, and ends the calls with DFS_ECANCELLED once that returns an error. A holder
 * may still carry out a cancelled call. */
int shard_batch_wait_while(struct shard_batch *b, int (*check)(void *arg), void *arg);

#endif
