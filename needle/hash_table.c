/* Chains the entries of each bucket, the newest first, and doubles the buckets when the chains become long. */
#include "needle/hash_table.h"

#include <stdlib.h>

/* Entries for each bucket, on average. */
#define LOAD_MAX 2u

static struct hash_link *first_in(const struct hash_table *t, size_t index)
{
    return t->buckets != NULL ? t->buckets[index] : t->only_bucket;
}

static void link_at(struct hash_link **place, struct hash_link *link)
{
    link->next = *place;
    link->from = place;
    if (link->next != NULL)
        link->next->from = &link->next;
    *place = link;
}

/* Divides a chain between two empty buckets by one bit of the hashes, and keeps its order. */
static void split_chain(struct hash_link *link, size_t bit, struct hash_link **low, struct hash_link **high)
{
    struct hash_link **ends[2] = {low, high};

    for (struct hash_link *next; link != NULL; link = next) {
        size_t side = (link->hash & bit) != 0;

        next = link->next;
        link_at(ends[side], link);
        ends[side] = &link->next;
    }
}

static void grow(struct hash_table *t)
{
    size_t old_count = t->mask + 1;
    struct hash_link **buckets = calloc(2 * old_count, sizeof(struct hash_link *));

    if (buckets == NULL)
        return;
    for (size_t i = 0; i < old_count; i++)
        split_chain(first_in(t, i), old_count, &buckets[i], &buckets[old_count + i]);
    free(t->buckets);
    t->buckets = buckets;
    t->only_bucket = NULL;
    t->mask = 2 * old_count - 1;
}

void hash_table_insert(struct hash_table *t, struct hash_link *link, uint64_t hash)
{
    if (t->count >= LOAD_MAX * (t->mask + 1))
        grow(t);
    link->hash = hash;
    link_at(t->buckets != NULL ? &t->buckets[hash & t->mask] : &t->only_bucket, link);
    t->count++;
}

void hash_table_remove(struct hash_table *t, struct hash_link *link)
{
    CHECK(t->count > 0 && link->from != NULL && *link->from == link);
    *link->from = link->next;
    if (link->next != NULL)
        link->next->from = link->from;
    link->next = NULL;
    link->from = NULL;
    t->count--;
}

void hash_table_release(struct hash_table *t)
{
    CHECK(t->count == 0);
    free(t->buckets);
    *t = (struct hash_table){0};
}

size_t hash_table_bytes(const struct hash_table *t)
{
    return t->buckets != NULL ? (t->mask + 1) * sizeof(struct hash_link *) : 0;
}

static struct hash_link *first_match(struct hash_link *link, uint64_t hash)
{
    while (link != NULL && link->hash != hash)
        link = link->next;
    return link;
}

struct hash_link *hash_table_find(const struct hash_table *t, uint64_t hash)
{
    return first_match(first_in(t, hash & t->mask), hash);
}

struct hash_link *hash_table_find_next(const struct hash_link *link)
{
    return first_match(link->next, link->hash);
}

struct hash_link *hash_table_walk(const struct hash_table *t, const struct hash_link *after)
{
    struct hash_link *link = NULL;
    size_t index = 0;

    if (after != NULL) {
        link = after->next;
        index = (after->hash & t->mask) + 1;
    }
    for (; link == NULL && index <= t->mask; index++)
        link = first_in(t, index);
    return link;
}
