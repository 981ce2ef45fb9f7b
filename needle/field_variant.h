/* Tests a supposition about a record whose field sum (field_sum.h) differs: would the sum match if a field had another value?  That
 * needs neither the record's bytes nor a buffer.  Pure; any thread. */
#ifndef DFS_NEEDLE_FIELD_VARIANT_H
#define DFS_NEEDLE_FIELD_VARIANT_H

#include "needle/needle.h"

/* The fields in which a record is supposed to have differed from what was read. */
struct field_variant {
    uint32_t cookie;
    uint64_t key;
    uint8_t flags; /* may differ only in flags that announce no field */
    uint64_t append_at_ns;
};

static inline struct field_variant field_variant_of(const struct needle *n)
{
    return (struct field_variant){n->cookie, n->key, n->flags, n->append_at_ns};
}

/* Returns the sum that a decoded record with a body would have with these fields. */
uint32_t field_variant_sum(uint8_t version, const struct needle *n, struct field_variant variant);

#endif
