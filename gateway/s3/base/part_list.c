/* Reads and writes the entries of a list of parts. */
#include "gateway/s3/base/part_list.h"

#include "gateway/s3/base/gateway.h"
#include "needle/err.h"
#include "needle/order.h"

int part_list_open(struct bytes value, struct part_list *out)
{
    if (value.n == 0 || value.n % PART_LIST_ENTRY_BYTES != 0 || value.n / PART_LIST_ENTRY_BYTES > S3_PARTS_MAX)
        return DFS_ECORRUPT;
    *out = (struct part_list){.p = value.p, .count = (uint32_t)(value.n / PART_LIST_ENTRY_BYTES)};
    return 0;
}

void part_list_set(char *value, uint32_t index, uint32_t number, uint64_t end)
{
    be16_put(value + (size_t)index * PART_LIST_ENTRY_BYTES, (uint16_t)number);
    be64_put(value + (size_t)index * PART_LIST_ENTRY_BYTES + 2, end);
}

uint32_t part_list_number(struct part_list l, uint32_t index)
{
    return be16_get(l.p + (size_t)index * PART_LIST_ENTRY_BYTES);
}

uint64_t part_list_offset(struct part_list l, uint32_t index)
{
    return index != 0 ? be64_get(l.p + (size_t)(index - 1) * PART_LIST_ENTRY_BYTES + 2) : 0;
}

static int is_after_part(const void *number, const void *entry)
{
    return *(const uint32_t *)number > be16_get(entry);
}

uint32_t part_list_find_number(struct part_list l, uint32_t number)
{
    return (uint32_t)lower_bound(&number, l.p, l.count, PART_LIST_ENTRY_BYTES, is_after_part);
}

static int is_beyond_part(const void *offset, const void *entry)
{
    return *(const uint64_t *)offset >= be64_get((const char *)entry + 2);
}

uint32_t part_list_find_offset(struct part_list l, uint64_t offset)
{
    return (uint32_t)lower_bound(&offset, l.p, l.count, PART_LIST_ENTRY_BYTES, is_beyond_part);
}
