#include "gateway/service/failing_collections.h"

#include <stdlib.h>
#include <string.h>

#define STALL_MS 2000u /* of failures without a success, after which a collection counts as stalled */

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

/* The caller has the lock, as for the next. */
static void remove_expired(struct failing_collections *f, uint64_t now_ms)
{
    for (struct failing_collection *c = LIST_FIRST(&f->all), *next; c != NULL; c = next) {
        next = LIST_NEXT(c, link);
        if (now_ms >= c->last_ms + f->kept_ms)
            remove_entry(f, c);
    }
}

static struct failing_collection *find_entry(struct failing_collections *f, const char *collection, uint64_t now_ms)
{
    struct failing_collection *c;

    remove_expired(f, now_ms);
    LIST_FOREACH (c, &f->all, link)
        if (strcmp(c->name, collection) == 0)
            break;
    return c;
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

void failing_collections_init(struct failing_collections *f, uint64_t kept_ms)
{
    *f = (struct failing_collections){.kept_ms = kept_ms};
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

size_t failing_collections_list(struct failing_collections *f, uint64_t now_ms, struct arena *a, char ***names)
{
    size_t count = 0;

    pthread_mutex_lock(&f->lock);
    remove_expired(f, now_ms);
    *names = arena_array(a, f->count, sizeof **names);
    for (const struct failing_collection *c = LIST_FIRST(&f->all); c != NULL && !a->failed; c = LIST_NEXT(c, link))
        (*names)[count++] = arena_text(a, bytes_str(c->name));
    pthread_mutex_unlock(&f->lock);
    return a->failed ? 0 : count;
}
