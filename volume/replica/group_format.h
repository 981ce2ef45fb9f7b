/* The format of a *group*, one request with several small puts (writes of a file) for another replica, and of its response
 * (put_group.h).  The *pairs* of a put are its custom headers, as JSON.  The functions keep no state; any thread.
 *
 * The request is a replicated write to the first put's id, without a timestamp.  Its body is a table, followed by the data of the
 * puts in the same order.  The query has a digest of the table, so the signature of the query covers every id and all metadata. The
 * response's body has one result for each put.  Numbers are big-endian.
 *
 *     THE TABLE: 1 byte with the number of puts, then for each     A RESULT
 *     0   8  key                                                   0   2  the HTTP status that a single request would get
 *     8   4  cookie                                                2   8  the volume's newest timestamp, or 0
 *     12  8  timestamp, ns                                         10  4  length of the stored data
 *     20  8  modification time, s                                  14  4  its CRC-32C
 *     28  2  length of the data                                    18  1  1 if it has replaced another version
 *     30  2  length of the pairs                                   19  1  length of the reason (X-Dfs-Reason)
 *     32  1  length of the name                                    20  1  length of the error text
 *     33  1  length of the media type                              21     reason, error text
 *     34  2  TTL
 *     36  1  flags of the record
 *     37  1  1 if the modification time was given
 *     38     name, media type, pairs */
#ifndef DFS_VOLUME_REPLICA_GROUP_FORMAT_H
#define DFS_VOLUME_REPLICA_GROUP_FORMAT_H

#include "needle/needle.h"

#define GROUP_PARAMETER     "group" /* the query parameter that marks a group; its value is the digest of the table */
#define GROUP_DIGEST_TEXT   33u     /* the length of the digest in hexadecimal, with the terminating NUL */
#define GROUP_PUTS_MAX      64u
#define GROUP_PUT_BYTES_MAX (16u << 10) /* the limit on the data of one put */
#define GROUP_BYTES_MAX     (60u << 10) /* the limit on the body, so that it fits on a shared connection (net/mux.h) */
#define GROUP_RESULT_MAX    (21u + 2 * UINT8_MAX)

struct group_put {
    uint64_t key, stamp_ns;
    uint32_t cookie;
    bool explicit_ts;
    struct needle meta; /* only flags, name, mime, pairs, ttl and last_modified_s are used */
    struct bytes data;  /* group_table_encode() uses only its length */
};

struct group_result {
    int status;
    uint64_t last_ns;
    uint32_t bytes, crc;
    bool replaced;
    struct bytes reason, text;
};

/* Returns the length of the table's entry for a put with that metadata. */
size_t group_entry_bytes(const struct needle *meta);
/* Writes the table, and returns its length. */
size_t group_table_encode(const struct group_put *puts, uint32_t count, char *out);
void group_table_digest(struct bytes table, char out[GROUP_DIGEST_TEXT]);
/* Decodes a request's whole body into `puts` and *table, which point into it.  Returns the number of puts, or 0 if it is
 * malformed. */
uint32_t group_decode(struct bytes body, struct group_put puts[GROUP_PUTS_MAX], struct bytes *table);

/* Encodes one result in at most GROUP_RESULT_MAX bytes, and returns their end.  Long texts are truncated. */
char *group_result_encode(const struct group_result *r, char *out);
/* Decodes a response's whole body into `results`, which point into it.  Returns false unless it has exactly `count` valid
 * results. */
bool group_results_decode(struct bytes body, struct group_result *results, uint32_t count);

#endif
