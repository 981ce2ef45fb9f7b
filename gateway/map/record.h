/* The payload of a map's record: a header, and the changes of one or more transactions.  Pure; any thread. */
#ifndef DFS_GATEWAY_MAP_RECORD_H
#define DFS_GATEWAY_MAP_RECORD_H

#include "gateway/map/block.h"
#include "needle/fid.h"

#define LSM_RECORD_HEADER_BYTES 9u

/* The arguments of map_retire_sized(). */
struct lsm_retirement {
    struct fid first;
    uint32_t count;
    uint64_t born;
    uint32_t bytes; /* not stored in a record; 0 if it is not known */
};

struct lsm_change {
    enum lsm_change_kind { LSM_PUT = 1, LSM_DELETE = 2, LSM_RETIRE = 3 } kind; /* the values are stored */
    struct lsm_entry entry;
    struct lsm_retirement retirement;
};

/* Whether it names at least one id, and only ids that can exist. */
bool lsm_retirement_is_valid(const struct lsm_retirement *r);

/* `unique` is at least the highest number that map_unique() has returned. */
void lsm_record_header(char out[LSM_RECORD_HEADER_BYTES], uint8_t version, uint64_t unique);
/* Appends a change. */
void lsm_record_add(struct lsm_buffer *out, const struct lsm_change *change);

/* Takes the header.  DFS_ECORRUPT, DFS_EVERSION. */
int lsm_record_take_header(struct lsm_parser *p, uint8_t *version, uint64_t *unique);
/* Takes a change, whose key and value are views of the payload.  DFS_ECORRUPT. */
int lsm_record_take(struct lsm_parser *p, struct lsm_change *out);

#endif
