/* The versions of a file that undelete deals with, as servers list them for each other and for `dfs undo`.  Pure; any thread. */
#ifndef DFS_NET_CLUSTER_FILE_VERSION_H
#define DFS_NET_CLUSTER_FILE_VERSION_H

#include <stdint.h>

#include "needle/bytes.h"

#define TRASH_SERVICE "/dfs_pb.Attic/"

/* These values are stored on disk and sent on the wire. */
enum version_kind {
    VERSION_NONE,        /* purged, or struck from a list */
    VERSION_ROLLED_BACK, /* only the key and the times are known */
    VERSION_LIVE,
    VERSION_DEAD,
};

struct file_version {
    uint64_t key;
    uint64_t written_ns; /* identifies the version, together with the key */
    uint64_t died_ns;
    uint64_t file, pos; /* where the server that lists it has the record */
    uint32_t cookie, size, checksum;
    enum version_kind kind;
};
/* A nonzero result ends the iteration, and is returned. */
typedef int file_version_fn(void *arg, const struct file_version *file);

/* The fields in their order, big endian, then a CRC-32C of them. */
#define VERSION_ENTRY_BYTES ((size_t)60)
void file_version_encode(const struct file_version *file, uint8_t out[VERSION_ENTRY_BYTES]);
/* DFS_ECORRUPT. */
int file_version_decode(const uint8_t in[VERSION_ENTRY_BYTES], struct file_version *out);
/* Calls fn for each entry of a message.  DFS_EPROTO. */
int file_version_each(struct bytes rows, file_version_fn *fn, void *arg);
/* The size of its whole record. */
uint64_t file_version_bytes(const struct file_version *file);

/* Zeroed, it is empty.  Its owner frees v. */
struct version_list {
    struct file_version *v;
    size_t count, cap;
};
#define VERSION_LIST_MAX ((size_t)1 << 24)
/* A file_version_fn.  DFS_ENOMEM, DFS_ETOOBIG. */
int version_list_add(void *list, const struct file_version *file);
/* Sorts by key, write time, kind and deletion time, and drops VERSION_NONE. */
void version_list_sort(struct version_list *l);
/* In a sorted list: the index of the first that is not before that key and time. */
size_t version_list_seek(const struct version_list *l, uint64_t key, uint64_t written_ns);
/* The versions of one key in a sorted list, as a view into it. */
struct version_list version_list_of_key(const struct version_list *l, uint64_t key);

#endif
