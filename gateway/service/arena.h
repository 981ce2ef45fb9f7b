/* Memory that is freed all at once: that of one request or one transaction.  One thread at a time. */
#ifndef DFS_GATEWAY_SERVICE_ARENA_H
#define DFS_GATEWAY_SERVICE_ARENA_H

#include <protobuf-c/protobuf-c.h>
#include <stddef.h>

#include "needle/bytes.h"

#define ARENA_MAX (32u << 20)

/* Zeroed, it is empty. */
struct arena {
    struct arena_block *blocks;
    char *next;
    size_t left, total;
    bool failed; /* an allocation has returned NULL */
};

/* Zeroed memory, aligned for any type.  NULL: out of memory, or beyond ARENA_MAX. */
void *arena_alloc(struct arena *a, size_t bytes);
/* The same for an array. */
void *arena_array(struct arena *a, size_t count, size_t size);
/* A copy with a NUL after it, or NULL. */
char *arena_text(struct arena *a, struct bytes text);
/* The same in lower case. */
char *arena_lower(struct arena *a, struct bytes text);
/* A formatted text, or NULL. */
char *arena_printf(struct arena *a, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
/* An initialised protobuf message, or NULL: S3__Object *o = arena_message(a, &s3__object__descriptor). */
void *arena_message(struct arena *a, const ProtobufCMessageDescriptor *type);
/* Decodes a message.  NULL: out of memory if `failed` is set, and otherwise the bytes are malformed. */
void *arena_unpack(struct arena *a, const ProtobufCMessageDescriptor *type, struct bytes packed);
/* Encodes a message.  The result has p == NULL if memory has run out. */
struct bytes arena_pack(struct arena *a, const ProtobufCMessage *message);
/* Frees everything, and leaves the arena empty. */
void arena_release(struct arena *a);

#endif
