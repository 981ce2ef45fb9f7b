/* Derives the CRC of changed fields from that of the fields as they were read. */
#include "needle/field_variant.h"

#include "needle/crc.h"
#include "needle/field_sum.h"

/* A CRC is linear.  Returns the bits that change in it if those of `difference` change, in a number that has so many bytes of the
 * message after it. */
static uint32_t crc_change(uint64_t difference, uint64_t following_bytes)
{
    uint8_t raw[sizeof difference];

    if (difference == 0)
        return 0;
    be64_put(raw, difference);
    return crc32c_combine(crc32c(0, raw, sizeof raw) ^ crc32c_zeros(0, sizeof raw), 0, following_bytes);
}

uint32_t field_variant_sum(uint8_t version, const struct needle *n, struct field_variant variant)
{
    uint64_t head_bytes = needle_data_offset(version);
    uint64_t padding_bytes = needle_padding_bytes(version, n->body_bytes);
    uint64_t trail_bytes = needle_record_bytes(version, n->body_bytes) - head_bytes - n->data_bytes - padding_bytes;
    uint32_t crc = n->fields_crc;

    crc ^= crc_change(n->cookie ^ variant.cookie, head_bytes - sizeof n->cookie + trail_bytes);
    crc ^= crc_change(n->key ^ variant.key, head_bytes - sizeof n->cookie - sizeof n->key + trail_bytes);
    crc ^= crc_change(n->flags ^ variant.flags, trail_bytes - sizeof n->flags);
    crc ^= crc_change(n->append_at_ns ^ variant.append_at_ns, 0);
    return field_sum_of(crc, (size_t)padding_bytes);
}
