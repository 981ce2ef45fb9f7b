/* Keeps the entries in a hash table.  The hash is the id, rotated so that the inode's number chooses the bucket. */
#include "gateway/fs/mount/kept_pages.h"

#include <stdlib.h>

#include "gateway/fs/base/format.h"

struct kept_file {
    struct hash_link link;
    uint64_t data_version;
};

static uint64_t hash_of(uint64_t id)
{
    return fs_inode_number(id) | id << (64 - FS_TAG_BITS);
}

void kept_pages_add(struct kept_pages *k, uint64_t id, uint64_t data_version)
{
    struct kept_file *f = malloc(sizeof *f);

    if (f == NULL)
        return;
    f->data_version = data_version;
    hash_table_insert(&k->files, &f->link, hash_of(id));
}

static void remove_file(struct kept_pages *k, struct hash_link *link)
{
    hash_table_remove(&k->files, link);
    free(CONTAINER_OF(link, struct kept_file, link));
}

uint64_t kept_pages_take(struct kept_pages *k, uint64_t id)
{
    struct hash_link *link = hash_table_find(&k->files, hash_of(id));

    if (link == NULL)
        return 0;
    uint64_t data_version = CONTAINER_OF(link, struct kept_file, link)->data_version;

    remove_file(k, link);
    return data_version;
}

void kept_pages_release(struct kept_pages *k)
{
    for (struct hash_link *link = hash_table_walk(&k->files, NULL), *next; link != NULL; link = next) {
        next = hash_table_walk(&k->files, link);
        remove_file(k, link);
    }
    hash_table_release(&k->files);
}
