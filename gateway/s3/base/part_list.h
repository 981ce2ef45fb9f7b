/* The value of a row that says which parts an object consists of, and where they end.  Pure; any thread. */
#ifndef DFS_GATEWAY_S3_BASE_PART_LIST_H
#define DFS_GATEWAY_S3_BASE_PART_LIST_H

#include "needle/bytes.h"

/* The parts of a complete body, in ascending order: for each, its number (2 bytes) and the offset at which it ends (8 bytes). */
#define PART_LIST_ENTRY_BYTES 10u
struct part_list {
    const char *p;
    uint32_t count;
};

/* A view of `value`.  DFS_ECORRUPT. */
int part_list_open(struct bytes value, struct part_list *out);
void part_list_set(char *value, uint32_t index, uint32_t number, uint64_t end);
uint32_t part_list_number(struct part_list l, uint32_t index);
/* `index` may be the count, which yields the body's size. */
uint64_t part_list_offset(struct part_list l, uint32_t index);
/* The index of the first part whose number is at least `number`, or that contains `offset`.  The count if there is none. */
uint32_t part_list_find_number(struct part_list l, uint32_t number);
uint32_t part_list_find_offset(struct part_list l, uint64_t offset);

#endif
