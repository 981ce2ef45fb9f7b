/* Versions of needles that undo deals with, as servers list them for each other and for the tool.  Pure; any thread. */
#ifndef DFS_NET_CLUSTER_PAST_H
#define DFS_NET_CLUSTER_PAST_H

#include <stdbool.h>
#include <stdint.h>

#include "needle/bytes.h"

#define ATTIC_SERVICE "/dfs_pb.Attic/"

/* These numbers are on disks and on the wire. */
enum past_kind {
    PAST_NONE,    /* purged, or struck from a list */
    PAST_REFUSED, /* a write that was taken back; only key and times are known */
    PAST_LIVE,
    PAST_DEAD,
};

struct past {
    uint64_t key;
    uint64_t written_ns; /* with the key, it tells a version from all others */
    uint64_t died_ns;
    uint64_t file, pos; /* where the server that lists it has the record */
    uint32_t cookie, size, checksum;
    enum past_kind kind;
};
/* What it returns other than 0 ends a walk, and is returned. */
typedef int past_fn(void *arg, const struct past *p);

/* The fields in their order, big endian, then a CRC-32C of them. */
#define PAST_ROW_BYTES ((size_t)60)
void past_encode(const struct past *p, uint8_t out[PAST_ROW_BYTES]);
/* DFS_ECORRUPT. */
int past_decode(const uint8_t in[PAST_ROW_BYTES], struct past *out);
/* Calls fn for each row of a message.  DFS_EPROTO. */
int past_each_row(struct bytes rows, past_fn *fn, void *arg);
/* Of its whole record. */
uint64_t past_bytes(const struct past *p);

/* Zeroed, it is empty.  Its owner frees v. */
struct past_list {
    struct past *v;
    size_t count, cap;
};
#define PAST_LIST_MAX ((size_t)1 << 24)
/* A past_fn.  DFS_ENOMEM, DFS_ETOOBIG. */
int past_add(void *list, const struct past *p);
/* By key, time of writing, kind, time of death; PAST_NONE is dropped. */
void past_sort(struct past_list *l);
/* In a sorted list: the index of the first that is not before that key and time. */
size_t past_seek(const struct past_list *l, uint64_t key, uint64_t written_ns);
/* The versions of one key in a sorted list, as a view into it. */
struct past_list past_of_key(const struct past_list *l, uint64_t key);

#endif
