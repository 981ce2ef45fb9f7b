/* The field sum, which a record keeps in its padding.  It covers what the record's checksum does not: the header, the metadata, the
 * checksum itself and the time.  FORMAT.md has the bytes.
 *
 * The padding has 1 to 8 bytes, so a sum has 7 to 31 bits.  One of them is the parity of the fields, so even the shortest sum
 * detects every single flipped bit.  Other writers may leave junk that looks like a sum.  A sum that differs is therefore a reason
 * to ask another replica, and never to reject the record.  Pure; any thread. */
#ifndef DFS_NEEDLE_FIELD_SUM_H
#define DFS_NEEDLE_FIELD_SUM_H

#include <stddef.h>
#include <stdint.h>

#include "needle/bytes.h"

/* A sum is handled as a number whose highest byte is the first one of the padding.  No sum is 0. */

/* Returns the sum for fields with that CRC-32C, in a padding of that length. */
uint32_t field_sum_of(uint32_t fields_crc, size_t padding_bytes);
/* Returns the sum in a whole padding, or 0 if it has none. */
uint32_t field_sum_get(struct bytes padding);
/* Fills a whole padding. */
void field_sum_put(uint32_t sum, uint8_t *padding, size_t padding_bytes);

#endif
