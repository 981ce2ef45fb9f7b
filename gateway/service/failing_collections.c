#include "gateway/service/failing_collections.h"

#include <stdlib.h>
#include <string.h>

/* A failure that no other attempt has followed for so long says nothing about the next write. */
#define FAILURE_KEPT_MS 30000u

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

void failing_collections_note_failure(struct failing_collections *f, const char *collection, uint64_t now_ms)
{
    pthread_mutex_lock(&f->lock);
    struct failing_collection *c = find_entry(f, collection, now_ms);

    if (c != NULL)
        c->last_ms = now_ms;
    else
        add_entry(f, collection, now_ms);
    pthread_mutex_unlock(&f->lock);
}

void failing_collections_note_success(struct failing_collections *f, const char *collection, uint64_t now_ms)
{
    if (f->count == 0)
        return;
    pthread_mutex_lock(&f->lock);
    struct failing_collection *c = find_entry(f, collection, now_ms);

    if (c != NULL)
        remove_entry(f, c);
    pthread_mutex_unlock(&f->lock);
}

uint64_t failing_collections_since_ms(struct failing_collections *f, const char *collection, uint64_t now_ms)
{
    if (f->count == 0)
        return 0;
    pthread_mutex_lock(&f->lock);
    const struct failing_collection *c = find_entry(f, collection, now_ms);
    uint64_t since_ms = c != NULL ? c->first_ms : 0;

    pthread_mutex_unlock(&f->lock);
    return since_ms;
}
