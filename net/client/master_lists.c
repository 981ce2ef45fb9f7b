/* A list of entries that only grows.  A process has at most one for its volume server and for each gateway. */
#include "net/client/master_lists.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct entry {
    struct entry *next;
    char *origin;                  /* or NULL */
    char current[MASTER_LIST_MAX]; /* "": the given list */
    char given[];
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct entry *entries;
static _Atomic uint32_t version;

static struct entry *find_locked(const char *given)
{
    struct entry *e = entries;

    while (e != NULL && strcmp(e->given, given) != 0)
        e = e->next;
    return e;
}

/* Returns NULL without memory. */
static struct entry *find_or_add_locked(const char *given)
{
    struct entry *e = find_locked(given);
    size_t bytes = strlen(given) + 1;

    if (e != NULL)
        return e;
    e = calloc(1, sizeof *e + bytes);
    if (e == NULL)
        return NULL;
    memcpy(e->given, given, bytes);
    e->next = entries;
    entries = e;
    return e;
}

bool master_list_publish(const char *given, const char *current)
{
    const char *other = strcmp(current, given) != 0 ? current : "";

    pthread_mutex_lock(&lock);
    struct entry *e = find_or_add_locked(given);
    bool has_changed = e != NULL && strcmp(e->current, other) != 0;

    if (has_changed) {
        snprintf(e->current, sizeof e->current, "%s", other);
        atomic_fetch_add(&version, 1);
    }
    pthread_mutex_unlock(&lock);
    return has_changed;
}

const char *master_list_current(const char *given, char out[MASTER_LIST_MAX])
{
    pthread_mutex_lock(&lock);
    const struct entry *e = find_locked(given);
    bool has_other = e != NULL && e->current[0] != '\0';

    if (has_other)
        memcpy(out, e->current, MASTER_LIST_MAX);
    pthread_mutex_unlock(&lock);
    return has_other ? out : given;
}

uint32_t master_lists_version(void)
{
    return atomic_load(&version);
}

void master_list_set_origin(const char *given, const char *origin)
{
    pthread_mutex_lock(&lock);
    struct entry *e = find_or_add_locked(given);

    if (e != NULL && e->origin == NULL)
        e->origin = strdup(origin);
    pthread_mutex_unlock(&lock);
}

const char *master_list_origin(const char *given)
{
    pthread_mutex_lock(&lock);
    const struct entry *e = find_locked(given);
    const char *origin = e != NULL && e->origin != NULL ? e->origin : "the command line";

    pthread_mutex_unlock(&lock);
    return origin;
}
