/* Texts in messages that are about to be packed. */
#ifndef DFS_NET_GRPC_PB_TEXT_H
#define DFS_NET_GRPC_PB_TEXT_H

#include <stdint.h>

/* protobuf-c has no const fields, but does not change what it packs. */
static inline char *pb_text(const char *text)
{
    return (char *)(uintptr_t)text;
}

#endif
