/* Reads and writes rows whose values are protobuf messages or numbers, inside a transaction of the map.  A function that reads also
 * returns the errors of map_get().  Messages that it returns are in the arena, and the caller may change them.  The map's loop. */
#ifndef DFS_GATEWAY_SERVICE_TXN_H
#define DFS_GATEWAY_SERVICE_TXN_H

#include "gateway/map/map.h"
#include "gateway/service/arena.h"
#include "gateway/service/row_key.h"

/* One run of a transaction.  The service fills it in, and releases the arena afterwards. */
struct txn {
    struct map_txn *map;
    struct arena *arena;
    uint64_t now_ms;  /* Unix time, by the holder's wall clock */
    uint64_t date_ms; /* the latest possible time, from which the life of an object or of a trash entry runs */
};

/* `out` is the address of a pointer to a message of that type.  DFS_ECORRUPT, DFS_ENOMEM. */
int txn_decode(struct txn *t, struct bytes value, const ProtobufCMessageDescriptor *type, void *out);
/* Reads and decodes a row.  If there is none, the pointer becomes NULL and the result is 0. */
int txn_get(struct txn *t, struct bytes key, const ProtobufCMessageDescriptor *type, void *out);
/* DFS_ENOMEM. */
int txn_put(struct txn *t, struct bytes key, const ProtobufCMessage *message);
/* The same for a value that is one number.  If there is no such row, the number is 0. */
int txn_get_number(struct txn *t, struct bytes key, uint64_t *out);
void txn_put_number(struct txn *t, struct bytes key, uint64_t number);
/* A cursor over the rows whose keys begin with `prefix`. */
int txn_scan(struct txn *t, struct bytes prefix, struct map_cursor **out);

/* Appends to a repeated field of messages, which is empty or was built this way.  `array` is its address.  DFS_ENOMEM. */
int txn_append(struct txn *t, void *array, size_t *count, void *message);

/* Whether this release knows the value of every enum in a message, and could decode the message again after storing it: protobuf-c
 * accepts the field number 0 in an overlong encoding, but not in its own.  The message must not contain its own type. */
bool message_is_understood(const ProtobufCMessage *message);

#endif
