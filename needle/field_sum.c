/* Derives the sum in a record's padding from the CRC of its fields. */
#include "needle/field_sum.h"

#include "needle/needle.h"

#define SUM_BYTES_MAX 4u
/* Zeros lack this bit, and so does the first byte that SeaweedFS leaves in a padding: the top of a size, a key or a date. */
#define PRESENT_BIT   0x80000000u
#define PARITY_BIT    0x40000000u
#define FIRST_SHIFT   24u

/* The polynomial of CRC-32C is a multiple of x + 1, so the parity of a CRC changes with that of its message. */
uint32_t field_sum_of(uint32_t fields_crc, size_t padding_bytes)
{
    uint32_t sum = PRESENT_BIT | (fields_crc & (PARITY_BIT - 1));

    if (__builtin_parity(fields_crc) != 0)
        sum |= PARITY_BIT;
    if (sum >> FIRST_SHIFT == NEEDLE_PADDING_FILE)
        sum ^= 1u << FIRST_SHIFT;
    return padding_bytes < SUM_BYTES_MAX ? sum & ~(UINT32_MAX >> 8 * padding_bytes) : sum;
}

uint32_t field_sum_get(struct bytes padding)
{
    uint32_t sum = 0;

    for (size_t i = 0; i < padding.n && i < SUM_BYTES_MAX; i++)
        sum |= (uint32_t)(uint8_t)padding.p[i] << (FIRST_SHIFT - 8 * i);
    return (sum & PRESENT_BIT) != 0 && sum >> FIRST_SHIFT != NEEDLE_PADDING_FILE ? sum : 0;
}

void field_sum_put(uint32_t sum, uint8_t *padding, size_t padding_bytes)
{
    uint8_t whole[NEEDLE_ALIGN] = {0};

    be32_put(whole, sum);
    memcpy(padding, whole, padding_bytes);
}
