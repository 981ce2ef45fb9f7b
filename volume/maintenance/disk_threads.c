/* Calls a step function repeatedly, on one thread for each disk. */
#include "volume/maintenance/disk_threads.h"

#include <stdlib.h>

#include "needle/err.h"
#include "net/sys/thread.h"
#include "volume/engine/store.h"
#include "volume/engine/store_health.h"

struct disk_threads {
    struct store *store;
    const char *name;
    disk_threads_step_fn *step;
    void *arg;
    pthread_mutex_t lock;
    pthread_cond_t ended;
    bool ending;
    uint32_t count;
    uint64_t started; /* a bit for each disk; a thread stays when its disk is released, and serves the next one with that number */
    struct disk_thread {
        struct disk_threads *disk_threads;
        uint32_t disk;
        pthread_t thread;
    } threads[STORE_LOCATIONS_MAX];
};

/* Sleeps, and returns false if the threads are to end. */
static bool rest(struct disk_threads *c, uint32_t ms)
{
    struct timespec until = thread_deadline(ms);
    bool ending;

    pthread_mutex_lock(&c->lock);
    while (!c->ending && thread_wait(&c->ended, &c->lock, &until) == 0) {
    }
    ending = c->ending;
    pthread_mutex_unlock(&c->lock);
    return !ending;
}

static void *work(void *arg)
{
    const struct disk_thread *h = arg;
    uint32_t pause_ms = 0;

    (void)pthread_setname_np(pthread_self(), h->disk_threads->name);
    while (rest(h->disk_threads, pause_ms))
        pause_ms = h->disk_threads->step(h->disk_threads->arg, h->disk);
    return NULL;
}

int disk_threads_add(struct disk_threads *c)
{
    for (uint32_t i = 0; i < store_location_count(c->store); i++) {
        uint32_t disk = store_disk_of(c->store, i);

        if ((c->started >> disk & 1) != 0)
            continue;
        struct disk_thread *h = &c->threads[c->count];
        *h = (struct disk_thread){.disk_threads = c, .disk = disk};
        int rc = thread_start(&h->thread, work, h);
        if (rc != 0)
            return rc;
        c->started |= 1ull << disk;
        c->count++;
    }
    return 0;
}

int disk_threads_start(struct store *store, const char *name, disk_threads_step_fn *step, void *arg, struct disk_threads **out)
{
    struct disk_threads *c = malloc(sizeof *c);

    if (c == NULL)
        return DFS_ENOMEM;
    *c = (struct disk_threads){.store = store, .name = name, .step = step, .arg = arg};
    pthread_mutex_init(&c->lock, NULL);
    pthread_cond_init(&c->ended, NULL);
    int rc = disk_threads_add(c);
    if (rc == 0)
        *out = c;
    else
        disk_threads_stop(c);
    return rc;
}

void disk_threads_stop(struct disk_threads *c)
{
    if (c == NULL)
        return;
    pthread_mutex_lock(&c->lock);
    c->ending = true;
    pthread_cond_broadcast(&c->ended);
    pthread_mutex_unlock(&c->lock);
    for (uint32_t i = 0; i < c->count; i++)
        pthread_join(c->threads[i].thread, NULL);
    pthread_cond_destroy(&c->ended);
    pthread_mutex_destroy(&c->lock);
    free(c);
}
