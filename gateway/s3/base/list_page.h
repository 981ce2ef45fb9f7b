/* Decodes the result of a List call one item at a time, without allocating memory for each.  Any thread. */
#ifndef DFS_GATEWAY_S3_BASE_LIST_PAGE_H
#define DFS_GATEWAY_S3_BASE_LIST_PAGE_H

#include "gateway/s3/base/gateway.h"
#include "gateway/service/arena.h"
#include "net/pb/s3.pb-c.h"

struct list_page {
    S3__Result *result;  /* without its items */
    struct bytes *items; /* encoded; they point into the response */
    size_t count;
};

/* The other members are what `item` points to.  The MD5 stays in the response, and a checksum has no value. */
struct list_item {
    S3__Item item;
    S3__Object object;
    S3__Checksum checksum;
    struct bytes remover; /* the object's, still encoded */
    char key[S3_KEY_MAX + 1], owner[S3_KEY_MAX + 1];
};

/* Leaves `result` NULL for the same reasons as arena_unpack(). */
void list_page_parse(struct arena *a, struct bytes response, struct list_page *out);
/* False if the item is malformed. */
bool list_item_decode(struct bytes encoded, struct list_item *out);

#endif
