/* A hash table under one lock.  Entries are never freed, so a query's thread may outlast everyone who has waited for it. */
#include "net/name_cache.h"

#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/rand.h"
#include "net/sys/thread.h"

#define BUCKETS     256u
#define THREADS_MAX 32u

struct entry {
    struct entry *next;
    bool has_result;
    int rc;
    char hosts[ADDR_HOST_MAX + 1];
    bool is_asking; /* on a thread of the cache */
    uint64_t asked_ms;
    char name[];
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t answered = PTHREAD_COND_INITIALIZER;
static struct entry *buckets[BUCKETS];
static struct entry *asking[THREADS_MAX];
static uint32_t entry_count;

/* Finds or adds the name.  NULL if there is no room. */
static struct entry *entry_locked(const char *name)
{
    uint64_t hash = 0;
    struct entry *e;

    for (const char *p = name; *p != '\0'; p++)
        hash = rand_mix64(hash ^ (unsigned char)*p);
    for (e = buckets[hash % BUCKETS]; e != NULL; e = e->next)
        if (strcmp(e->name, name) == 0)
            return e;
    e = entry_count < NAMES_MAX ? calloc(1, sizeof *e + strlen(name) + 1) : NULL;
    if (e == NULL)
        return NULL;
    memcpy(e->name, name, strlen(name) + 1);
    e->next = buckets[hash % BUCKETS];
    buckets[hash % BUCKETS] = e;
    entry_count++;
    return e;
}

/* To callers, a name without a known address does not exist if its query fails permanently. */
static int public_error(int rc)
{
    return rc == DFS_EIO ? DFS_ENOTFOUND : rc;
}

/* Releases the lock during the query. */
static void ask_locked(struct entry *e)
{
    char hosts[ADDR_HOST_MAX + 1] = "";

    pthread_mutex_unlock(&lock);
    int rc = addr_query(e->name, hosts);

    pthread_mutex_lock(&lock);
    if (rc != 0 && rc != DFS_ENOTFOUND && e->has_result && e->rc == 0)
        return;
    e->has_result = true;
    e->rc = public_error(rc);
    memcpy(e->hosts, hosts, sizeof hosts);
}

static void *run_query(void *arg)
{
    struct entry **slot = arg;

    pthread_setname_np(pthread_self(), "dfs-name");
    pthread_mutex_lock(&lock);
    ask_locked(*slot);
    (*slot)->is_asking = false;
    *slot = NULL;
    pthread_cond_broadcast(&answered);
    pthread_mutex_unlock(&lock);
    return NULL;
}

/* Does nothing if no thread can be had. */
static void start_query_locked(struct entry *e)
{
    struct entry **slot = asking;
    pthread_t thread;

    while (slot < asking + THREADS_MAX && *slot != NULL)
        slot++;
    if (slot == asking + THREADS_MAX || thread_start(&thread, run_query, slot) != 0)
        return;
    pthread_detach(thread);
    *slot = e;
    e->is_asking = true;
    e->asked_ms = clock_mono_ms();
}

static uint64_t oldest_query_ms_locked(void)
{
    uint64_t oldest_ms = clock_mono_ms();

    for (uint32_t i = 0; i < THREADS_MAX; i++)
        if (asking[i] != NULL)
            oldest_ms = min_u64(oldest_ms, asking[i]->asked_ms);
    return oldest_ms;
}

static void refresh_locked(struct entry *e)
{
    if (!e->is_asking)
        start_query_locked(e);
    uint64_t until_ms = e->has_result ? oldest_query_ms_locked() + NAME_PATIENCE_MS : e->asked_ms + NAME_FIRST_MS;
    struct timespec deadline = thread_deadline(until_ms - min_u64(until_ms, clock_mono_ms()));

    while (e->is_asking)
        if (thread_wait(&answered, &lock, &deadline) != 0)
            return;
}

int name_cache_look_up(const char *name, enum name_wait wait, char hosts[ADDR_HOST_MAX + 1])
{
    pthread_mutex_lock(&lock);
    struct entry *e = entry_locked(name);

    if (e == NULL) {
        pthread_mutex_unlock(&lock);
        return public_error(addr_query(name, hosts));
    }
    if (wait == NAME_WAIT_FULLY && (!e->has_result || e->rc != 0))
        ask_locked(e);
    else
        refresh_locked(e);
    int rc = e->has_result ? e->rc : DFS_EAGAIN;

    memcpy(hosts, e->hosts, sizeof e->hosts);
    pthread_mutex_unlock(&lock);
    return rc;
}
