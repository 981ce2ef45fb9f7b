#include "gateway/service/failing_collections.h"

#include <stdlib.h>
#include <string.h>

#define STALL_MS        2000u  /* of failures without a success, after which a collection counts as stalled */
#define FAILURE_KEPT_MS 30000u /* a failure that no other attempt has followed for so long says nothing about the next write */

struct failing_collection {
    LIST_ENTRY(failing_collection) link;
    uint64_t first_ms, last_ms;
    char name[];
};

static void remove_entry(struct failing_collections *f, struct failing_collection *c)
{
    LIST_REMOVE(c, link);
    f->count--;
    free(c);
}

/* Also removes the entries that have expired.  The caller has the lock. */
static struct failing_collection *find_entry(struct failing_collections *f, const char *collection, uint64_t now_ms)
{
    struct failing_collection *found = NULL;

    for (struct failing_collection *c = LIST_FIRST(&f->all), *next; c != NULL; c = next) {
        next = LIST_NEXT(c, link);
        if (now_ms >= c->last_ms + FAILURE_KEPT_MS)
            remove_entry(f, c);
        else if (strcmp(c->name, collection) == 0)
            found = c;
    }
    return found;
}

static void add_entry(struct failing_collections *f, const char *collection, uint64_t now_ms)
{
    size_t name_bytes = strlen(collection) + 1;
    struct failing_collection *c = malloc(sizeof *c + name_bytes);

    if (c == NULL)
        return;
    c->first_ms = now_ms;
    c->last_ms = now_ms;
    memcpy(c->name, collection, name_bytes);
    LIST_INSERT_HEAD(&f->all, c, link);
    f->count++;
}

void failing_collections_init(struct failing_collections *f)
{
    *f = (struct failing_collections){0};
    pthread_mutex_init(&f->lock, NULL);
}

void failing_collections_release(struct failing_collections *f)
{
    for (struct failing_collection *c = LIST_FIRST(&f->all), *next; c != NULL; c = next) {
        next = LIST_NEXT(c, link);
        free(c);
    }
    pthread_mutex_destroy(&f->lock);
}

void failing_collections_note(struct failing_collections *f, const char *collection, int rc, uint64_t now_ms)
{
    if (rc == 0 && f->count == 0)
        return;
    pthread_mutex_lock(&f->lock);
    struct failing_collection *c = find_entry(f, collection, now_ms);

    if (c != NULL && rc == 0)
        remove_entry(f, c);
    else if (c != NULL)
        c->last_ms = now_ms;
    else if (rc != 0)
        add_entry(f, collection, now_ms);
    pthread_mutex_unlock(&f->lock);
}

enum collection_writes failing_collections_get(struct failing_collections *f, const char *collection, uint64_t now_ms)
{
    enum collection_writes writes = WRITES_WORK;

    if (f->count == 0)
        return writes;
    pthread_mutex_lock(&f->lock);
    const struct failing_collection *c = find_entry(f, collection, now_ms);

    if (c != NULL)
        writes = now_ms < c->first_ms + STALL_MS ? WRITES_FAIL : WRITES_ARE_STALLED;
    pthread_mutex_unlock(&f->lock);
    return writes;
}
