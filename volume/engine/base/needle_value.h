/* The kinds of needle map, and the value that a map holds for a key. A needle map finds the current record of a key in a volume
 * (map/needle_map.h). These types have a header of their own, because the public structs of store.h and needle_io.h embed them. */
#ifndef DFS_VOLUME_ENGINE_BASE_NEEDLE_VALUE_H
#define DFS_VOLUME_ENGINE_BASE_NEEDLE_VALUE_H

#include <stdatomic.h>
#include <stdint.h>

#include "needle/idx.h"

enum needle_map_kind { NEEDLE_MAP_MEMORY, NEEDLE_MAP_LEVELDB };

struct needle_value {
    struct needle_offset offset; /* where the key's record is in the data file; for a deleted key, its last record */
    uint32_t size;               /* body size of that record */
    bool deleted;
};

/* A reader's protection of a record that it has looked up. While the section is entered, the record's disk blocks are not freed,
 * even if it is deleted (base/read_section.h). A zeroed section is not entered. */
struct read_section {
    atomic_uint *count;
};

#endif
