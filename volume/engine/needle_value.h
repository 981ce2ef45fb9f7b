/* The kinds of needle map, and the value that a map holds for a key. The structs of store.h and needle_io.h embed these types. */
#ifndef DFS_VOLUME_ENGINE_NEEDLE_VALUE_H
#define DFS_VOLUME_ENGINE_NEEDLE_VALUE_H

#include <stdbool.h>
#include <stdint.h>

#include "needle/idx.h"

enum needle_map_kind { NEEDLE_MAP_MEMORY, NEEDLE_MAP_LEVELDB };

struct needle_value {
    struct needle_offset offset; /* of the live record; of the deleted one when deleted */
    uint32_t size;               /* body size of that record */
    bool deleted;
};

#endif
